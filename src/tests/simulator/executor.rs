//! Runs one future in the calling thread, with timers on the simulated clock.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::tests::simulator::scheduler::{now, sleep_until};

/// The timers of an async stream use the real clock, so we poll at this interval in their place.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Executor {
    timers: Mutex<Vec<(Instant, Waker)>>,
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Executor {
    /// Returns the result of `future`, or drops it after `limit`.
    pub(crate) fn run_within<T>(
        &self,
        limit: Duration,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let (mut future, deadline) = (pin!(future), now() + limit);
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        loop {
            woken.0.store(false, Ordering::SeqCst);
            if let Poll::Ready(result) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return Some(result);
            }
            let first_timer = self.timers.lock().iter().map(|it| it.0).min();
            let due = first_timer.unwrap_or(deadline).min(deadline);
            let woken = Arc::clone(&woken);
            sleep_until(due.min(now() + POLL_INTERVAL), move || {
                woken.0.load(Ordering::SeqCst)
            });
            if now() >= deadline {
                return None;
            }
            let expired = Vec::from_iter(self.timers.lock().extract_if(.., |it| it.0 <= now()));
            expired.into_iter().for_each(|it| it.1.wake());
        }
    }

    pub(crate) async fn sleep(&self, time: Duration) {
        let end = now() + time;
        poll_fn(|context| {
            if now() >= end {
                return Poll::Ready(());
            }
            self.timers.lock().push((end, context.waker().clone()));
            Poll::Pending
        })
        .await;
    }
}

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

//! Shuts a member down in another thread, for a drop that must not block.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use crate::consumer::connector::ConsumerConnector;
use crate::sync;
use crate::thread::{StopSignal, Stopper};

/// How much longer than the wait for messages in flight the end of a thread waits for a shutdown.
const EXIT_GRACE: Duration = Duration::from_secs(10);

thread_local! {
    /// The shutdowns that this thread has started.
    ///
    /// The process ends when `main` returns. Without the destructor of this list, the member would skip its last commit
    /// and keep its partitions until its session expires.
    static STARTED: RefCell<Vec<BackgroundShutdown>> = const { RefCell::new(Vec::new()) };
}

/// Waits for a shutdown when it is dropped.
struct BackgroundShutdown {
    done: StopSignal,
    deadline: Instant,
}

/// Runs `shut_down` in another thread. The calling thread waits for it only at its own end.
pub(super) fn in_background(
    connector: ConsumerConnector,
    shut_down: impl FnOnce(&ConsumerConnector) + Send + 'static,
) {
    // A shutdown joins the thread of a listener. On Windows, no thread can end while a destructor waits.
    let can_wait = cfg!(unix) && !connector.core.delivery.listener.is_caller();
    let wait = if connector.core.delivery.has_handler() {
        connector.core.config().handler_timeout()
    } else {
        connector.core.config().drain_timeout()
    };
    let deadline = sync::now() + wait + EXIT_GRACE;
    let finished = Stopper::new();
    let done = finished.signal();
    let task = blocking::unblock(move || {
        shut_down(&connector);
        drop(connector);
        finished.stop();
    });
    task.detach();
    if can_wait {
        let shutdown = BackgroundShutdown { done, deadline };
        // Fails if the thread is ending already, and then waits at once.
        let _ = STARTED.try_with(move |started| {
            let mut started = started.borrow_mut();
            started.retain(|it| !it.done.is_stopped());
            started.push(shutdown);
        });
    }
}

impl Drop for BackgroundShutdown {
    fn drop(&mut self) {
        self.done.pause_until(self.deadline);
    }
}

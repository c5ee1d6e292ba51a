//! Delays the end of a thread until a shutdown in another thread has finished.
//!
//! The process ends when `main` returns. The member would then skip its last commit, and keep its partitions until its
//! session expires.
//!
//! A drop during another thread's shutdown cannot wait itself, because the program may have acknowledgements to send.

use std::cell::RefCell;
use std::thread;
use std::time::{Duration, Instant};

use crate::group::Delivery;
use crate::thread::StopSignal;

/// How much longer than the wait for messages in flight the end of a thread waits for a shutdown.
const EXIT_GRACE: Duration = Duration::from_secs(10);

thread_local! {
    /// Dropped at the end of this thread.
    static WAITS: RefCell<Vec<ExitWait>> = const { RefCell::new(Vec::new()) };
}

/// Waits for a shutdown when it is dropped. Uses the real clock, because it outlives a simulation.
struct ExitWait {
    finished: StopSignal,
    deadline: Instant,
}

/// Makes the end of this thread wait until the shutdown of `delivery` has `finished`, with a deadline.
pub(super) fn wait_at_exit(delivery: &Delivery, finished: StopSignal) {
    // A shutdown joins the thread of a listener. On Windows, no thread can end while a destructor waits.
    if finished.is_stopped() || !cfg!(unix) || delivery.listener.is_caller() {
        return;
    }
    let drain_time = if delivery.has_handler() {
        delivery.context.config.handler_timeout()
    } else {
        delivery.context.config.drain_timeout()
    };
    let deadline = Instant::now() + drain_time + EXIT_GRACE;
    let wait = ExitWait { finished, deadline };
    // Fails if the thread is ending already, and then waits at once.
    let _ = WAITS.try_with(move |waits| {
        let mut waits = waits.borrow_mut();
        waits.retain(|it| !it.finished.is_stopped());
        waits.push(wait);
    });
}

pub(super) fn is_main_thread() -> bool {
    thread::current().name() == Some("main")
}

impl Drop for ExitWait {
    fn drop(&mut self) {
        let _ = self.finished.receiver().recv_deadline(self.deadline);
    }
}

//! Delays the end of a thread until a shutdown in another thread has finished.
//!
//! The process ends when `main` returns. The member would then skip its last commit, and keep its partitions until its
//! session expires.
//!
//! A drop during another thread's shutdown cannot wait itself, because the program may have acknowledgements to send.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use crate::group::Delivery;
use crate::stream::StreamQueues;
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
    deadline: ExitDeadline,
    /// Messages in flight of these queues cancel the wait, because their acknowledgements can follow a join.
    queues: Weak<StreamQueues>,
}

/// The end of the waits for one shutdown. No thread waits before it is started. Clones share it.
#[derive(Clone, Default)]
pub(super) struct ExitDeadline(Arc<OnceLock<Instant>>);

impl ExitDeadline {
    /// Sets the deadline for the shutdown of `delivery`, unless it is set already.
    pub(super) fn start(&self, delivery: &Delivery) {
        let drain_time = if delivery.has_handler() {
            delivery.context.config.handler_timeout()
        } else {
            delivery.context.config.drain_timeout()
        };
        self.0
            .get_or_init(|| Instant::now() + drain_time + EXIT_GRACE);
    }
}

/// Makes the end of this thread wait until a shutdown has `finished`, unless `queues` then have messages in flight.
pub(super) fn wait_at_exit(
    finished: StopSignal,
    deadline: &ExitDeadline,
    queues: Weak<StreamQueues>,
) {
    // On Windows, no thread can end while a destructor waits.
    if finished.is_stopped() || !cfg!(unix) {
        return;
    }
    let wait = ExitWait {
        finished,
        deadline: deadline.clone(),
        queues,
    };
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
        if !self.finished.is_stopped()
            && let Some(&deadline) = self.deadline.0.get()
            && !self.has_messages_in_flight()
        {
            let _ = self.finished.receiver().recv_deadline(deadline);
        }
    }
}

impl ExitWait {
    fn has_messages_in_flight(&self) -> bool {
        let queues = self.queues.upgrade();
        queues.is_some_and(|queues| queues.all().any(|it| it.in_flight().is_any(&[])))
    }
}

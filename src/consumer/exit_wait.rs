//! Delays a drop, or the end of a thread, until a shutdown in another thread has finished.
//!
//! The process ends when `main` returns. The member would then skip its last commit, and keep its partitions until its
//! session expires.
//!
//! If the application has begun the shutdown, only a destructor of the thread waits, because the program may have
//! acknowledgements to send after a drop. Windows and musl lack that wait in `main`, so the program calls `shutdown`
//! again. A program that relies on a signal or the time limit has no such call, so its drops wait: see [`DropWait`].

use std::cell::RefCell;
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use crate::group::{ConnectorState, Delivery};
use crate::stream::StreamQueues;
use crate::sync;
use crate::thread::StopSignal;

/// How much longer than the wait for messages in flight the end of a thread waits for a shutdown.
const EXIT_GRACE: Duration = Duration::from_secs(10);

/// Pause between two checks for messages in flight, which other streams can return until the delivery has stopped.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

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
        let time = longest_wait(delivery);
        self.0.get_or_init(|| Instant::now() + time);
    }
}

/// The waits within drops, for one shutdown.
#[derive(Default)]
pub(super) struct DropWait {
    /// Set by the first wait. Unlike an [`ExitDeadline`], it follows the clock of a simulation.
    deadline: OnceLock<Instant>,
}

/// The effect of messages in flight on a [`DropWait`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnMessagesInFlight {
    /// For a stream, whose thread may acknowledge them next. After a wait, that would be too late for the last commit.
    Return,
    /// For the application's last handle, after which no other drop could wait.
    Wait,
}

impl DropWait {
    /// Blocks until the member has committed and left its group, or until the deadline.
    pub(super) fn wait(
        &self,
        delivery: &Delivery,
        finished: &StopSignal,
        on_messages: OnMessagesInFlight,
    ) {
        let time = longest_wait(delivery);
        let deadline = *self.deadline.get_or_init(|| sync::now() + time);
        // The final state precedes `finished`. In between, the shutdown drops the listener, which can hold the last
        // handle, so it would wait for itself.
        while delivery.state.get() != ConnectorState::ShutDown && sync::now() < deadline {
            let may_acknowledge = on_messages == OnMessagesInFlight::Return
                && delivery.queues().has_messages_in_flight();
            if may_acknowledge || !finished.pause(CHECK_INTERVAL) {
                return;
            }
        }
    }
}

fn longest_wait(delivery: &Delivery) -> Duration {
    let drain_time = if delivery.has_handler() {
        delivery.context.config.handler_timeout()
    } else {
        delivery.context.config.drain_timeout()
    };
    drain_time + EXIT_GRACE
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
        queues.is_some_and(|queues| queues.has_messages_in_flight())
    }
}

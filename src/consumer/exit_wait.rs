//! Delays a drop, or the end of a thread, until a shutdown in another thread has finished.
//!
//! The process ends when `main` returns. The member would then skip its last commit, and keep its partitions until its
//! session expires.
//!
//! A thread can wait in two places, for at most [`EXIT_GRACE`] more than the wait for messages in flight:
//!
//! - **At its end**, in a thread-local destructor ([`ExitWait`]). The program has sent its acknowledgements by then.
//!   A thread waits if it has dropped the last stream, or was still joining the group. Then `main` waits too, if it
//!   has called `connect`. With unacknowledged messages, only `main` waits. Windows lacks this wait, and musl lacks it
//!   in `main`, so a program that has begun the shutdown calls `shutdown` again there.
//! - **Within a drop** of a stream or handle ([`DropWait`]), but only after a signal or the time limit. A program that
//!   relies on those has no call of `shutdown` in which it could wait. A stream does not wait with unfinished messages.
//!
//! There are two exceptions. With a listener or a commit hook, only `main` waits, and only after its own drop or join.
//! An async stream waits only at the end of the thread that has dropped it. That suffices if the exiting thread is that
//! thread or joins it, as `#[tokio::main]` does, but not with `process::exit` or the global executor of smol.
//!
//! `std::process::exit` can run the thread-local destructor, and so wait for a shutdown in another thread. To exit at
//! once, a program calls `signal_hook::low_level::exit`.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use crate::group::{ConnectorState, Delivery};
use crate::stream::StreamQueues;
use crate::sync;
use crate::thread::{StopSignal, Stopper};

/// How much longer than the wait for messages in flight the end of a thread waits for a shutdown.
const EXIT_GRACE: Duration = Duration::from_secs(10);

/// Pause between two checks for messages in flight, which other streams can return until the delivery has stopped.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

thread_local! {
    /// Dropped at the end of this thread.
    static WAITS: RefCell<Vec<ExitWait>> = const { RefCell::new(Vec::new()) };
}

/// Lets the application's threads wait for the shutdown of one member.
#[derive(Default)]
pub(super) struct ShutdownWait {
    /// Stopped at the end of the shutdown.
    finished: Stopper,
    /// Limits the waits at the ends of threads.
    exit_deadline: ExitDeadline,
    /// Limits the waits within drops. Unlike an [`ExitDeadline`], it follows the clock of a simulation.
    drop_deadline: OnceLock<Instant>,
}

/// Whether a drop itself blocks during a shutdown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DropWait {
    /// Only the end of the thread waits.
    Never,
    /// For a stream, whose thread may acknowledge messages next. A wait would make them miss the last commit.
    UnlessMessagesInFlight,
    /// For the application's last handle, after which no other drop could wait.
    Always,
}

impl ShutdownWait {
    /// Makes the end of `main` wait too, if `main` is the caller and any thread later starts to wait.
    pub(super) fn include_main_thread(&self) {
        // Another thread cannot always wait, and `thread::scope` returns before the destructors of its threads.
        if is_main_thread() {
            wait_at_exit(self.finished.signal(), &self.exit_deadline, Weak::new());
        }
    }

    /// Waits for the shutdown that another thread runs: at once as `drop_wait` selects, and at the end of this thread.
    pub(super) fn keep_process_alive(&self, delivery: &Delivery, drop_wait: DropWait) {
        if may_shutdown_wait_for_caller(delivery) {
            return;
        }
        // Messages in flight cancel the wait of a thread that the program could join. It cannot join `main`.
        let queues = if is_main_thread() {
            Weak::new()
        } else {
            Arc::downgrade(&delivery.queues())
        };
        self.exit_deadline.start(delivery);
        if drop_wait != DropWait::Never {
            self.wait_in_drop(delivery, drop_wait);
        }
        wait_at_exit(self.finished.signal(), &self.exit_deadline, queues);
    }

    /// Ends all waits.
    pub(super) fn finish(&self) {
        self.finished.stop();
    }

    #[cfg(feature = "signals")]
    pub(super) fn is_finished(&self) -> bool {
        self.finished.signal().is_stopped()
    }

    /// Blocks until the member has committed and left its group, or until the deadline.
    fn wait_in_drop(&self, delivery: &Delivery, drop_wait: DropWait) {
        let finished = self.finished.signal();
        let time = longest_wait(delivery);
        let deadline = *self.drop_deadline.get_or_init(|| sync::now() + time);
        // The final state precedes `finished`. In between, the shutdown drops the listener, which can hold the last
        // handle, so it would wait for itself.
        while delivery.state.get() != ConnectorState::ShutDown && sync::now() < deadline {
            let may_acknowledge = drop_wait == DropWait::UnlessMessagesInFlight
                && delivery.queues().has_messages_in_flight();
            if may_acknowledge || !finished.wait(CHECK_INTERVAL) {
                return;
            }
        }
    }
}

/// Returns whether a wait in the calling thread could deadlock with the shutdown.
fn may_shutdown_wait_for_caller(delivery: &Delivery) -> bool {
    // The shutdown calls the application's listener and commit hook, which can join any thread but the main one.
    let may_be_joined = delivery.listener.is_set() || delivery.committer.hook.is_set();
    delivery.listener.is_caller() || (may_be_joined && !is_main_thread())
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

/// Waits for a shutdown when it is dropped. Uses the real clock, because it outlives a simulation.
struct ExitWait {
    finished: StopSignal,
    deadline: ExitDeadline,
    /// Messages in flight of these queues cancel the wait, because their acknowledgements can follow a join.
    queues: Weak<StreamQueues>,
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

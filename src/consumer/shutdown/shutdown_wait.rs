//! Lets a drop wait for the shutdown that another thread runs.
//!
//! Suppose a signal has begun the shutdown, and the loop in `main` then fails. The process ends when `main` returns, so
//! the member would skip its last commit, and keep its partitions until its session expires. Therefore **the drop of
//! the last stream, and the drop of the last handle, wait for a running shutdown**, up to a shared deadline.
//!
//! The drop of a stream does not wait if the shutdown [may need its thread](may_need_application). The last handle
//! waits even then, because no later drop could.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crate::group::{ConnectorState, Delivery};
use crate::sync;
use crate::thread;

/// How much longer than the wait for messages in flight a drop waits for a shutdown.
const DROP_GRACE: Duration = Duration::from_secs(10);

/// Pause between two checks of the state, and of the messages that streams can return until the delivery has stopped.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The waits of drops for the shutdown of one member.
#[derive(Default)]
pub(crate) struct ShutdownWait {
    /// Set by the first wait, so that a shutdown that hangs delays the exit only once.
    deadline: OnceLock<Instant>,
}

impl ShutdownWait {
    /// Waits for the drop of the last stream, whose thread may acknowledge messages next.
    pub(crate) fn for_stream(&self, delivery: &Delivery) {
        self.wait(delivery, || may_need_application(delivery));
    }

    /// Waits for the drop of the last handle, except within a call for which the shutdown waits.
    pub(crate) fn for_handle(&self, delivery: &Delivery) {
        self.wait(delivery, || {
            delivery.listener.is_caller() || delivery.committer.hook.is_caller()
        });
    }

    /// Blocks until the member has committed and left its group, until the deadline, or until the caller `is_needed`.
    fn wait(&self, delivery: &Delivery, is_needed: impl Fn() -> bool) {
        // The shutdown sets this state before it drops the listener and the hook, which can hold the last handle.
        while delivery.state.get() != ConnectorState::ShutDown && !is_needed() {
            let deadline = self
                .deadline
                .get_or_init(|| sync::now() + longest_wait(delivery));
            if sync::now() >= *deadline {
                return;
            }
            thread::wait(CHECK_INTERVAL);
        }
    }
}

/// Returns whether a shutdown may wait for a thread of the application, which must therefore not wait for the shutdown.
///
/// That thread may have messages to acknowledge, or the listener or the commit hook may join it.
pub(crate) fn may_need_application(delivery: &Delivery) -> bool {
    delivery.queues().has_messages_in_flight()
        || delivery.listener.is_set()
        || delivery.committer.hook.is_set()
}

fn longest_wait(delivery: &Delivery) -> Duration {
    let drain_time = if delivery.has_handler() {
        delivery.context.config.handler_timeout()
    } else {
        delivery.context.config.drain_timeout()
    };
    drain_time + DROP_GRACE
}

//! Waits until the application has consumed what the streams returned.

use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::queue::ChunkQueue;
use crate::sync::{self, Mutex, ThreadId};

/// Maximum time between two checks of `is_over`.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Waits for messages in flight, for a rebalance or a shutdown.
pub(crate) struct Drain {
    /// Threads in `shutdown`, which cannot consume what they have received.
    ignored: Mutex<Vec<ThreadId>>,
    bell: Sender<()>,
    rung: Receiver<()>,
}

impl Drain {
    pub(crate) fn new() -> Self {
        let (bell, rung) = bounded(1);
        Self {
            ignored: Mutex::default(),
            bell,
            rung,
        }
    }

    /// Ignores messages that the calling thread has received. Called at the start of a shutdown.
    pub(crate) fn ignore_caller(&self) {
        self.ignored.lock().push(sync::thread_id());
        let _ = self.bell.try_send(());
    }

    /// Whether one of these streams runs a handler that has not called the shutdown itself.
    pub(crate) fn has_handler<'a>(
        &self,
        mut queues: impl Iterator<Item = &'a Arc<ChunkQueue>>,
    ) -> bool {
        let ignored = self.ignored.lock().clone();
        queues.any(|it| it.in_flight().has_handler(&ignored))
    }

    /// Waits until no message of these streams is in flight, until `is_over`, or for `timeout`.
    ///
    /// Also waits while the caller `has_more` to wait for. The delivery must have stopped. Called by one thread at a
    /// time. Returns whether the wait timed out.
    pub(crate) fn wait<'a>(
        &self,
        queues: impl Iterator<Item = &'a Arc<ChunkQueue>>,
        has_more: impl Fn() -> bool,
        timeout: Duration,
        is_over: impl Fn() -> bool,
    ) -> bool {
        let deadline = sync::now() + timeout;
        let mut busy: Vec<_> = queues.map(|queue| queue.in_flight()).collect();
        for in_flight in &busy {
            in_flight.notify(self.bell.clone());
        }
        loop {
            let ignored = self.ignored.lock().clone();
            busy.retain(|in_flight| in_flight.is_any(&ignored));
            let now = sync::now();
            let is_drained = busy.is_empty() && !has_more();
            if is_drained || now >= deadline || is_over() {
                // A timeout of 0 turns the wait off.
                return !is_drained && now >= deadline && !timeout.is_zero();
            }
            let _ = sync::receive(&self.rung, deadline.min(now + CHECK_INTERVAL));
        }
    }
}

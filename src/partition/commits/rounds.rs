//! Counts the rounds of a stream, which decide when the drop of a kept message counts. `kept` has the rules.

use std::time::{Duration, Instant};

/// The minimum length of a round of a shared stream. The failure of a worker must stop the reader within this time.
pub(super) const SHARED_ROUND: Duration = Duration::from_secs(1);

/// The time without a message after which a shared stream counts as idle.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// The rounds of one stream, for all its partitions. They begin when the application first keeps a message.
///
/// A thread is identified by its number.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    present: u64,
    /// The thread that has kept the first message.
    reader: Option<usize>,
    is_async: bool,
    is_shared: bool,
    /// The start of the present round. `None` until a request of the shared stream has followed a message.
    began: Option<Instant>,
    /// The time of the last such request, or else of the first check by `check_idle`.
    active_at: Option<Instant>,
}

impl Rounds {
    pub(crate) fn present(&self) -> u64 {
        self.present
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Returns whether the stream is shared, and has lacked the messages for a new round for some seconds.
    pub(crate) fn check_idle(&mut self, now: Instant) -> bool {
        self.is_shared && now >= *self.active_at.get_or_insert(now) + IDLE_TIME
    }

    /// Records that tasks read the stream. They share their threads, so the thread of a drop does not show its task.
    #[cfg(any(test, feature = "async"))]
    pub(crate) fn set_async(&mut self) {
        self.is_async = true;
    }

    /// Records that `thread` keeps or drops a message, or reads on after that. Any second thread shares the stream.
    pub(crate) fn on_use(&mut self, thread: usize) {
        let reader = *self.reader.get_or_insert(thread);
        if self.is_async || thread != reader {
            self.is_shared = true;
        }
    }

    /// Records that another thread must have dropped a kept message.
    pub(crate) fn share(&mut self) {
        self.is_shared = true;
    }

    /// Records that `thread` has dropped kept messages. Returns the round from which they are finished.
    pub(crate) fn on_drop(&mut self, thread: usize) -> u64 {
        self.on_use(thread);
        // The present round can end at once, so only the next one gives a failure its time to reach the reader.
        let rounds = if self.is_shared { 2 } else { 1 };
        self.present + rounds
    }

    /// Records a request of `thread`, and begins a new round if one is due.
    ///
    /// `now` is a closure, because only a shared stream needs the clock.
    pub(crate) fn on_request(
        &mut self,
        thread: usize,
        follows_message: bool,
        now: impl FnOnce() -> Instant,
    ) {
        self.on_use(thread);
        if !self.is_shared {
            self.present += 1;
            return;
        }
        // Many readers notice a dead worker only when they pass a message on, so an idle reader proves nothing.
        if !follows_message {
            return;
        }
        let now = now();
        self.active_at = Some(now);
        if now >= *self.began.get_or_insert(now) + SHARED_ROUND {
            self.began = Some(now);
            self.present += 1;
        }
    }
}

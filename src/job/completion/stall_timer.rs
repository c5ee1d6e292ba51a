//! Limits how long a batch job waits without progress.
//!
//! A stream times out when it has had no message for `stop.wait.ms`, and no partition of the job has advanced in that
//! time. For example, with a timeout of 10 seconds, a stream that is idle from second 0 gives up at second 10. If we
//! see another worker commit a higher offset at second 4, the stream waits until second 14.

use std::time::{Duration, Instant};

use crate::error::Shortfall;
use crate::partition::{Arrived, Progress};

/// The timer that all streams of a worker share.
#[derive(Debug)]
pub(crate) struct StallTimer {
    /// `stop.wait.ms`.
    timeout: Duration,
    /// Whether the timer also runs while the application pauses a partition or withholds an acknowledgement.
    counts_application_waits: bool,
    last_progress: Instant,
    /// The end of the last time in which a rebalance may wait for a slow handler.
    held_until: Instant,
}

impl StallTimer {
    pub(crate) fn new(timeout: Duration, counts_application_waits: bool, now: Instant) -> Self {
        Self {
            timeout,
            counts_application_waits,
            last_progress: now,
            held_until: now,
        }
    }

    /// Returns when a stream times out that has had no message since `idle_since`.
    pub(crate) fn deadline(&self, idle_since: Instant) -> Instant {
        self.wait_start(idle_since.max(self.last_progress)) + self.timeout
    }

    /// Returns from when `stop.wait.ms` counts for a wait that has begun at `since`.
    pub(crate) fn wait_start(&self, since: Instant) -> Instant {
        since.max(self.held_until)
    }

    /// Keeps `stop.wait.ms` from running before `time`.
    pub(crate) fn hold_until(&mut self, time: Instant) {
        self.held_until = self.held_until.max(time);
    }

    /// Restarts the timer at `time`, unless it has a later start. A future time stops the timer until then.
    pub(crate) fn restart(&mut self, time: Instant) {
        self.last_progress = self.last_progress.max(time);
    }

    /// Whether the application holds a partition back, and may do so without a time limit.
    pub(crate) fn is_suspended_by(&self, progress: &Progress) -> bool {
        let waits_for_application = matches!(
            progress.obstacle,
            Some(Shortfall::Paused | Shortfall::Unacknowledged)
        );
        waits_for_application && !self.counts_application_waits
    }
}

/// The furthest point that one partition has reached. Neither field ever decreases.
///
/// Only a new maximum counts as progress. Otherwise a response that always breaks halfway would restart the timer
/// with each retry, and the job would never end.
#[derive(Debug, Default)]
pub(crate) struct FurthestProgress {
    offset: Option<i64>,
    /// The fetch offset of an incomplete response, and the number of its bytes that have arrived.
    partial_response: Option<(i64, usize)>,
}

impl FurthestProgress {
    /// Records a consumed or committed offset. Returns whether it is a new maximum.
    pub(crate) fn advance_offset(&mut self, offset: i64) -> bool {
        raise(&mut self.offset, offset)
    }

    /// Records a part of a response. Returns whether it is a new maximum.
    ///
    /// Bytes count as progress because one large batch can take longer than the timeout on a slow link.
    pub(crate) fn advance_bytes(&mut self, arrived: Arrived) -> bool {
        raise(&mut self.partial_response, arrived.position)
    }
}

fn raise<T: Copy + Ord>(maximum: &mut Option<T>, value: T) -> bool {
    let is_higher = maximum.is_none_or(|known| value > known);
    if is_higher {
        *maximum = Some(value);
    }
    is_higher
}

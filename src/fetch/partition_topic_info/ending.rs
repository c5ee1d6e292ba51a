//! Stops reading a partition at its end, with `stop.at.end`.

use std::sync::Arc;

use crate::config::AutoOffsetReset;
use crate::fetch::fetch_position::StopReason;
use crate::fetch::partition_topic_info::{Fetching, PartitionTopicInfo, Successor};

/// The end of a partition, and what its leader has reported.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadingEnd {
    /// The end of the log at the time of the assignment. `None` until the leader has reported it.
    offset: Option<i64>,
    /// The offset up to which consumers can read the log, from the last response.
    readable: Option<i64>,
    /// The position of the last fetch that returned nothing.
    empty_at: Option<i64>,
    /// Whether fetching has ended although the position is not the end.
    is_final: bool,
}

impl ReadingEnd {
    /// Creates an end. `offset` is known if the member has kept the partition in a rebalance.
    pub(crate) fn new(offset: Option<i64>) -> Self {
        Self {
            offset,
            ..Self::default()
        }
    }

    /// Whether `position` has reached the end.
    ///
    /// A position after the end counts once a fetch has shown that it is within the log.
    fn is_reached(&self, position: Option<i64>) -> bool {
        match (self.offset, position) {
            (Some(end), Some(position)) => position == end || (position > end && self.is_final),
            _ => false,
        }
    }

    /// Allows fetching again after the position has moved.
    pub(super) fn reopen(&mut self) {
        self.empty_at = None;
        self.is_final = false;
    }
}

impl Fetching {
    /// Returns the end, before which messages are delivered.
    pub(super) fn limit(&self) -> i64 {
        self.end.and_then(|end| end.offset).unwrap_or(i64::MAX)
    }

    pub(super) fn lacks_end(&self) -> bool {
        self.end.is_some_and(|end| end.offset.is_none())
    }

    /// Whether there is nothing more to fetch.
    pub(super) fn is_at_end(&self) -> bool {
        self.end
            .is_some_and(|end| end.is_final || end.is_reached(self.fetched))
    }

    /// Ends fetching at a position after the end.
    ///
    /// Called once a fetch has shown that the position is within the log.
    pub(super) fn finish(&mut self) {
        if let Some(end) = &mut self.end {
            end.is_final = true;
        }
    }
}

/// Decides whether a partition was read to its end.
pub(crate) struct EndTracker<'a> {
    pub(super) info: &'a Arc<PartitionTopicInfo>,
}

impl EndTracker<'_> {
    /// Returns the end, before which messages are delivered. `i64::MAX` without `stop.at.end`.
    pub(crate) fn limit(&self) -> i64 {
        self.info.fetching.lock().limit()
    }

    /// Returns the end of the log at the time of the assignment, with `stop.at.end`.
    pub(crate) fn offset(&self) -> Option<i64> {
        self.info.fetching.lock().end?.offset
    }

    /// Sets the end of the log, which the leader has reported.
    pub(crate) fn set_offset(&self, offset: i64) {
        if let Some(end) = &mut self.info.fetching.lock().end {
            end.offset = Some(offset);
        }
    }

    /// Records the offset up to which consumers can read the log.
    pub(crate) fn set_readable(&self, offset: Option<i64>) {
        if let Some(end) = &mut self.info.fetching.lock().end {
            end.readable = offset;
        }
    }

    /// Records that a fetch at `offset` returned nothing. `is_complete` if no other partition has used up the response.
    ///
    /// A compacted log can end with a gap. The second empty response before the end shows that no message is left. One
    /// is not enough: the broker reads the log before the high watermark, and both can grow in between.
    pub(crate) fn record_empty(&self, offset: i64, epoch: u64, is_complete: bool) {
        let mut fetching = self.info.fetching.lock();
        let limit = fetching.limit();
        let is_outdated = fetching.fetched != Some(offset) || !self.info.is_current(epoch);
        let Some(end) = fetching.end.as_mut().filter(|_| !is_outdated) else {
            return;
        };
        if offset > limit {
            end.is_final = true;
        } else if is_complete && end.empty_at.replace(offset) == Some(offset) {
            match end.readable {
                Some(readable) if readable >= limit => {
                    self.info.resets().reposition(&mut fetching, limit, epoch)
                }
                _ => end.is_final = true,
            }
        }
    }

    /// Ends fetching and commits, because the topic was deleted. The stream still returns the queued messages.
    pub(crate) fn stop_deleted(&self) {
        self.info.commits().end_topic(Successor::Missing);
        self.info.fetching.lock().stopped = Some(StopReason::Deleted);
        self.info.queue.nudge();
    }

    /// Whether fetching has ended unless the application acts, with `stop.at.end`.
    pub(crate) fn is_fetched(&self) -> bool {
        let fetching = self.info.fetching.lock();
        fetching.end.is_some() && (fetching.stopped.is_some() || fetching.is_at_end())
    }

    /// Returns why the partition was not read to its end. `None` if it was, and without `stop.at.end`.
    pub(crate) fn unread_reason(&self) -> Option<String> {
        let fetching = self.info.fetching.lock();
        let end = fetching.end?;
        if end.is_reached(self.info.consumed_of(&fetching)) {
            return None;
        }
        let is_unusable =
            fetching.fetched.is_none() && self.info.rule == Some(AutoOffsetReset::None);
        let deleted = fetching.commits.is_deleted().then_some(StopReason::Deleted);
        Some(match deleted.or(fetching.stopped) {
            Some(StopReason::Deleted) => String::from("the topic was deleted"),
            Some(StopReason::BadMessage(at)) => {
                format!(
                    "the message at offset {} is damaged or too large",
                    at.offset
                )
            }
            Some(StopReason::NoOffset) if is_unusable => {
                String::from("the stored offset is unusable; correct or delete its znode")
            }
            Some(StopReason::NoOffset) => {
                String::from("the start offset is missing, and auto.offset.reset is none")
            }
            None if end.is_final => String::from("the log has lost its last messages"),
            None => String::from("the consumer was shut down"),
        })
    }
}

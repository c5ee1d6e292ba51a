//! Applies `auto.offset.reset` to a partition without a usable offset.

use std::ops::Range;
use std::sync::Arc;

use crate::config::AutoOffsetReset;
use crate::error::StreamError;
use crate::fetch::fetch_position::StopReason;
use crate::fetch::partition_topic_info::{Fetching, PartitionTopicInfo};
use crate::fetch::queue_entry::{Halt, QueueEntry};

/// Moves or stops a partition whose offset is missing or outside the log.
pub(crate) struct Resets<'a> {
    pub(super) info: &'a Arc<PartitionTopicInfo>,
}

impl Resets<'_> {
    /// Returns the rule that finds a position: `configured`, unless the stored offset requires another one.
    pub(crate) fn rule(&self, configured: AutoOffsetReset) -> AutoOffsetReset {
        let rule = self.info.rule.filter(|_| self.info.fetched().is_none());
        rule.unwrap_or(configured)
    }

    /// Continues fetching at `offset`, which `auto.offset.reset` chose. Returns `false` when outdated.
    ///
    /// Queued chunks stay valid. The consumed position follows once the stream has processed them.
    pub(crate) fn apply(&self, offset: i64, epoch: u64) -> bool {
        let mut fetching = self.info.fetching.lock();
        if !self.info.is_current(epoch) {
            return false;
        }
        self.reposition(&mut fetching, offset, epoch);
        true
    }

    pub(super) fn reposition(&self, fetching: &mut Fetching, offset: i64, epoch: u64) {
        let nothing_queued = self.info.marked(fetching) == fetching.fetched;
        fetching.continue_at(offset);
        fetching.reset_to = Some(offset);
        fetching.damage.suspect = None;
        fetching.damage.skipped = None;
        if let Some(end) = &mut fetching.end {
            end.reopen();
        }
        if nothing_queued {
            fetching.base = Some(offset);
            self.info.consumed.correct(offset, epoch);
            self.info.returned.correct(offset, epoch);
        } else {
            self.info.push_reposition(offset, epoch);
        }
    }

    /// Whether `offset` is the last one that `auto.offset.reset` chose.
    pub(crate) fn is_last(&self, offset: i64) -> bool {
        self.info.fetching.lock().reset_to == Some(offset)
    }

    /// Stops fetching, because no offset is usable and `auto.offset.reset` is `none`. Returns `false` when outdated.
    ///
    /// The stream reports this after the queued messages. `log` is the offset range of the log, if known.
    pub(crate) fn enqueue_no_offset(&self, epoch: u64, log: Option<Range<i64>>) -> bool {
        let mut fetching = self.info.fetching.lock();
        if !self.info.is_current(epoch) {
            return false;
        }
        fetching.stopped = Some(StopReason::NoOffset);
        self.info.queue.push(QueueEntry::Halt(Halt {
            info: Arc::clone(self.info),
            epoch,
            offset: fetching.fetched,
            error: Box::new(StreamError::NoOffset {
                topic_partition: self.info.topic_partition.clone(),
                offset: fetching.fetched,
                log,
            }),
        }));
        true
    }
}

//! The next step of a fetcher for a partition, and the reasons to wait.

use crate::protocol::{EntryHead, OuterEntries};

/// A bad message. Fetching has stopped before it until the application decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoppedAt {
    pub(crate) offset: i64,
    /// The next offset after the bad message. The lowest possible one if `damaged` is set.
    pub(crate) resume: i64,
    /// The head of a damaged entry, whose own end offset cannot be trusted.
    pub(crate) damaged: Option<EntryHead>,
}

impl StoppedAt {
    /// Creates the stop before the message at `offset`, whose offset is valid.
    #[cfg(test)]
    pub(crate) fn before(offset: i64) -> Self {
        Self {
            offset,
            resume: offset + 1,
            damaged: None,
        }
    }

    /// Creates the stop before the damaged entry at the start of `set`.
    ///
    /// `set` is the response to a fetch at `offset`.
    pub(crate) fn before_damaged(offset: i64, set: &[u8]) -> Self {
        Self {
            offset,
            resume: offset.saturating_add(1),
            damaged: Some(EntryHead::of(set)),
        }
    }
}

/// Why fetching has stopped until the application decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    BadMessage(StoppedAt),
    /// There is no usable offset, and `auto.offset.reset=none` chooses none.
    NoOffset,
    /// The topic of a chosen partition was deleted, with `stop.at.end`.
    Deleted,
}

/// The last record batch that was fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastBatch {
    /// The epoch of the leader that appended it.
    pub(crate) leader_epoch: i32,
    /// The offset of the first fetched batch of that epoch.
    epoch_start: i64,
}

impl LastBatch {
    /// Returns the last batch after `set` was fetched. `before` is the previous one.
    pub(crate) fn after(set: &[u8], before: Option<Self>) -> Option<Self> {
        let entries = OuterEntries::new(set).map_while(|entry| {
            let leader_epoch = entry.leader_epoch()?;
            let epoch_start = entry.offset;
            Some(Self {
                leader_epoch,
                epoch_start,
            })
        });
        // Epochs never decrease within a log. A lower one is damaged, and no checksum covers it.
        entries.fold(before, |last, batch| {
            last.filter(|last| last.leader_epoch >= batch.leader_epoch)
                .or(Some(batch))
        })
    }
}

/// A position that was fetched from an earlier leader, whose log may have been longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnverifiedPosition {
    pub(crate) offset: i64,
    pub(crate) epoch: u64,
    pub(crate) last_batch: LastBatch,
    /// The leader whose log is unverified, by its running number.
    pub(crate) leader: u64,
}

impl UnverifiedPosition {
    /// Returns where the leader's log diverges from the fetched messages. `None` if not before the position, or
    /// unknown.
    ///
    /// `leader_epoch` is the latest epoch in the log up to that of the last batch. It ends at `end_offset`.
    pub(crate) fn divergence(
        &self,
        leader_epoch: Option<i32>,
        end_offset: Option<i64>,
    ) -> Option<i64> {
        let LastBatch {
            leader_epoch: fetched,
            epoch_start,
        } = self.last_batch;
        let common = match leader_epoch {
            // Unlike Kafka's own consumer: an earlier epoch may continue in this log after it ended in the other one.
            Some(epoch) if epoch < fetched => end_offset?.min(epoch_start),
            _ => end_offset?,
        };
        (common < self.offset).then_some(common)
    }
}

/// The next step of a fetcher for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchPosition {
    At {
        offset: i64,
        epoch: u64,
    },
    /// First verify that the leader's log has everything before the position.
    Unverified(UnverifiedPosition),
    /// First request an offset according to `auto.offset.reset`.
    Unresolved {
        epoch: u64,
    },
    /// First request the end of the log.
    EndWanted,
    /// Everything up to the end has been fetched.
    AtEnd,
    /// Wait until the queue wakes the fetcher: paused, or at a [`StopReason`].
    Waiting,
    /// The partition no longer belongs to this generation.
    Revoked,
}

/// The reaction to corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Fetch once more. An incomplete entry or a race on the broker can look the same.
    FetchAgain,
    /// The second fetch was corrupt, too.
    Confirmed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_diverges_where_the_epoch_ended_or_began() {
        // Epoch 5 was fetched from 80 up to 99.
        let position = UnverifiedPosition {
            offset: 100,
            epoch: 0,
            last_batch: LastBatch {
                leader_epoch: 5,
                epoch_start: 80,
            },
            leader: 1,
        };
        for (leader_epoch, end_offset, diverges_at) in [
            (Some(5), Some(100), None),
            (Some(5), Some(130), None),
            (Some(5), Some(90), Some(90)),
            // The new leader has no message of epoch 5, and more or fewer of epoch 4.
            (Some(4), Some(120), Some(80)),
            (Some(4), Some(60), Some(60)),
            // Version 0 does not name the epoch.
            (None, Some(90), Some(90)),
            (None, Some(120), None),
            (None, None, None),
        ] {
            assert_eq!(
                position.divergence(leader_epoch, end_offset),
                diverges_at,
                "{leader_epoch:?} ends at {end_offset:?}"
            );
        }
    }
}

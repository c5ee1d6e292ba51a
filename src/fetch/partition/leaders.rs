//! Detects that a new leader may have lost messages (KIP-320).

use crate::fetch::partition::ticket::Ticket;
use crate::protocol::OuterEntries;

/// The leaders from which a partition was fetched.
#[derive(Debug, Default)]
pub(super) struct LeaderHistory {
    /// The last batch before the fetch offset, or a later one. `None` where it has no leader epoch.
    last_batch: Option<LastBatch>,
    /// Number of leaders so far.
    current: u64,
    /// The last leader whose log is known to have everything before the fetch offset.
    verified: u64,
    /// Whether the fetch offset was verified after the last fetched batch.
    expects_new_leader_epoch: bool,
}

impl LeaderHistory {
    pub(super) fn current(&self) -> u64 {
        self.current
    }

    /// Adds a leader. It may be another broker, or the same one after a restart.
    pub(super) fn add(&mut self) {
        self.current = self.current.wrapping_add(1);
    }

    /// Records a fetched set. Returns `false` if the fetch offset must be verified first.
    pub(super) fn accept(&mut self, set: &[u8]) -> bool {
        let first = OuterEntries::new(set)
            .next()
            .and_then(|entry| entry.leader_epoch());
        let has_new_leader = self
            .last_batch
            .is_some_and(|last| Some(last.leader_epoch) < first);
        // A broker can lose and regain the leadership between two fetches, so that no request fails.
        if has_new_leader && !self.expects_new_leader_epoch {
            self.add();
            return false;
        }
        self.expects_new_leader_epoch = false;
        self.last_batch = LastBatch::after(set, self.last_batch);
        true
    }

    /// Forgets the last batch, because the fetch offset has moved away from it.
    pub(super) fn forget_batch(&mut self) {
        self.last_batch = None;
    }

    /// Returns what the fetcher must verify before it fetches with `ticket`.
    pub(super) fn unverified(&mut self, ticket: Ticket) -> Option<UnverifiedPosition> {
        match self.last_batch {
            Some(last_batch) if self.current != self.verified => {
                Some(UnverifiedPosition { ticket, last_batch })
            }
            _ => {
                // The next batch comes from this leader, so there is nothing to verify until the next one.
                self.verified = self.current;
                None
            }
        }
    }

    pub(super) fn set_verified(&mut self) {
        self.verified = self.current;
        self.expects_new_leader_epoch = true;
    }
}

/// The last record batch that was fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastBatch {
    /// The epoch of the leader that appended it.
    pub(crate) leader_epoch: i32,
    /// The offset of the first fetched batch of that leader epoch.
    first_offset: i64,
}

impl LastBatch {
    /// Returns the last batch after `set` was fetched. `before` is the previous one.
    fn after(set: &[u8], before: Option<Self>) -> Option<Self> {
        let entries = OuterEntries::new(set).map_while(|entry| {
            let leader_epoch = entry.leader_epoch()?;
            let first_offset = entry.offset;
            Some(Self {
                leader_epoch,
                first_offset,
            })
        });
        // Leader epochs never decrease within a log. A lower one is damaged, and no checksum covers it.
        entries.fold(before, |last, batch| {
            last.filter(|last| last.leader_epoch >= batch.leader_epoch)
                .or(Some(batch))
        })
    }
}

/// A position that was fetched from an earlier leader, whose log may have been longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnverifiedPosition {
    pub(crate) ticket: Ticket,
    pub(crate) last_batch: LastBatch,
}

impl UnverifiedPosition {
    /// Returns where the leader's log diverges from the fetched messages. `None` if not before the position, or
    /// unknown.
    ///
    /// `leader_epoch` is the latest one in the log up to that of the last batch. It ends at `end_offset`.
    pub(crate) fn divergence(
        &self,
        leader_epoch: Option<i32>,
        end_offset: Option<i64>,
    ) -> Option<i64> {
        let LastBatch {
            leader_epoch: fetched,
            first_offset,
        } = self.last_batch;
        let common = match leader_epoch {
            // Unlike Kafka's own consumer: an earlier leader epoch may be longer in this log than in the other one.
            Some(latest) if latest < fetched => end_offset?.min(first_offset),
            _ => end_offset?,
        };
        (common < self.ticket.offset).then_some(common)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_diverges_where_the_epoch_ended_or_began() {
        // Epoch 5 was fetched from 80 up to 99.
        let position = UnverifiedPosition {
            ticket: Ticket {
                offset: 100,
                epoch: 0,
                leader: 1,
            },
            last_batch: LastBatch {
                leader_epoch: 5,
                first_offset: 80,
            },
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

//! Decides when the fetcher must verify that a new leader has the messages that we have fetched (KIP-320).
//!
//! Each election raises the *leader epoch* of a partition, and each batch carries the epoch in which it was written.
//! Suppose we have fetched up to 10 in epoch 3, and a replica that has only reached 8 becomes the leader. It gives the
//! offsets 8 and 9 to new messages, which a fetch at 10 would skip. So the fetcher first *verifies* its position: it
//! requests where epoch 3 ends in the new log, and returns to 8.
//!
//! The usual path is `try_record_set` for each response, then `on_new_leader`, `unverified` and `set_verified`. Before
//! the first response, we use the epoch that was committed with the stored offset.
//!
//! Without epochs, we skip the verification. Comparing the messages themselves could only warn, can double the CPU
//! time for compressed sets, and for a stopped group would need a second write for each commit.

use crate::partition::ticket::Ticket;
use crate::protocol::OuterEntries;

/// The leaders from which a partition was fetched, and the epochs of its messages.
#[derive(Debug, Default)]
pub(crate) struct LeaderHistory {
    /// Our own number for the present leader. Unlike an epoch, it exists with any broker, and also rises at a restart.
    current_leader: u64,
    /// The number of the last leader whose log is known to have everything before the fetch offset.
    verified_leader: u64,
    /// Whether the position was verified after the last fetched set, so that the next set may have a higher epoch.
    expects_new_epoch: bool,
    /// The epoch of the present leader, from the metadata. `None` before Kafka 2.4.
    current_epoch: Option<i32>,
    /// The id of the present leader, and that of the broker which has sent the last set.
    current_broker: Option<i32>,
    fetched_broker: Option<i32>,

    /// The epochs from the consumed offset to the fetch offset, in rising order. Empty before message format 2.
    epochs: Vec<EpochStart>,
    /// The epoch at which the partition has started. It is also the first entry that `epochs` gets.
    stored: Option<StoredEpoch>,
    /// Becomes `stored` when the first set arrives; see [`inherit`](Self::inherit).
    inherited: Option<StoredEpoch>,
    /// Whether a set has been recorded. The first one can disprove `stored`.
    has_fetched: bool,
}

/// A stored offset, and the leader epoch of the message before it.
#[derive(Clone, Copy, Debug)]
struct StoredEpoch {
    offset: i64,
    epoch: i32,
}

impl StoredEpoch {
    fn epoch_at(self, offset: i64) -> Option<i32> {
        (self.offset == offset).then_some(self.epoch)
    }
}

impl LeaderHistory {
    /// Creates the history of a partition that starts at `offset`, which was committed with the leader `epoch`.
    pub(in crate::partition) fn new(offset: Option<i64>, epoch: Option<i32>) -> Self {
        let mut history = Self::default();
        if let (Some(offset), Some(epoch)) = (offset, epoch) {
            history.set_stored(StoredEpoch { offset, epoch });
        }
        history
    }

    // The present leader.

    /// Records a new leader. It may be another broker, or the same one after a restart.
    pub(in crate::partition) fn on_new_leader(&mut self) {
        self.current_leader = self.current_leader.wrapping_add(1);
    }

    pub(in crate::partition) fn current(&self) -> u64 {
        self.current_leader
    }

    /// Sets the epoch of the leader, from the metadata.
    pub(crate) fn set_epoch(&mut self, epoch: Option<i32>) {
        self.current_epoch = epoch;
        // Epochs never fall, so our higher one belongs to a deleted topic or to another cluster. Java's consumer would
        // wait for the leader to reach it.
        if let (Some(current), Some(last)) = (epoch, self.last_epoch())
            && current < last
        {
            self.forget_fetched_epochs();
        }
    }

    pub(crate) fn set_broker(&mut self, broker: Option<i32>) {
        self.current_broker = broker;
    }

    /// Returns the epoch for our requests. A leader with another epoch rejects them.
    pub(crate) fn epoch(&self) -> Option<i32> {
        self.current_epoch
    }

    /// Returns the epoch below which metadata is outdated.
    pub(crate) fn highest_epoch(&self) -> Option<i32> {
        self.current_epoch.or(self.last_epoch())
    }

    // The verification.

    /// Accepts a new leader without a request, if there is nothing to verify at `fetch_offset`.
    pub(in crate::partition) fn skip_needless_verification(&mut self, fetch_offset: i64) {
        if self.is_verified() {
            return;
        }
        let stored_epoch = self.stored_epoch_at(fetch_offset);
        if stored_epoch.is_some() && stored_epoch == self.current_epoch {
            // There was no election since the commit. A shorter log would belong to another topic, to which
            // `auto.offset.reset` applies.
            self.set_verified();
        } else if self.epochs.is_empty() {
            // We have no epoch to compare, and the next batch will come from this leader.
            self.verified_leader = self.current_leader;
        }
    }

    /// Returns what the fetcher must verify before it fetches with `ticket`.
    pub(in crate::partition) fn unverified(&self, ticket: Ticket) -> Option<UnverifiedPosition> {
        if self.is_verified() {
            return None;
        }
        let last_epoch = *self.epochs.last()?;
        Some(UnverifiedPosition {
            ticket,
            last_epoch,
            is_stored: self.stored_epoch_at(ticket.offset) == Some(last_epoch.leader_epoch),
            follows_election: self.has_election_after(last_epoch.leader_epoch),
        })
    }

    /// Returns whether there was an election after `epoch`, if the metadata shows that.
    fn has_election_after(&self, epoch: i32) -> Option<bool> {
        if let Some(current) = self.current_epoch {
            return Some(current > epoch);
        }
        let has_moved = self.current_broker? != self.fetched_broker?;
        has_moved.then_some(true)
    }

    pub(in crate::partition) fn set_verified(&mut self) {
        self.verified_leader = self.current_leader;
        self.expects_new_epoch = true;
    }

    fn is_verified(&self) -> bool {
        self.verified_leader == self.current_leader
    }

    // The epochs of the fetched messages.

    /// Records the epochs of a fetched `set`. Returns `false` if the fetcher must drop it, and verify its position.
    pub(in crate::partition) fn try_record_set(&mut self, set: &[u8]) -> bool {
        let first_epoch = OuterEntries::new(set)
            .next()
            .and_then(|entry| entry.leader_epoch());
        self.settle_stored_epoch(first_epoch);
        // A broker can lose and regain the leadership between two fetches, so that no request fails. A higher epoch is
        // then the only sign of the elections.
        if let (Some(first), Some(last)) = (first_epoch, self.last_epoch())
            && first > last
            && !self.expects_new_epoch
        {
            self.on_new_leader();
            return false;
        }
        self.expects_new_epoch = false;
        self.has_fetched = true;
        self.fetched_broker = self.current_broker;
        self.append_epochs(set);
        true
    }

    fn append_epochs(&mut self, set: &[u8]) {
        for entry in OuterEntries::new(set) {
            // Batches can follow an older format, because an operator can change the format of a topic in both
            // directions. If we missed their epochs, the next verification would report a false truncation, or
            // miss a real one.
            let Some(leader_epoch) = entry.leader_epoch() else {
                continue;
            };
            // Epochs never fall within a log, so a lower one is damaged.
            if self.last_epoch().is_none_or(|last| last < leader_epoch) {
                self.epochs.push(EpochStart {
                    leader_epoch,
                    first_offset: entry.offset,
                });
            }
        }
    }

    fn last_epoch(&self) -> Option<i32> {
        self.epochs.last().map(|it| it.leader_epoch)
    }

    /// Returns the leader epoch of the last message before `offset`, which must not be after the fetch offset.
    pub(in crate::partition) fn epoch_before(&self, offset: i64) -> Option<i32> {
        let epoch = match self.epochs.iter().rfind(|it| it.first_offset < offset) {
            Some(fetched) => fetched.leader_epoch,
            None => self.stored_epoch_at(offset)?,
        };
        // No checksum covers the epoch of a batch, so we distrust one that is higher than the leader's.
        let is_plausible = self.current_epoch.is_none_or(|current| epoch <= current);
        is_plausible.then_some(epoch)
    }

    /// Forgets the leader epochs that have ended before `offset`.
    pub(in crate::partition) fn forget_before(&mut self, offset: i64) {
        // The last of these epochs stays, because it has the message before `offset`.
        let begun = self.epochs.partition_point(|it| it.first_offset < offset);
        self.epochs.drain(..begun.saturating_sub(1));
    }

    /// Forgets the leader epochs of the fetched batches and of the stored offset, as when the fetch offset jumps.
    pub(crate) fn forget_fetched_epochs(&mut self) {
        self.epochs.clear();
        self.stored = None;
        self.inherited = None;
    }

    // The epoch of the stored offset.

    /// Records the epoch that the member knew for the stored `offset` before a rebalance. ZooKeeper stores no epoch.
    ///
    /// This epoch applies only once a set has arrived, so that a log that is too short follows `auto.offset.reset`.
    /// Suppose `offset` is 10, and the log was wiped without an election, and has four new messages. A verification
    /// would find the end of the epoch at 4, and skip these messages.
    pub(crate) fn inherit(&mut self, offset: i64, epoch: i32) {
        self.inherited = Some(StoredEpoch { offset, epoch });
    }

    /// Returns the inherited epoch of `offset`, until a set is fetched.
    pub(crate) fn inherited_at(&self, offset: i64) -> Option<i32> {
        self.inherited?.epoch_at(offset)
    }

    /// Adopts an inherited epoch, and drops a stored one that the epoch of the first fetched batch disproves.
    fn settle_stored_epoch(&mut self, first_epoch: Option<i32>) {
        if let Some(inherited) = self.inherited.take() {
            self.set_stored(inherited);
        }
        // Some tools commit the epoch of the present leader with an old offset. If we kept that epoch for the older
        // batches that follow, the next clean election would look like a truncation.
        if !self.has_fetched
            && let Some(stored) = self.stored
            && first_epoch.is_none_or(|first| first < stored.epoch)
        {
            self.forget_fetched_epochs();
        }
    }

    fn stored_epoch_at(&self, offset: i64) -> Option<i32> {
        self.stored?.epoch_at(offset)
    }

    fn set_stored(&mut self, stored: StoredEpoch) {
        self.stored = Some(stored);
        self.epochs = vec![EpochStart {
            leader_epoch: stored.epoch,
            first_offset: stored.offset,
        }];
    }
}

/// A position that was fetched from an earlier leader, whose log may have been longer.
///
/// Suppose we have fetched up to 100, and leader epoch 5 began at 80. The fetcher requests where epoch 5 ends. The
/// leader responds with its latest epoch up to 5, and the end of that epoch:
///
/// | epoch in the log | its end | result |
/// |---|---|---|
/// | 5 | 130 | the logs agree |
/// | 5 | 90 | they diverge at 90 |
/// | 4 | 120 | they diverge at 80, because the leader has none of our messages of epoch 5 |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnverifiedPosition {
    pub(crate) ticket: Ticket,
    /// The epoch of the last message before the position.
    pub(crate) last_epoch: EpochStart,
    /// Whether the position and its epoch come from a commit, which does not show where that epoch began.
    pub(in crate::partition) is_stored: bool,
    /// Whether there was an election after that epoch. `None` if only the leader knows, as often before Kafka 2.4.
    pub(crate) follows_election: Option<bool>,
}

/// A leader epoch, and the first offset at which we have seen it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EpochStart {
    pub(crate) leader_epoch: i32,
    pub(in crate::partition) first_offset: i64,
}

impl UnverifiedPosition {
    /// Returns where the logs diverge. `None` if they agree up to the position, or the response has no `end_offset`.
    pub(crate) fn divergence(
        &self,
        epoch_in_log: Option<i32>,
        end_offset: Option<i64>,
    ) -> Option<i64> {
        let mut common_end = end_offset?;
        // Unlike Kafka's own consumer: an earlier epoch may be longer in the new leader's log than in the old one's.
        if self.lacks_last_epoch(epoch_in_log) {
            common_end = common_end.min(self.last_epoch.first_offset);
        }
        (common_end < self.ticket.offset).then_some(common_end)
    }

    /// Whether the log lacks the stored epoch, so that it may diverge at an unknown offset before the position.
    pub(crate) fn lacks_stored_epoch(&self, epoch_in_log: Option<i32>) -> bool {
        self.is_stored && self.ticket.offset > 0 && self.lacks_last_epoch(epoch_in_log)
    }

    fn lacks_last_epoch(&self, epoch_in_log: Option<i32>) -> bool {
        epoch_in_log.is_some_and(|epoch| epoch < self.last_epoch.leader_epoch)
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
                position_version: 0,
                leader: 1,
            },
            last_epoch: EpochStart {
                leader_epoch: 5,
                first_offset: 80,
            },
            is_stored: false,
            follows_election: None,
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

    #[test]
    fn only_a_missing_stored_epoch_is_a_possible_loss() {
        for (label, is_stored, offset, epoch_in_log, warns) in [
            ("the log lacks the epoch of the commit", true, 100, 4, true),
            ("the log has it", true, 100, 5, false),
            ("the group has read nothing", true, 0, 4, false),
            ("fetched batches show the divergence", false, 100, 4, false),
        ] {
            let position = UnverifiedPosition {
                ticket: Ticket {
                    offset,
                    position_version: 0,
                    leader: 1,
                },
                last_epoch: EpochStart {
                    leader_epoch: 5,
                    first_offset: offset,
                },
                is_stored,
                follows_election: None,
            };
            assert_eq!(
                position.lacks_stored_epoch(Some(epoch_in_log)),
                warns,
                "{label}"
            );
        }
    }
}

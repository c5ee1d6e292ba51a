//! Handles a new leader that has lost messages.

use crate::fetch::fetch_position::{FetchPosition, LastBatch, UnverifiedPosition};
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::protocol::OuterEntries;

/// The leaders from which a partition was fetched.
#[derive(Debug, Default)]
pub(super) struct LeaderHistory {
    /// The last batch before the fetch position, or a later one. `None` where it has no leader epoch.
    last_batch: Option<LastBatch>,
    /// Number of leaders so far.
    leader: u64,
    /// The last leader whose log is known to have everything before the fetch position.
    verified: u64,
    /// Whether the position was verified after the last fetched batch.
    expects_new_epoch: bool,
}

impl LeaderHistory {
    /// Adds a leader. It may be another broker, or the same one after a restart.
    pub(super) fn add(&mut self) {
        self.leader = self.leader.wrapping_add(1);
    }

    /// Records a fetched set. Returns `false` if the position must be verified first.
    pub(super) fn accept(&mut self, set: &[u8]) -> bool {
        let first = OuterEntries::new(set)
            .next()
            .and_then(|entry| entry.leader_epoch());
        let is_new_epoch = self
            .last_batch
            .is_some_and(|last| Some(last.leader_epoch) < first);
        // A broker can lose and regain the leadership between two fetches, so that no request fails.
        if is_new_epoch && !self.expects_new_epoch {
            self.add();
            return false;
        }
        self.expects_new_epoch = false;
        self.last_batch = LastBatch::after(set, self.last_batch);
        true
    }

    /// Forgets the last batch, because the fetch position has moved away from it.
    pub(super) fn forget_batch(&mut self) {
        self.last_batch = None;
    }

    /// Returns what the fetcher may do at `offset`.
    pub(super) fn position(&mut self, offset: i64, epoch: u64) -> FetchPosition {
        match self.last_batch {
            Some(last_batch) if self.leader != self.verified => {
                FetchPosition::Unverified(UnverifiedPosition {
                    offset,
                    epoch,
                    last_batch,
                    leader: self.leader,
                })
            }
            _ => {
                // The next batch comes from this leader, so there is nothing to verify until the next one.
                self.verified = self.leader;
                FetchPosition::At { offset, epoch }
            }
        }
    }
}

/// Keeps the position of a partition valid when its leader changes.
pub(crate) struct Leaders<'a> {
    pub(super) info: &'a PartitionTopicInfo,
}

impl Leaders<'_> {
    /// Records that the leader may have changed.
    pub(crate) fn record_change(&self) {
        let mut fetching = self.info.fetching.lock();
        fetching.leaders.add();
        // After an unclean election the log has other entries.
        fetching.damage.entry_start = None;
    }

    /// Continues at `offset`, where the leader's log diverges from the fetched messages. Returns `false` when outdated.
    ///
    /// Also drops the queue and fetches it again up to `offset`. Otherwise a commit could pass `offset` before the
    /// stream does.
    pub(crate) fn truncate(&self, offset: i64, position: &UnverifiedPosition) -> bool {
        let fetching = self.info.fetching.lock();
        if !self.info.is_current(position.epoch) || fetching.fetched != Some(position.offset) {
            return false;
        }
        let consumed = self.info.marked(&fetching);
        let next = consumed.map_or(offset, |consumed| consumed.min(offset));
        self.info.move_to(fetching, next, false)
    }

    /// Records that the leader's log has everything before `position`.
    pub(crate) fn set_verified(&self, position: &UnverifiedPosition) {
        let mut fetching = self.info.fetching.lock();
        // A late response of the previous leader may have moved the position.
        if fetching.fetched == Some(position.offset) {
            fetching.leaders.verified = position.leader;
            fetching.leaders.expects_new_epoch = true;
        }
    }
}

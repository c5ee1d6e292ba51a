//! Prevents the end of a job with `stop.at.end` while crashed members may have partitions.

use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::coordination::Assignment;
use crate::sync;

/// The members that were registered when this one joined. They may have crashed.
pub(super) struct EarlierMembers {
    ids: Vec<String>,
    /// When ZooKeeper has deleted the nodes of crashed members.
    expiry: Instant,
}

impl EarlierMembers {
    pub(super) fn new(ids: Vec<String>, crashed_member_lasts: Duration) -> Self {
        let expiry = sync::now() + crashed_member_lasts;
        Self { ids, expiry }
    }

    /// Returns the partitions that are assigned to them.
    pub(super) fn partitions(
        &self,
        assignment: &Assignment,
    ) -> impl Iterator<Item = TopicPartition> {
        let shares = self.ids.iter().flat_map(|id| assignment.of_member(id));
        shares.map(|(partition, _)| partition)
    }

    /// Returns when the wait for them ends. `None` if there are none.
    pub(super) fn expiry(&self) -> Option<Instant> {
        (!self.ids.is_empty()).then_some(self.expiry)
    }

    /// Forgets them once they have outlasted a crashed member. Returns whether that time has passed.
    pub(super) fn expire(&mut self) -> bool {
        let has_passed = self.expiry <= sync::now();
        if has_passed {
            self.ids.clear();
        }
        has_passed
    }
}

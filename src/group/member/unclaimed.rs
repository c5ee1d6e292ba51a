//! Ensures that a partition has a reader after it moves to another member, with `stop.at.end`.
//!
//! A member claims no new partition for ended streams. So a new owner node shows that the partition has a reader.

use std::collections::BTreeSet;

use crate::coordination::Assignment;
use crate::group::delivery::ThreadPartition;
use crate::group::member::Member;
use crate::sync;

impl Member {
    /// Returns the partitions to claim. Omits new ones that no stream would read.
    pub(super) fn share(&self, assignment: &Assignment) -> Vec<ThreadPartition> {
        let owned = self.delivery.owned();
        let last: BTreeSet<_> = owned
            .with_former()
            .map(|info| info.topic_partition())
            .collect();
        let queues = self.delivery.queues();
        let mut mine = assignment.of_member(&self.id);
        mine.retain(|(it, _)| last.contains(it) || queues.unfinished(it.topic()).is_some());
        mine
    }

    /// Keeps the streams open for the unread partitions that move to other members.
    pub(super) fn await_claims(&mut self, mine: &[ThreadPartition]) {
        for info in &self.delivery.owned().former {
            if info.ending().unread_reason().is_some() && !info.commits().is_deleted() {
                self.unclaimed.insert(info.topic_partition().clone());
            }
        }
        for (partition, _) in mine {
            self.unclaimed.remove(partition);
        }
        self.claims_deadline = Some(sync::now() + self.group.crashed_member_lasts());
        self.publish_unclaimed();
    }

    /// Records the partitions of a failed attempt. Their former owners may have seen its owner nodes.
    pub(super) fn record_unstarted(&mut self, mine: &[ThreadPartition]) {
        if self.context.config.stop_at_end() {
            self.unclaimed.extend(mine.iter().map(|(it, _)| it.clone()));
            self.publish_unclaimed();
        }
    }

    /// Stops waiting for partitions that other members have claimed, and for all after the deadline.
    pub(crate) fn check_claims(&mut self) {
        if self.unclaimed.is_empty() {
            return;
        }
        match self.group.owners(&self.passing) {
            Ok(owners) => self
                .unclaimed
                .retain(|it| owners.get(it).is_none_or(|owner| owner.is_mine)),
            Err(error) => log::debug!("owners not checked: {}", error.chain()),
        }
        self.publish_unclaimed();
    }

    fn publish_unclaimed(&mut self) {
        self.claims_deadline
            .take_if(|deadline| self.unclaimed.is_empty() || *deadline <= sync::now());
        let queues = self.delivery.queues();
        queues.set_unclaimed(&self.unclaimed, self.claims_deadline.is_some());
    }
}

//! Ensures that a partition has a reader after it moves to another member, with `stop.at.end`.
//!
//! A member claims no new partition for ended streams. So a new owner node shows that the partition has a reader.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::coordination::GroupRegistry;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::sync;

/// Unread partitions that this member has released and no other one has claimed.
#[derive(Default)]
pub(super) struct Unclaimed {
    partitions: BTreeSet<TopicPartition>,
    /// When the streams stop waiting for them. `None` if they do not wait.
    deadline: Option<Instant>,
}

impl Unclaimed {
    /// Keeps the streams open for the unread partitions that move to other members, up to `timeout`.
    pub(super) fn await_claims(
        &mut self,
        mine: &[ThreadPartition],
        timeout: Duration,
        delivery: &Delivery,
    ) {
        for info in &delivery.owned().former {
            if info.update(|it| it.unread_reason().is_some() && !it.commits.is_deleted()) {
                self.partitions.insert(info.topic_partition().clone());
            }
        }
        for (partition, _) in mine {
            self.partitions.remove(partition);
        }
        self.deadline = Some(sync::now() + timeout);
        self.publish(delivery);
    }

    /// Records the partitions of a failed attempt. Their former owners may have seen its owner nodes.
    pub(super) fn add_unstarted(&mut self, mine: &[ThreadPartition], delivery: &Delivery) {
        if delivery.context.config.stop_at_end() {
            self.partitions
                .extend(mine.iter().map(|(it, _)| it.clone()));
            self.publish(delivery);
        }
    }

    /// Stops waiting for partitions that other members have claimed, and for all after the deadline.
    pub(super) fn check(&mut self, group: &GroupRegistry, topics: &[String], delivery: &Delivery) {
        if self.partitions.is_empty() {
            return;
        }
        match group.owners.read(topics) {
            Ok(owners) => self
                .partitions
                .retain(|it| owners.get(it).is_none_or(|owner| owner.is_mine)),
            Err(error) => log::debug!("owners not checked: {}", error.chain()),
        }
        self.publish(delivery);
    }

    /// Returns whether the streams wait for other members to claim partitions.
    pub(super) fn is_awaited(&self) -> bool {
        self.deadline.is_some()
    }

    fn publish(&mut self, delivery: &Delivery) {
        self.deadline
            .take_if(|deadline| self.partitions.is_empty() || *deadline <= sync::now());
        let queues = delivery.queues();
        queues.set_unclaimed(&self.partitions, self.is_awaited());
    }
}

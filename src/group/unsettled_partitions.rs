//! Keeps a batch job from giving up while another member is in its long wait for a slow handler.
//!
//! That member delivers nothing and releases nothing for up to 45 s, while a job fails after `stop.wait.ms` without
//! progress. This concerns a worker that waits for one of its partitions, and also a worker that has finished its own
//! and waits for the group's commits. Neither can see the wait itself, only that a partition is *unsettled*: its owner
//! node does not yet name the thread to which it is assigned.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::coordination::{ConsumerThreadId, GroupRegistry};
use crate::group::long_wait::PATIENT_JOIN;
use crate::job::Job;
use crate::sync;

/// Pause between two reads of the owner nodes. Most rebalances end before the first one.
const READ_PAUSE: Duration = Duration::from_secs(1);

/// The partitions of one assignment of the group that may not have reached their threads.
pub(super) struct UnsettledPartitions {
    assigned: BTreeMap<TopicPartition, ConsumerThreadId>,
    unsettled: Vec<TopicPartition>,
    next_read: Instant,
    /// The time by which each long wait has ended. A conflict that lasts longer has another cause, and must fail the job.
    end: Instant,
}

impl UnsettledPartitions {
    /// Begins with all partitions of this assignment and of the `previous` one.
    ///
    /// A partition that has no thread in the new one, as after its topic is finished, is settled once its node is gone.
    pub(super) fn new(
        assigned: BTreeMap<TopicPartition, ConsumerThreadId>,
        previous: Option<Self>,
        now: Instant,
    ) -> Self {
        let mut unsettled = BTreeSet::from_iter(assigned.keys().cloned());
        if let Some(previous) = previous {
            unsettled.extend(previous.assigned.into_keys().chain(previous.unsettled));
        }
        Self {
            unsettled: Vec::from_iter(unsettled),
            assigned,
            next_read: now + READ_PAUSE,
            end: now + PATIENT_JOIN,
        }
    }

    pub(super) fn is_of(&self, assigned: &BTreeMap<TopicPartition, ConsumerThreadId>) -> bool {
        self.assigned == *assigned
    }

    /// Reads the owner nodes if that is due, and holds the timer of the `job` while any partition is unsettled.
    pub(super) fn check(&mut self, group: &GroupRegistry, job: &Job) {
        let now = sync::now();
        let is_due = !self.unsettled.is_empty() && (self.next_read..self.end).contains(&now);
        if !is_due || !job.may_wait_for_others() {
            return;
        }
        self.next_read = now + READ_PAUSE;
        let Ok(threads) = group.owners.threads_of(&self.unsettled) else {
            return;
        };
        for (partition, owner) in mem::take(&mut self.unsettled).into_iter().zip(threads) {
            let assigned = self.assigned.get(&partition).map(ConsumerThreadId::as_str);
            if owner.as_deref() != assigned {
                self.unsettled.push(partition);
            }
        }
        if !self.unsettled.is_empty() {
            job.hold_timer_until(self.next_read);
        }
    }
}

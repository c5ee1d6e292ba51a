//! Decides whether a transaction at which a job ends is hanging.
//!
//! A hanging transaction stops each later job at the same offset, so these jobs must not succeed. But a transaction
//! only *seems* to hang by its timestamp, and a healthy producer can write old event times. So the job reads its
//! messages as usual, and its watcher polls the stable end of that log. The job fails only if the same transaction is
//! still open after `stop.wait.ms`.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::net::OffsetMap;

/// The transactions that seem to hang, and that were open at the last poll.
#[derive(Debug, Default)]
pub(crate) struct SuspectTransactions(BTreeMap<TopicPartition, SuspectTransaction>);

#[derive(Debug)]
struct SuspectTransaction {
    offset: i64,
    /// From this time on, it counts as hanging.
    deadline: Instant,
}

impl SuspectTransactions {
    /// Adds the transactions that begin at `offsets`.
    pub(crate) fn add(&mut self, offsets: OffsetMap, deadline: Instant) {
        for (partition, offset) in offsets {
            self.0
                .insert(partition, SuspectTransaction { offset, deadline });
        }
    }

    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        self.0.keys().cloned().collect()
    }

    /// Forgets each transaction that the `stable` end of its log has passed. A later transaction may be open by then.
    pub(crate) fn on_stable_ends(&mut self, stable: &OffsetMap) {
        self.0
            .retain(|partition, it| stable.get(partition).is_none_or(|end| *end <= it.offset));
    }

    /// Returns until when a stream waits for the transactions of the topics that it `reads`. `None` if there are none.
    pub(crate) fn deadline(&self, reads: impl Fn(&str) -> bool) -> Option<Instant> {
        let own = self.0.iter().filter(|(name, _)| reads(name.topic()));
        own.map(|(_, it)| it.deadline).max()
    }

    /// Removes the hanging transactions of the topics that a stream `reads`, and returns their offsets.
    pub(crate) fn take_hanging(&mut self, reads: impl Fn(&str) -> bool, now: Instant) -> OffsetMap {
        let mut hanging = OffsetMap::new();
        self.0.retain(|partition, suspect| {
            let hangs = reads(partition.topic()) && now >= suspect.deadline;
            if hangs {
                hanging.insert(partition.clone(), suspect.offset);
            }
            !hangs
        });
        hanging
    }
}

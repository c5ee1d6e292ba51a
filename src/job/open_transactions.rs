//! Reports the open transactions at which a job ends.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::events::{Event, EventSender};

/// The offsets that unreported transactions hide.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions(BTreeMap<TopicPartition, Range<i64>>);

impl OpenTransactions {
    pub(super) fn add(&mut self, partition: TopicPartition, hidden: Range<i64>) {
        self.0.insert(partition, hidden);
    }

    pub(super) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(super) fn partitions(&self) -> Vec<TopicPartition> {
        self.0.keys().cloned().collect()
    }

    /// Removes and returns the transactions that the `stored` offset has reached.
    pub(super) fn take_reached(&mut self, stored: impl Fn(&TopicPartition) -> Option<i64>) -> Self {
        let all = mem::take(&mut self.0).into_iter();
        let (reached, others) = all.partition(|(partition, hidden)| {
            stored(partition).is_some_and(|it| hidden.contains(&it))
        });
        self.0 = others;
        Self(reached)
    }

    pub(super) fn report(self, events: &EventSender, may_hang: impl Fn(&TopicPartition) -> bool) {
        for (topic_partition, hidden) in self.0 {
            let has_evidence = may_hang(&topic_partition);
            let event = Event::OpenTransaction {
                topic_partition,
                offset: hidden.start,
                high_watermark: hidden.end,
            };
            events.send_with_evidence(event, has_evidence);
        }
    }
}

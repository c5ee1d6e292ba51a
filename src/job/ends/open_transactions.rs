//! Reports the open transactions at which a job ends.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::events::{Event, EventSender};
use crate::net::OffsetMap;
use crate::sync::unix_millis;

/// The default of the brokers' `transaction.max.timeout.ms`.
const LONGEST_TRANSACTION_MS: u64 = 15 * 60 * 1000;

/// The first open transaction of each partition.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions(BTreeMap<TopicPartition, OpenTransaction>);

#[derive(Debug)]
struct OpenTransaction {
    /// From its first message to the end of the log.
    hidden: Range<i64>,
    /// The offset of the group before the first fetch of this worker.
    stored: Option<i64>,
    /// The timestamp of its first message. `None` if that is missing or was not read.
    timestamp: Option<i64>,
}

impl OpenTransactions {
    pub(super) fn add(&mut self, partition: TopicPartition, hidden: Range<i64>) {
        let transaction = OpenTransaction {
            hidden,
            stored: None,
            timestamp: None,
        };
        self.0.insert(partition, transaction);
    }

    pub(super) fn partitions(&self) -> Vec<TopicPartition> {
        self.0.keys().cloned().collect()
    }

    /// Returns the offsets of the transactions that seem to hang. `stored` returns where the previous run has ended.
    pub(super) fn find_suspects(
        &mut self,
        stored: impl Fn(&TopicPartition) -> Option<i64>,
        read_timestamps: impl FnOnce(&OffsetMap) -> BTreeMap<TopicPartition, i64>,
    ) -> OffsetMap {
        for (partition, transaction) in &mut self.0 {
            transaction.stored = stored(partition);
        }
        let timestamps = read_timestamps(&self.offsets_where(|it| !it.is_ahead_of_group()));
        for (partition, transaction) in &mut self.0 {
            transaction.timestamp = timestamps.get(partition).copied();
        }
        self.offsets_where(|it| it.may_hang(unix_millis()))
    }

    fn offsets_where(&self, is_wanted: impl Fn(&OpenTransaction) -> bool) -> OffsetMap {
        let wanted = self.0.iter().filter(|(_, it)| is_wanted(it));
        wanted
            .map(|(partition, it)| (partition.clone(), it.hidden.start))
            .collect()
    }

    /// Sends an event for each transaction.
    pub(super) fn report(self, events: &EventSender) {
        for (topic_partition, transaction) in self.0 {
            events.send(Event::OpenTransaction {
                topic_partition,
                offset: transaction.hidden.start,
                high_watermark: transaction.hidden.end,
            });
        }
    }
}

impl OpenTransaction {
    fn may_hang(&self, now: i64) -> bool {
        // A busy producer of old timestamps is in another transaction in each run.
        if self.is_ahead_of_group() {
            return false;
        }
        match self.timestamp {
            // A timestamp in the future would otherwise hide the transaction until then.
            Some(timestamp) => timestamp.abs_diff(now) > LONGEST_TRANSACTION_MS,
            None => self.stored.is_some_and(|it| self.hidden.contains(&it)),
        }
    }

    fn is_ahead_of_group(&self) -> bool {
        self.stored.is_some_and(|it| it < self.hidden.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_700_000_000_000;

    #[test]
    fn the_timestamp_and_the_stored_offset_show_a_hang() {
        // The group has no offset, or one before, at, and within the transaction.
        let offsets = [None, Some(9), Some(10), Some(19)];
        for (timestamp, expected) in [
            (Some(NOW), [false; 4]),
            (Some(NOW - 900_000), [false; 4]),
            (Some(NOW + 900_000), [false; 4]),
            (Some(NOW - 900_001), [true, false, true, true]),
            (Some(NOW + 900_001), [true, false, true, true]),
            (Some(i64::MIN), [true, false, true, true]),
            (None, [false, false, true, true]),
        ] {
            let transactions = offsets.map(|stored| OpenTransaction {
                hidden: 10..20,
                stored,
                timestamp,
            });
            let found = transactions.map(|it| it.may_hang(NOW));
            assert_eq!(found, expected, "{timestamp:?}");
        }
    }
}

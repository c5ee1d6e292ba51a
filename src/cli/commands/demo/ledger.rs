//! Records which messages were written and read.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;

use crate::cli::commands::demo::report::{LeaderChange, Rebalance, Report};

/// A record of all messages, shared by the writer and the members.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    records: Mutex<Records>,
}

#[derive(Debug, Default)]
struct Records {
    /// Indexed by message number.
    messages: Vec<MessageRecord>,
    /// Number of messages that were both acknowledged and read.
    complete: u64,
    /// The report without the lost messages.
    report: Report,
}

#[derive(Clone, Debug, Default)]
struct MessageRecord {
    /// A broker acknowledged the message.
    is_written: bool,
    /// Partition and offset of the first read. Another offset belongs to a second copy.
    read_at: Option<(i32, i64)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MessageCounts {
    pub(super) written: u64,
    pub(super) read: u64,
    /// Written but not read yet.
    pub(super) unread: u64,
    pub(super) repeated: u64,
}

impl Ledger {
    pub(crate) fn allocate(&self, count: usize) -> Vec<usize> {
        let mut records = self.records.lock();
        let first = records.messages.len();
        let end = first.saturating_add(count);
        records.messages.resize(end, MessageRecord::default());
        (first..end).collect()
    }

    pub(crate) fn written(&self, numbers: &[usize]) {
        let records = &mut *self.records.lock();
        for number in numbers {
            if let Some(message) = records.messages.get_mut(*number)
                && !std::mem::replace(&mut message.is_written, true)
            {
                records.report.written += 1;
                records.complete += u64::from(message.read_at.is_some());
            }
        }
    }

    pub(super) fn member_failed(&self, reason: String) {
        self.records.lock().report.failure = Some(reason);
    }

    /// Records a message that a member read. `number` is `None` if the value is not a number.
    pub(crate) fn read(&self, number: Option<usize>, partition: i32, offset: i64) {
        let records = &mut *self.records.lock();
        let report = &mut records.report;
        let Some(message) = number.and_then(|number| records.messages.get_mut(number)) else {
            report.strange += 1;
            return;
        };
        match message.read_at {
            None => {
                message.read_at = Some((partition, offset));
                report.read += 1;
                records.complete += u64::from(message.is_written);
            }
            Some(first) if first == (partition, offset) => report.repeated += 1,
            Some(_) => report.rewritten += 1,
        }
        for change in &mut report.leader_changes {
            change.message_read(partition, offset);
        }
    }

    pub(super) fn rebalanced(&self, rebalance: Rebalance) {
        self.records.lock().report.rebalances.push(rebalance);
    }

    /// Starts to measure a leader change.
    ///
    /// It ends when a message at or after the offset in `ends` was read from each partition.
    pub(super) fn leaders_change(&self, cause: String, began: Instant, ends: BTreeMap<i32, i64>) {
        if !ends.is_empty() {
            let change = LeaderChange::new(cause, began, ends);
            self.records.lock().report.leader_changes.push(change);
        }
    }

    pub(super) fn counts(&self) -> MessageCounts {
        let records = self.records.lock();
        let written = records.report.written;
        MessageCounts {
            written,
            read: records.report.read,
            unread: written.saturating_sub(records.complete),
            repeated: records.report.repeated,
        }
    }

    pub(crate) fn report(&self) -> Report {
        let records = self.records.lock();
        let lost = |message: &MessageRecord| message.is_written && message.read_at.is_none();
        let numbered = (0..).zip(&records.messages);
        Report {
            lost: numbered
                .filter_map(|(number, message)| lost(message).then_some(number))
                .collect(),
            ..records.report.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledged_messages_that_nothing_read_are_lost() {
        let ledger = Ledger::default();
        assert_eq!(ledger.allocate(4), [0, 1, 2, 3]);
        ledger.written(&[0, 1, 2]);
        ledger.read(Some(0), 0, 0);
        let report = ledger.report();
        assert_eq!((report.written, report.read), (3, 1));
        assert_eq!(report.lost, [1, 2]);
        assert_eq!(ledger.counts().unread, 2);
        ledger.read(Some(1), 1, 0);
        ledger.read(Some(2), 1, 1);
        assert!(ledger.report().lost.is_empty());
        assert_eq!(ledger.counts().unread, 0);
    }

    #[test]
    fn a_message_read_before_its_acknowledgement_counts_once() {
        let ledger = Ledger::default();
        ledger.allocate(2);
        ledger.read(Some(0), 0, 0);
        let counts = ledger.counts();
        assert_eq!((counts.written, counts.read, counts.unread), (0, 1, 0));
        ledger.written(&[0, 0]);
        let counts = ledger.counts();
        assert_eq!((counts.written, counts.unread), (1, 0));
    }

    #[test]
    fn a_second_offset_of_a_message_counts_as_rewritten() {
        let ledger = Ledger::default();
        ledger.allocate(1);
        ledger.written(&[0]);
        ledger.read(Some(0), 3, 7);
        ledger.read(Some(0), 3, 7);
        ledger.read(Some(0), 3, 9);
        ledger.read(None, 0, 0);
        ledger.read(Some(1), 0, 1);
        let report = ledger.report();
        assert_eq!((report.repeated, report.rewritten), (1, 1));
        assert_eq!((report.read, report.strange), (1, 2));
    }

    #[test]
    fn a_leader_change_ends_after_a_new_message_of_each_partition() {
        let ledger = Ledger::default();
        ledger.allocate(9);
        let began = Instant::now();
        ledger.leaders_change(String::from("no leaders"), began, BTreeMap::new());
        let ends = BTreeMap::from([(0, 5), (2, 0)]);
        ledger.leaders_change(String::from("broker 1 killed"), began, ends);
        let took = |ledger: &Ledger| {
            let changes = ledger.report().leader_changes;
            assert_eq!((changes.len(), changes[0].partitions), (1, 2));
            changes[0].took
        };
        ledger.read(Some(0), 0, 4);
        ledger.read(Some(1), 2, 0);
        ledger.read(Some(2), 1, 10);
        assert_eq!(took(&ledger), None);
        ledger.read(Some(3), 0, 6);
        let first = took(&ledger);
        assert!(first.is_some());
        ledger.read(Some(4), 0, 7);
        assert_eq!(took(&ledger), first);
    }
}

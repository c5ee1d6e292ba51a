//! Records what the copies have printed and committed, and applies the rules. It has no clock and no I/O.

use std::collections::BTreeSet;
use std::ops::Range;

use kafka_zk_consumer::configuration::OffsetsStorage;

use crate::cli::commands::demo::Ledger;
use crate::cli::commands::drill::drill_message::{DrillMessage, PARTITIONS, TOPIC};

/// Number of last offsets that show which copies read a partition.
const RECENT: usize = 10;

/// A rule that only some drills have. All drills forbid the loss of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DrillRule {
    /// No message is printed twice.
    Once,
    /// The messages of a partition are printed in order.
    InOrder,
    /// Copy 2 does not repeat the first message of a partition.
    Resumes,
    /// No commit is lower than the one before it.
    CommitsAdvance,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SeenCommit {
    pub(super) storage: OffsetsStorage,
    pub(super) partition: usize,
    pub(super) offset: usize,
}

/// The events of one drill. Copies are numbered 1 and 2.
#[derive(Debug, Default)]
pub(super) struct DrillHistory {
    rules: &'static [DrillRule],
    ledger: Ledger,
    partitions: [PartitionHistory; PARTITIONS],
    /// The copy that got a signal, and the words for that, such as "was killed".
    fault: Option<(usize, &'static str)>,
    commits: u64,
    /// The explanation of the first broken rule.
    violation: Option<String>,
}

#[derive(Debug, Default)]
struct PartitionHistory {
    /// For each written offset, the copies that have printed it.
    printers: Vec<BTreeSet<usize>>,
    /// The offset after the highest printed one.
    end: usize,
    /// The last commit in ZooKeeper, and the last one in Kafka.
    stored: [Option<usize>; 2],
    /// All commits within the log.
    commits: BTreeSet<usize>,
}

impl PartitionHistory {
    /// Returns the lowest copy that has printed `offset`.
    fn printer(&self, offset: usize) -> Option<usize> {
        self.printers.get(offset)?.first().copied()
    }

    fn committed(&self) -> Option<usize> {
        self.stored.into_iter().max().flatten()
    }

    /// Returns the copies that have printed the last messages.
    fn readers(&self) -> BTreeSet<usize> {
        let recent = self.printers.iter().take(self.end).rev().take(RECENT);
        recent.flatten().copied().collect()
    }
}

impl DrillHistory {
    pub(super) fn new(rules: &'static [DrillRule]) -> Self {
        Self {
            rules,
            ..Self::default()
        }
    }

    /// Adds `count` messages to each partition, and returns their offsets.
    pub(super) fn append(&mut self, count: usize) -> Range<usize> {
        let offsets = self.written()..self.written() + count;
        self.ledger
            .written(&self.ledger.allocate(count * PARTITIONS));
        for partition in &mut self.partitions {
            partition.printers.resize(offsets.end, BTreeSet::new());
        }
        offsets
    }

    /// Records a printed value. Ignores one that was never written.
    pub(super) fn on_print(&mut self, copy: usize, id: DrillMessage) {
        let DrillMessage { partition, offset } = id;
        let Some(log) = self.partitions.get_mut(partition) else {
            return;
        };
        let Some(printers) = log.printers.get_mut(offset) else {
            return;
        };
        let is_repeat = !printers.is_empty();
        let is_new_reader = printers.insert(copy);
        let (last, committed) = (log.end.saturating_sub(1), log.committed());
        log.end = log.end.max(offset + 1);
        // The number implies partition and offset, so the ledger need not compare them.
        self.ledger.read(Some(id.number()), 0, 0);
        if is_repeat && is_new_reader && offset == 0 {
            let committed = committed.map_or(String::from("nothing"), |it| it.to_string());
            let first = self.describe_progress(1, last, Some(committed));
            let explanation = format!("{first}; copy {copy} read from the beginning");
            self.record_violation(DrillRule::Resumes, partition, &explanation);
        }
        if is_repeat {
            let explanation =
                format!("copy {copy} printed {offset} twice, the second time after {last}");
            self.record_violation(DrillRule::Once, partition, &explanation);
        } else if offset < last {
            let explanation = format!("copy {copy} printed {offset} after {last}, out of order");
            self.record_violation(DrillRule::InOrder, partition, &explanation);
        }
    }

    pub(super) fn on_commit(&mut self, commit: SeenCommit) {
        let (partition, offset) = (commit.partition, commit.offset);
        let Some(log) = self.partitions.get_mut(partition) else {
            return;
        };
        self.commits += 1;
        if offset <= log.printers.len() {
            log.commits.insert(offset);
        }
        // With `dual.commit.enabled`, the two storages get each commit at different times.
        let stored = match (&mut log.stored, commit.storage) {
            ([stored, _], OffsetsStorage::ZooKeeper) | ([_, stored], _) => stored,
        };
        if let Some(before) = stored.replace(offset).filter(|before| *before > offset) {
            let cause = self.fault.map(|(copy, it)| format!("copy {copy} {it}; "));
            let cause = cause.unwrap_or_default();
            let explanation = format!("{cause}the commit went back from {before} to {offset}");
            self.record_violation(DrillRule::CommitsAdvance, partition, &explanation);
        }
    }

    pub(super) fn on_fault(&mut self, copy: usize, words: &'static str) {
        self.fault = Some((copy, words));
    }

    /// Returns the length of each partition.
    pub(super) fn written(&self) -> usize {
        let [first, ..] = &self.partitions;
        first.printers.len()
    }

    /// Counts the messages before offset `end`, once for each of the `copies` that has printed them.
    pub(super) fn printed(&self, copies: &[usize], end: usize) -> usize {
        let logs = self.partitions.iter();
        let printers = logs.flat_map(|log| log.printers.iter().take(end)).flatten();
        printers.filter(|copy| copies.contains(copy)).count()
    }

    /// Returns whether all partitions have a commit of `offset` or more.
    pub(super) fn has_committed(&self, offset: usize) -> bool {
        let mut logs = self.partitions.iter();
        logs.all(|log| log.committed() >= Some(offset))
    }

    /// Counts the commits, once for each of their partitions.
    pub(super) fn commits(&self) -> u64 {
        self.commits
    }

    pub(super) fn highest_commit(&self) -> Option<usize> {
        let logs = self.partitions.iter();
        logs.filter_map(PartitionHistory::committed).max()
    }

    pub(super) fn violation(&self) -> Option<&str> {
        self.violation.as_deref()
    }

    /// Describes the first of `partitions` whose output has not reached offset `end`.
    pub(super) fn stall(&self, partitions: &[usize], end: usize) -> Option<String> {
        partitions.iter().find_map(|partition| {
            let log = self.partitions.get(*partition).filter(|it| it.end < end)?;
            let next = log.end;
            Some(format!("{TOPIC}/{partition}: stalled at offset {next}"))
        })
    }

    /// Describes the first range of lost messages before offset `end`.
    pub(super) fn loss(&self, end: usize) -> Option<String> {
        let lost = self.ledger.report().lost.into_iter();
        let lost = lost.map(DrillMessage::of_number);
        let lost = Vec::from_iter(lost.filter(|id| id.offset < end));
        let DrillMessage { partition, offset } = *lost.first()?;
        let log = self.partitions.get(partition)?;
        let next = (offset..log.end).find_map(|at| Some((at, log.printer(at)?)));
        let Some((next, reader)) = next else {
            return self.stall(&[partition], end);
        };
        let last = offset.checked_sub(1);
        let explanation = match last.and_then(|last| Some((last, log.printer(last)?))) {
            None => format!("copy {reader} began at {next}"),
            Some((last, copy)) if copy == reader => {
                format!("copy {copy} printed up to {last}, and then {next}")
            }
            Some((last, copy)) => {
                let committed = log.commits.get(&next).map(ToString::to_string);
                let first = self.describe_progress(copy, last, committed);
                format!("{first}; copy {reader} began at {next}")
            }
        };
        let count = next - offset;
        let others = match lost.len().saturating_sub(count) {
            0 => String::new(),
            others => format!(", and {others} elsewhere"),
        };
        Some(format!(
            "{TOPIC}/{partition}: {explanation}; {count} lost{others}"
        ))
    }

    /// Describes why the last messages do not show that the copies share the partitions.
    pub(super) fn unshared(&self) -> Option<String> {
        let readers = self.partitions.each_ref().map(PartitionHistory::readers);
        if let Some(partition) = readers.iter().position(|it| it.len() > 1) {
            return Some(format!(
                "{TOPIC}/{partition}: copies 1 and 2 both print its messages"
            ));
        }
        let mut copies = [1, 2].into_iter();
        let idle = copies.find(|copy| !readers.iter().any(|it| it.contains(copy)))?;
        Some(format!("copy {idle} has no partition"))
    }

    pub(super) fn summary(&self) -> String {
        let (report, commits) = (self.ledger.report(), self.commits);
        let (read, repeated) = (report.read, report.repeated);
        format!("{read} messages, {repeated} repeated, {commits} commits")
    }

    /// Describes how far a copy came in a partition.
    fn describe_progress(&self, copy: usize, last: usize, committed: Option<String>) -> String {
        let mut text = format!("copy {copy} printed up to {last}");
        text.extend(committed.map(|offset| format!(", committed {offset}")));
        let fault = self.fault.filter(|(victim, _)| *victim == copy);
        text.extend(fault.map(|(_, words)| format!(", and {words}")));
        text
    }

    fn record_violation(&mut self, rule: DrillRule, partition: usize, explanation: &str) {
        if self.rules.contains(&rule) && self.violation.is_none() {
            self.violation = Some(format!("{TOPIC}/{partition}: {explanation}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use DrillRule::*;
    use OffsetsStorage::{Kafka, ZooKeeper};

    const ALL: Range<usize> = 0..PARTITIONS;

    fn history(rules: &'static [DrillRule]) -> DrillHistory {
        let mut history = DrillHistory::new(rules);
        assert_eq!(history.append(500), 0..500);
        history
    }

    fn print(
        history: &mut DrillHistory,
        copy: usize,
        partitions: Range<usize>,
        offsets: Range<usize>,
    ) {
        for partition in partitions {
            for offset in offsets.clone() {
                history.on_print(copy, DrillMessage { partition, offset });
            }
        }
    }

    fn commit(history: &mut DrillHistory, storage: OffsetsStorage, offset: usize) {
        history.on_commit(SeenCommit {
            storage,
            partition: 2,
            offset,
        });
    }

    #[test]
    fn a_loss_between_two_copies_names_the_commit() {
        let mut history = history(&[Resumes]);
        print(&mut history, 1, ALL, 0..412);
        commit(&mut history, ZooKeeper, 450);
        history.on_fault(1, "was killed");
        print(&mut history, 2, 0..2, 400..500);
        print(&mut history, 2, 2..3, 450..500);
        print(&mut history, 2, 3..6, 412..500);
        commit(&mut history, ZooKeeper, 500);
        let story = "orders/2: copy 1 printed up to 411, committed 450, and was killed; copy 2 began at 450; 38 lost";
        assert_eq!(history.loss(500).unwrap(), story);
        assert_eq!((history.loss(412), history.violation()), (None, None));
        assert_eq!(history.summary(), "2962 messages, 24 repeated, 2 commits");
    }

    #[test]
    fn other_losses_name_their_ends_until_they_are_filled() {
        let mut history = history(&[]);
        assert_eq!(history.loss(1).unwrap(), "orders/0: stalled at offset 0");
        print(&mut history, 1, ALL, 3..5);
        let story = "orders/0: copy 1 began at 3; 3 lost, and 15 elsewhere";
        assert_eq!(history.loss(5).unwrap(), story);
        print(&mut history, 1, ALL, 0..3);
        assert_eq!(history.loss(5), None);
        print(&mut history, 1, ALL, 6..7);
        let story = "orders/0: copy 1 printed up to 4, and then 6; 1 lost, and 5 elsewhere";
        assert_eq!(history.loss(7).unwrap(), story);
    }

    #[test]
    fn only_the_rules_of_the_drill_apply() {
        let order = "orders/1: copy 1 printed 5 after 6, out of order";
        let twice = "orders/1: copy 1 printed 0 twice, the second time after 6";
        let restart =
            "orders/1: copy 1 printed up to 6, committed nothing; copy 2 read from the beginning";
        let cases: [(&[DrillRule], _); 4] = [
            (&[], None),
            (&[Once, InOrder], Some(order)),
            (&[Once], Some(twice)),
            (&[Resumes], Some(restart)),
        ];
        for (rules, story) in cases {
            let mut history = history(rules);
            for (copy, offsets) in [(1, 0..5), (1, 6..7), (1, 5..6), (1, 0..1), (2, 0..1)] {
                print(&mut history, copy, 1..2, offsets);
            }
            assert_eq!(history.violation(), story);
        }
    }

    #[test]
    fn a_commit_goes_back_only_within_its_storage() {
        let mut history = history(&[CommitsAdvance]);
        history.on_fault(1, "was stopped");
        for (storage, offset) in [(Kafka, 90), (ZooKeeper, 80), (Kafka, 90), (ZooKeeper, 90)] {
            commit(&mut history, storage, offset);
        }
        assert_eq!(history.violation(), None);
        commit(&mut history, Kafka, 20);
        commit(&mut history, Kafka, 95);
        let story = "orders/2: copy 1 was stopped; the commit went back from 90 to 20";
        assert_eq!(history.violation(), Some(story));
    }

    #[test]
    fn copies_share_once_each_partition_has_one_reader() {
        let mut history = history(&[]);
        print(&mut history, 1, ALL, 0..20);
        assert_eq!(history.unshared().unwrap(), "copy 2 has no partition");
        print(&mut history, 2, 3..6, 15..29);
        let story = "orders/3: copies 1 and 2 both print its messages";
        assert_eq!(history.unshared().unwrap(), story);
        print(&mut history, 2, 3..6, 29..30);
        assert_eq!(history.unshared(), None);
    }

    #[test]
    fn repeats_and_unwritten_values_are_no_progress() {
        let mut history = history(&[]);
        for offsets in [0..2, 0..2, 500..502] {
            print(&mut history, 1, 0..1, offsets);
        }
        assert_eq!(history.printed(&[1, 2], usize::MAX), 2);
        assert_eq!(history.stall(&[0], 2), None);
        let story = "orders/0: stalled at offset 2";
        assert_eq!(history.stall(&[0], 3).unwrap(), story);
    }
}

//! The rule for partitions that start at the end of their logs.

use std::collections::BTreeMap;

use crate::events::Event;
use crate::tests::group_checker::rules::{Ledger, number};

/// The starts that one process has chosen, and has not reported as given up.
#[derive(Default)]
pub(super) struct StartLedger(BTreeMap<usize, i64>);

impl StartLedger {
    /// Checks that the `events` since the last assignment report each partition that is not `kept`.
    pub(super) fn on_assignment(
        &mut self,
        kept: &[usize],
        events: Vec<Event>,
        ledger: &mut Ledger,
    ) {
        for event in events {
            let Event::StartNotStored { offsets } = event else {
                continue;
            };
            for (topic_partition, offset) in offsets {
                if self
                    .0
                    .remove(&number(&topic_partition))
                    .is_some_and(|it| it != offset)
                {
                    ledger.fail(format!(
                        "{topic_partition} is reported with the wrong start {offset}"
                    ));
                }
            }
        }
        self.0.retain(|partition, _| ledger.stored[*partition] == 0);
        if let Some(lost) = self.0.keys().find(|it| !kept.contains(it)) {
            ledger.fail(format!("partition {lost} is given up in silence"));
        }
    }

    pub(super) fn has(&self, partition: usize) -> bool {
        self.0.contains_key(&partition)
    }

    /// Checks the `start` of a partition without a stored offset. Only the first one may skip messages.
    ///
    /// `position` is where the process must continue a kept partition, unless it returns to its first start.
    pub(super) fn on_start(
        &mut self,
        partition: usize,
        start: i64,
        position: Option<i64>,
        ledger: &mut Ledger,
    ) {
        let expected = self.0.get(&partition).map(|it| position.unwrap_or(*it));
        self.0.entry(partition).or_insert(start);
        if let Some(expected) = expected.filter(|it| *it != start) {
            ledger.fail(format!(
                "partition {partition} starts at {start} instead of {expected}"
            ));
        }
        ledger.processed[partition] = ledger.processed[partition].max(start);
    }
}

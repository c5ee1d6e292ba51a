//! All deliveries of a test, and checks for gaps and repeats.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::runtime::now;
use crate::support::{LIMIT, wait_until};

/// A message delivered to a member.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    pub(crate) member: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) number: i64,
    pub(crate) at: Instant,
}

/// Deliveries to all members of a test, in order.
#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Vec<Delivery>>>);

impl Journal {
    pub(crate) fn note(&self, delivery: Delivery) {
        self.0.lock().unwrap().push(delivery);
    }

    pub(crate) fn deliveries(&self) -> Vec<Delivery> {
        self.0.lock().unwrap().clone()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }

    /// Counts the deliveries of a partition after `since`.
    pub(crate) fn count_since(&self, partition: i32, since: Instant) -> usize {
        let deliveries = self.0.lock().unwrap();
        deliveries
            .iter()
            .filter(|delivery| delivery.partition == partition && delivery.at > since)
            .count()
    }

    /// Waits until every partition delivers new messages.
    #[track_caller]
    pub(crate) fn wait_for_flow(&self, partitions: i32) {
        let since = now();
        wait_until(LIMIT, "messages of every partition", || {
            (0..partitions).all(|partition| self.count_since(partition, since) >= 5)
        });
    }

    /// Waits until the last number of each partition was delivered.
    #[track_caller]
    pub(crate) fn wait_for_all(&self, written: &[i64]) {
        wait_until(LIMIT, "all numbers", || {
            let mut seen: BTreeMap<i32, i64> = BTreeMap::new();
            for delivery in self.0.lock().unwrap().iter() {
                let next = seen.entry(delivery.partition).or_default();
                *next = (*next).max(delivery.number + 1);
            }
            let next = |partition| seen.get(&partition).copied().unwrap_or_default();
            (0..).zip(written).all(|(p, written)| next(p) >= *written)
        });
    }

    /// Checks that every message was delivered and none was skipped. Allows repeats.
    #[track_caller]
    pub(crate) fn assert_without_gap(&self, written: &[i64]) {
        let mut logs: BTreeMap<i32, Vec<i64>> = BTreeMap::new();
        for delivery in self.deliveries() {
            let log = logs.entry(delivery.partition).or_default();
            let offset = usize::try_from(delivery.offset).unwrap();
            assert!(offset <= log.len(), "a gap before {delivery:?}");
            if offset == log.len() {
                log.push(delivery.number);
            } else {
                assert_eq!(log[offset], delivery.number, "{delivery:?}");
            }
        }
        for (partition, written) in (0..).zip(written) {
            let mut numbers = logs.remove(&partition).unwrap_or_default();
            // Retries of the producer repeat a number.
            numbers.dedup();
            let expected: Vec<i64> = (0..*written).collect();
            assert_eq!(numbers, expected, "partition {partition}");
        }
    }

    /// Checks that only the member with this consumer id delivered each partition.
    #[track_caller]
    pub(crate) fn assert_delivered_by(&self, ids: &[&str]) {
        for delivery in self.deliveries() {
            let id = ids[usize::try_from(delivery.partition).unwrap()];
            assert_eq!(delivery.member, id, "{delivery:?}");
        }
    }

    /// Checks that no message was delivered twice.
    #[track_caller]
    pub(crate) fn assert_without_repeats(&self) {
        let mut next: BTreeMap<i32, i64> = BTreeMap::new();
        for delivery in self.deliveries() {
            let next = next.entry(delivery.partition).or_default();
            assert_eq!(delivery.offset, *next, "a repeat: {delivery:?}");
            *next += 1;
        }
    }
}

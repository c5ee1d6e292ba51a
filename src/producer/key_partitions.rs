//! Decides among which partitions the hash of a key selects.
//!
//! Suppose a topic has six partitions, and the brokers suddenly list only two. That has two causes:
//!
//! - The topic was created again. The keys must follow, or those of the four removed partitions would fail forever.
//! - The cluster is starting, and omits the partitions of absent brokers. The keys must stay, or most of them would
//!   reach another partition, and lose their order.
//!
//! The topic's id shows the cause, from Kafka 2.8 on. Without it, we *doubt* the shorter list for some seconds.
//!
//! A producer with ZooKeeper needs neither, because the topic's node has all partitions at any time.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::protocol::TopicMetadata;
use crate::topics::{Incarnation, TopicStamp, first_omitted};

/// How long a topic without an id keeps its last partitions, if all their brokers are down.
pub(crate) const LONGEST_DOUBT: Duration = Duration::from_secs(10);

/// The partitions that a producer believes its topic to have.
#[derive(Debug, Default)]
pub(super) struct KeyPartitions {
    /// The brokers of each partition, from the last list that had it.
    replicas: BTreeMap<i32, Vec<i32>>,
    /// The id of the topic in the last list that we have believed.
    stamp: TopicStamp,
    /// Whether a key has ever selected a partition. Until then, we believe each list.
    is_used: bool,
    /// Whether these are the partitions that ZooKeeper has, so that a skipped number is no omitted partition.
    is_assigned: bool,
    doubt_end: Option<Instant>,
}

impl KeyPartitions {
    /// Returns the partitions in order.
    pub(super) fn numbers(&self) -> impl ExactSizeIterator<Item = i32> {
        self.replicas.keys().copied()
    }

    /// Returns the first partition that must exist, and that no list has had.
    pub(super) fn first_omitted(&self) -> Option<i32> {
        if self.is_assigned {
            return None;
        }
        first_omitted(self.numbers())
    }

    pub(super) fn set_used(&mut self) {
        self.is_used = true;
    }

    /// Returns from when on we believe a shorter list without an id. `None` if no list is in doubt.
    pub(super) fn doubt_end(&self) -> Option<Instant> {
        self.doubt_end
    }

    /// Applies a response, which also lists the `live_brokers`.
    pub(super) fn on_list(
        &mut self,
        topic: &TopicMetadata,
        stamp: TopicStamp,
        live_brokers: &[i32],
        now: Instant,
    ) {
        if topic.error.is_none()
            && let Some(last) = topic.partitions.iter().map(|it| it.partition).max()
        {
            match self.judge(last, stamp, live_brokers, now) {
                ListVerdict::Believed => {
                    self.replicas.retain(|partition, _| *partition <= last);
                    self.stamp = stamp;
                    self.doubt_end = None;
                }
                ListVerdict::Partial => self.doubt_end = None,
                ListVerdict::Doubted { until } => self.doubt_end = Some(until),
            }
        }
        for listed in &topic.partitions {
            let known = self
                .replicas
                .insert(listed.partition, listed.replicas.clone());
            self.is_assigned &= known.is_some();
        }
    }

    /// Applies the `replicas` of all partitions from ZooKeeper, which overrule the lists of the brokers.
    pub(super) fn on_assignment(&mut self, replicas: BTreeMap<i32, Vec<i32>>, stamp: TopicStamp) {
        self.replicas = replicas;
        if stamp.is_known() {
            self.stamp = stamp;
        }
        (self.is_assigned, self.doubt_end) = (true, None);
    }

    /// Judges a list that ends with the partition `last`.
    fn judge(&self, last: i32, stamp: TopicStamp, live: &[i32], now: Instant) -> ListVerdict {
        let omitted = || self.replicas.iter().filter(|(it, _)| **it > last);
        let believes_all = !self.is_used && !self.is_assigned;
        if believes_all || omitted().next().is_none() {
            return ListVerdict::Believed;
        }
        match stamp.compare(self.stamp) {
            Incarnation::Same => return ListVerdict::Partial,
            Incarnation::Later | Incarnation::Earlier => return ListVerdict::Believed,
            Incarnation::Unknown => {}
        }
        // A starting cluster would list a partition that has a replica on a live broker.
        let mut brokers = omitted().flat_map(|(_, replicas)| replicas);
        if brokers.any(|it| live.contains(it)) {
            return ListVerdict::Believed;
        }
        // If the producer was idle long after an earlier doubt, this list can come from another start.
        let until = match self.doubt_end {
            Some(end) if now < end + LONGEST_DOUBT => end,
            _ => now + LONGEST_DOUBT,
        };
        if now < until {
            ListVerdict::Doubted { until }
        } else {
            ListVerdict::Believed
        }
    }
}

/// Whether a list shows all partitions of the topic.
enum ListVerdict {
    Believed,
    Partial,
    Doubted { until: Instant },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::TopicId;
    use crate::protocol::PartitionMetadata;

    /// The second of a response, its number of partitions, and how many the keys then use.
    type Listing = (u64, i32, usize);

    #[test]
    fn a_shorter_list_needs_evidence_or_time() {
        // The label, the two ids of the topic, the live brokers, and the responses. The id 0 is missing.
        let rows: [(_, _, &[i32], &[Listing]); 9] = [
            ("the same id", [1, 1], &[0], &[(0, 1, 3), (999, 1, 3)]),
            ("an outdated broker", [1, 1], &[0, 1, 2], &[(0, 2, 3)]),
            ("another id", [1, 2], &[0], &[(0, 2, 2), (1, 1, 2)]),
            ("a longer list", [1, 1], &[0], &[(0, 4, 4), (1, 3, 4)]),
            ("a live replica", [0, 0], &[0, 2], &[(0, 1, 1)]),
            ("a lost id", [1, 0], &[0], &[(0, 1, 3), (10, 1, 1)]),
            (
                "only dead replicas",
                [0, 0],
                &[0],
                &[(0, 1, 3), (9, 1, 3), (10, 1, 1)],
            ),
            (
                "a later start",
                [0, 0],
                &[0],
                &[(0, 1, 3), (99, 1, 3), (109, 1, 1)],
            ),
            (
                "a second start",
                [0, 0],
                &[0],
                &[(0, 1, 3), (5, 3, 3), (20, 1, 3)],
            ),
        ];
        for (label, ids, live, listings) in rows {
            let [before, after] = ids.map(|it| TopicStamp::from(TopicId::new(it)));
            let (mut keys, began) = (KeyPartitions::default(), Instant::now());
            keys.on_list(&topic(3), before, &[0, 1, 2], began);
            keys.set_used();
            for &(second, count, right) in listings {
                let now = began + Duration::from_secs(second);
                keys.on_list(&topic(count), after, live, now);
                assert_eq!(keys.numbers().len(), right, "{label}, second {second}");
            }
        }
    }

    #[test]
    fn a_producer_without_keys_believes_each_list() {
        let (mut keys, stamp) = (KeyPartitions::default(), TopicId::new(1).into());
        keys.on_list(&topic(3), stamp, &[0, 1, 2], Instant::now());
        keys.on_list(&topic(1), stamp, &[0], Instant::now());
        assert_eq!(keys.numbers().len(), 1);
    }

    /// Each partition has its only replica on the broker with its number.
    fn topic(partitions: i32) -> TopicMetadata {
        let partition = |partition| PartitionMetadata {
            error: None,
            partition,
            leader: Some(partition),
            replicas: vec![partition],
            isr: vec![partition],
            offline_replicas: Vec::new(),
        };
        TopicMetadata {
            error: None,
            topic: String::from("t"),
            is_internal: false,
            partitions: (0..partitions).map(partition).collect(),
        }
    }
}

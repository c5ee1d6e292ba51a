//! Decides which partition gets room next.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;

/// How long a partition keeps its turn without a new request for room. Its fetcher may wait for a silent broker.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);

/// Longest pause between two requests for room. Keeps the turn from expiring while the application is slow.
pub(crate) const TURN_RENEWAL: Duration = Duration::from_millis(250);

/// The order in which partitions get room in a queue.
///
/// While a partition waits, every other one gets room at most once more. Without this rule, short message sets always
/// take the room that a long one needs.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// Numbers the events below.
    clock: u64,
    partitions: HashMap<TopicPartition, Turn>,
    /// By the number of the first refusal. With the time of the last one.
    waiting: BTreeMap<u64, (TopicPartition, Instant)>,
}

#[derive(Debug, Default)]
struct Turn {
    /// When it last got room. 0 means never.
    served: u64,
    /// When it was first refused room after that.
    refused: Option<u64>,
}

impl Turns {
    /// Whether no other partition must get room first.
    pub(super) fn is_next(&mut self, partition: &TopicPartition) -> bool {
        let served = self.partitions.get(partition).map_or(0, |turn| turn.served);
        while let Some(first) = self.waiting.first_entry() {
            let (waiting, last_refused) = first.get();
            if waiting == partition || served < *first.key() {
                return true;
            }
            if last_refused.elapsed() < TURN_TIMEOUT {
                return false;
            }
            let (gone, _) = first.remove();
            self.partitions.remove(&gone);
        }
        true
    }

    /// Records that the partition got room. Returns whether it had waited.
    pub(super) fn serve(&mut self, partition: &TopicPartition) -> bool {
        let now = self.tick();
        let turn = self.partitions.entry(partition.clone()).or_default();
        turn.served = now;
        let refused = turn.refused.take();
        refused.is_some_and(|since| self.waiting.remove(&since).is_some())
    }

    /// Records that the partition got no room and waits.
    pub(super) fn refuse(&mut self, partition: &TopicPartition) {
        let now = self.tick();
        let turn = self.partitions.entry(partition.clone()).or_default();
        let since = *turn.refused.get_or_insert(now);
        let waiting = (partition.clone(), Instant::now());
        self.waiting.insert(since, waiting);
    }

    fn tick(&mut self) -> u64 {
        self.clock = self.clock.saturating_add(1);
        self.clock
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_partition_is_served_twice_while_another_waits() {
        let [large, small, other] = [0, 1, 2].map(|n| TopicPartition::new("t", n));
        let mut turns = Turns::default();
        turns.serve(&small);
        turns.refuse(&large);
        for partition in [&small, &other] {
            assert!(turns.is_next(partition));
            turns.serve(partition);
            turns.refuse(partition);
            assert!(!turns.is_next(partition), "{partition} was served already");
        }
        assert!(turns.is_next(&large));
        assert!(turns.serve(&large), "it had waited");
        assert!(turns.is_next(&small));
    }
}

//! Decides how long a run waits for the partitions that the brokers omit.
//!
//! Suppose the brokers list the partitions 0 and 2 of a topic. Partition 1 is *omitted*, and only time shows why:
//!
//! - The cluster is starting, and lists partition 1 within seconds. A job must wait, or it would succeed without it.
//! - Partition 1 has never had a leader. That can last forever, so a job reads the others, and then fails.
//!
//! A list such as 0 and 1 looks whole. But if a group, a checkpoint or an archive has partition 2, that one is
//! omitted too.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::topics::{Sighting, Sightings};

/// The lists for whose omitted partitions a connector has waited in vain, each with the first of these partitions.
#[derive(Default)]
pub(crate) struct IncompleteLists(BTreeMap<String, (Sighting, TopicPartition)>);

/// One wait for a list that omits no partition.
pub(super) struct OmittedPartitionWait {
    /// `stop.wait.ms`.
    limit: Duration,
    /// When a list first omitted a partition.
    began: Option<Instant>,
    /// Whether the previous list omitted a partition.
    was_incomplete: bool,
}

/// What follows a listing. The partitions are the first omitted one of each topic.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ListingStep {
    UseList,
    BeginWait(Vec<TopicPartition>),
    KeepWaiting,
    /// The list is whole now. A filter requests its topics before their partitions, so it may still lack topics.
    ListAgain,
    GiveUp(Vec<TopicPartition>),
}

impl OmittedPartitionWait {
    pub(super) fn new(limit: Duration) -> Self {
        Self {
            limit,
            began: None,
            was_incomplete: false,
        }
    }

    /// Judges the topics that a listing has `found`, and adds the incomplete ones to `lasting` at the end of the wait.
    ///
    /// The `known` partitions are sorted, and their topics lack them.
    pub(super) fn on_list(
        &mut self,
        found: &Sightings,
        known: &[TopicPartition],
        lasting: &mut IncompleteLists,
        now: Instant,
    ) -> ListingStep {
        lasting.forget_changed(found);
        let omitted = lasting.newly_omitted(found, known);
        let has_become_whole = self.was_incomplete && omitted.is_empty();
        self.was_incomplete = !omitted.is_empty();
        if has_become_whole {
            return ListingStep::ListAgain;
        }
        if omitted.is_empty() {
            return ListingStep::UseList;
        }
        let Some(began) = self.began else {
            self.began = Some(now);
            return ListingStep::BeginWait(omitted);
        };
        if now - began < self.limit {
            return ListingStep::KeepWaiting;
        }
        lasting.add(found, &omitted);
        ListingStep::GiveUp(omitted)
    }
}

impl IncompleteLists {
    /// Returns the first omitted partition of each topic whose listed partitions are all among the sorted `selected`.
    ///
    /// A program that chooses only some of the listed partitions does not read the whole topic, and misses nothing.
    pub(crate) fn omitted_in_topics_of(&self, selected: &[TopicPartition]) -> Vec<TopicPartition> {
        let mut omitted = Vec::new();
        for (topic, (list, first)) in &self.0 {
            let is_selected = |number: &i32| {
                let partition = TopicPartition::new(topic.as_str(), *number);
                selected.binary_search(&partition).is_ok()
            };
            if list.partitions().iter().all(is_selected) && !is_selected(&first.partition()) {
                omitted.push(first.clone());
            }
        }
        omitted
    }

    fn add(&mut self, found: &Sightings, omitted: &[TopicPartition]) {
        for partition in omitted {
            if let Some((topic, list)) = found.get_key_value(partition.topic()) {
                self.0
                    .insert(topic.clone(), (list.clone(), partition.clone()));
            }
        }
    }

    /// Forgets each topic whose list has changed, because another start of the cluster can omit partitions again.
    fn forget_changed(&mut self, found: &Sightings) {
        self.0
            .retain(|topic, (known, _)| found.get(topic).is_none_or(|it| it == known));
    }

    fn newly_omitted(&self, found: &Sightings, known: &[TopicPartition]) -> Vec<TopicPartition> {
        let first_omitted = |(topic, list): (&String, &Sighting)| match list.first_omitted() {
            Some(number) => Some(TopicPartition::new(topic.as_str(), number)),
            None => known.iter().find(|it| it.topic() == topic).cloned(),
        };
        let new = found.iter().filter(|(it, _)| !self.0.contains_key(*it));
        new.filter_map(first_omitted).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::ListingStep::{KeepWaiting, ListAgain, UseList};
    use super::*;
    use crate::topics::TopicStamp;

    const WHOLE: &[i32] = &[0, 1, 2];
    const INCOMPLETE: &[i32] = &[0, 2];

    #[test]
    fn a_wait_ends_with_a_whole_list_or_at_its_limit() {
        // The label, `stop.wait.ms` in seconds, and the second, the partitions and the result of each listing.
        let rows = [
            ("a whole list", 1, vec![(0, WHOLE, UseList)]),
            ("a short list", 1, vec![(0, &[0], UseList)]),
            (
                "a start",
                60,
                vec![
                    (0, &[1, 2], begin(0)),
                    (5, INCOMPLETE, KeepWaiting),
                    (6, WHOLE, ListAgain),
                    (6, WHOLE, UseList),
                ],
            ),
            (
                "a partition is omitted again",
                60,
                vec![
                    (0, INCOMPLETE, begin(1)),
                    (5, WHOLE, ListAgain),
                    (5, INCOMPLETE, KeepWaiting),
                    (60, INCOMPLETE, give_up(1)),
                ],
            ),
            (
                "a short stop.wait.ms",
                1,
                vec![(0, INCOMPLETE, begin(1)), (1, INCOMPLETE, give_up(1))],
            ),
            (
                "a long stop.wait.ms",
                90,
                vec![
                    (0, INCOMPLETE, begin(1)),
                    (89, INCOMPLETE, KeepWaiting),
                    (90, INCOMPLETE, give_up(1)),
                ],
            ),
        ];
        for (label, stop_wait, listings) in rows {
            let mut wait = OmittedPartitionWait::new(Duration::from_secs(stop_wait));
            let (mut lasting, began) = (IncompleteLists::default(), Instant::now());
            for (second, partitions, right) in listings {
                let now = began + Duration::from_secs(second);
                let step = wait.on_list(&listed("t", partitions), &[], &mut lasting, now);
                assert_eq!(step, right, "{label}, second {second}");
            }
        }
    }

    #[test]
    fn a_connector_waits_once_for_the_same_list() {
        let rows = [
            ("the same list", listed("t", INCOMPLETE), UseList),
            ("another topic between", listed("other", WHOLE), UseList),
            ("a whole list between", listed("t", WHOLE), begin(1)),
            (
                "another incomplete list between",
                listed("t", &[0, 3]),
                begin(1),
            ),
        ];
        for (label, between, right) in rows {
            let (found, now) = (listed("t", INCOMPLETE), Instant::now());
            let mut lasting = IncompleteLists::default();
            let new_wait = || OmittedPartitionWait::new(Duration::ZERO);
            let mut first = new_wait();
            first.on_list(&found, &[], &mut lasting, now);
            first.on_list(&found, &[], &mut lasting, now);
            new_wait().on_list(&between, &[], &mut lasting, now);
            let step = new_wait().on_list(&found, &[], &mut lasting, now);
            assert_eq!(step, right, "{label}");
        }
    }

    #[test]
    fn only_a_reader_of_all_listed_partitions_misses_one() {
        let partition = |number| TopicPartition::new("t", number);
        let mut lasting = IncompleteLists::default();
        lasting.add(&listed("t", INCOMPLETE), &[partition(1)]);
        for (selected, misses) in [(INCOMPLETE, true), (&[2], false), (WHOLE, false)] {
            let selected = Vec::from_iter(selected.iter().copied().map(partition));
            let omitted = lasting.omitted_in_topics_of(&selected);
            assert_eq!(omitted == [partition(1)], misses, "{selected:?}");
        }
    }

    fn listed(topic: &str, partitions: &[i32]) -> Sightings {
        let sighting = Sighting::Present {
            stamp: TopicStamp::Unknown,
            partitions: partitions.to_vec(),
        };
        Sightings::from([(topic.to_owned(), sighting)])
    }

    fn begin(partition: i32) -> ListingStep {
        ListingStep::BeginWait(vec![TopicPartition::new("t", partition)])
    }

    fn give_up(partition: i32) -> ListingStep {
        ListingStep::GiveUp(vec![TopicPartition::new("t", partition)])
    }
}

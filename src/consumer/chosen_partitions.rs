//! Reads partitions that the application chooses, without joining the group.

use std::collections::BTreeSet;

use crate::cluster::{TopicPartition, topic_names};
use crate::coordination::{ConsumerThreadId, MAX_STREAMS, check_topic, unknown_topic};
use crate::error::{ArgumentFault, Error};
use crate::group::ThreadPartition;
use crate::offsets::GroupSession;
use crate::thread::StopSignal;
use crate::topics::{Sighting, Sightings};

/// A valid choice of partitions.
pub(crate) struct ChosenPartitions {
    /// Sorted.
    pub(super) partitions: Vec<TopicPartition>,
    streams: usize,
    /// The name of the argument, for errors.
    name: &'static str,
}

impl ChosenPartitions {
    pub(crate) fn new(
        partitions: impl IntoIterator<Item = TopicPartition>,
        streams: usize,
    ) -> Result<Self, Error> {
        let chosen = Self::of_argument("partitions", partitions, streams)?;
        if chosen.partitions.is_empty() {
            return Err(Error::invalid_argument(
                chosen.name,
                String::from("the list is empty"),
            ));
        }
        Ok(chosen)
    }

    /// As [`new`](Self::new), but allows an empty choice.
    pub(super) fn of_argument(
        name: &'static str,
        partitions: impl IntoIterator<Item = TopicPartition>,
        streams: usize,
    ) -> Result<Self, Error> {
        let refused = |reason| Error::invalid_argument(name, reason);
        let mut chosen = BTreeSet::new();
        for partition in partitions {
            check_topic(partition.topic())?;
            if partition.partition() < 0 {
                return Err(refused(format!(
                    "{partition} has a negative partition number"
                )));
            }
            if let Some(twice) = chosen.replace(partition) {
                return Err(refused(format!("{twice} is listed twice")));
            }
        }
        if streams == 0 {
            return Err(refused(String::from("no streams; request at least one")));
        }
        if streams > MAX_STREAMS {
            return Err(refused(format!(
                "{streams} streams are more than {MAX_STREAMS}"
            )));
        }
        Ok(Self {
            partitions: chosen.into_iter().collect(),
            streams,
            name,
        })
    }

    /// Returns the topics. Fails if a partition does not exist, because that is usually a typing error.
    ///
    /// `on_missing` gets the error of each missing topic, and whether any other one exists.
    pub(super) fn check_existence(
        &self,
        session: &dyn GroupSession,
        stop: &StopSignal,
        on_missing: impl Fn(Error, bool) -> Result<(), Error>,
    ) -> Result<Sightings, Error> {
        let topics = topic_names(&self.partitions);
        let found = session.partitions(&topics, stop)?;
        for (topic, _) in found.iter().filter(|(_, it)| !it.exists()) {
            let error = unknown_topic(topic, &session.topics(stop)?);
            on_missing(error, found.values().any(Sighting::exists))?;
        }
        for partition in &self.partitions {
            let topic = partition.topic();
            match found.get(topic) {
                Some(Sighting::Unreadable { reason, .. }) => {
                    let reason = format!("the partitions of {topic} cannot be read: {reason}");
                    return Err(Error::invalid_argument(self.name, reason));
                }
                Some(Sighting::Present { partitions, .. })
                    if !partitions.contains(&partition.partition()) =>
                {
                    let last = partitions
                        .last()
                        .map(|last| format!("; the last partition is {last}"));
                    return Err(Error::InvalidArgument {
                        name: self.name,
                        reason: format!("{partition} does not exist{}", last.unwrap_or_default()),
                        fault: Some(ArgumentFault::MissingPartition(partition.clone())),
                    });
                }
                _ => {}
            }
        }
        Ok(found)
    }

    /// Assigns the partitions to the streams round-robin.
    pub(super) fn threads(&self, member: &str) -> Vec<ThreadPartition> {
        let round_robin = (0..self.streams).cycle();
        let partitions = self.partitions.iter().cloned().zip(round_robin);
        partitions
            .map(|(partition, number)| (partition, ConsumerThreadId::new(member, number)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(partitions: &[(&str, i32)], streams: usize) -> String {
        let partitions = partitions
            .iter()
            .map(|(topic, partition)| TopicPartition::new(*topic, *partition));
        match ChosenPartitions::new(partitions, streams) {
            Err(error) => error.to_string(),
            Ok(_) => panic!("taken"),
        }
    }

    #[test]
    fn rejects_an_invalid_choice_of_partitions() {
        for (partitions, streams, part) in [
            (&[][..], 1, "the list is empty"),
            (&[("orders", 0)], 0, "no stream"),
            (&[("orders", 0)], usize::MAX, "more than 1000000"),
            (&[("orders", -1)], 1, "orders/-1"),
            (&[("or/ders", 0)], 1, "`or/ders`"),
            (
                &[("orders", 0), ("orders", 0)],
                1,
                "orders/0 is listed twice",
            ),
        ] {
            println!("partitions {partitions:?}, streams {streams:?}");
            let refusal = refusal(partitions, streams);
            assert!(refusal.contains(part), "{refusal}");
        }
    }

    #[test]
    fn assigns_partitions_to_streams_round_robin() {
        let partitions = (0..3).rev().map(|it| TopicPartition::new("orders", it));
        let chosen = ChosenPartitions::new(partitions, 2).unwrap();
        let threads = chosen.threads("m");
        let threads: Vec<String> = threads
            .iter()
            .map(|(partition, thread)| format!("{partition} {thread}"))
            .collect();
        assert_eq!(threads, ["orders/0 m-0", "orders/1 m-1", "orders/2 m-0"]);
    }
}

//! Prepares a scan that continues a checkpoint.
//!
//! The scan is an ordinary job, whose offset store in memory begins with the checkpoint's offsets. So the fetchers
//! verify their leader epochs as they do for a group, and the job ends at an open transaction. This file sends the
//! requests that come before the first message:
//!
//! 1. [`Continuation::new`] compares the identities of the topics.
//! 2. [`Continuation::find_starts`] compares each offset with its log.
//! 3. After the start of the job, [`Continuation::confirm_topics`] shows that the job reads the topics of step 1.
//!
//! The log can still change after step 2. The job has `auto.offset.reset=none`, so it then fails instead of repeating
//! or skipping messages, and the next scan names the cure.

use std::collections::BTreeMap;

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel::ReadUncommitted;
use crate::consumer::checkpoint_fit::{FoundLog, History, Misfit, fit_identity, fit_partition};
use crate::consumer::connector_core::ConnectorCore;
use crate::error::{Error, ErrorCode};
use crate::events::Event;
use crate::job::{JobSelection, TopicDescription};
use crate::net::{Confirmation, LeaderConnection, SimpleConsumer, TimeLookup};
use crate::offsets::{Checkpoint, PartitionEntry, TopicEntry};
use crate::protocol::{EpochOfPartition, OffsetForLeaderEpochRequest, Replica, Request};
use crate::topics::TopicStamp;

pub(super) type TopicDescriptions = BTreeMap<String, TopicDescription>;

/// A checkpoint, and the topics that its scan has found.
pub(super) struct Continuation<'a> {
    known: &'a Checkpoint,
    topics: TopicDescriptions,
    /// `known`, with the present identities of the `topics`. The stream adds its offsets at its end.
    pub(super) next: Checkpoint,
}

/// An entry of the checkpoint that has a leader epoch.
#[derive(Clone, Copy)]
struct EpochAtOffset {
    offset: i64,
    leader_epoch: i32,
    /// The epoch of the present leader. `None` before Kafka 2.4.
    current_epoch: Option<i32>,
}

impl<'a> Continuation<'a> {
    /// Fails if one of the `topics` is another one than the `known` checkpoint has read.
    pub(super) fn new(known: &'a Checkpoint, topics: TopicDescriptions) -> Result<Self, Error> {
        let mut next = known.clone();
        for (topic, found) in &topics {
            let identity = known.topic(topic).map(|it| it.identity.clone());
            let identity = fit_identity(&identity.unwrap_or_default(), found)
                .map_err(|it| it.into_error(&TopicPartition::new(topic.as_str(), 0)))?;
            next.set_identity(topic, identity);
        }
        Ok(Self {
            known,
            topics,
            next,
        })
    }

    pub(super) fn partitions(&self) -> Vec<TopicPartition> {
        let topics = self.topics.values();
        topics.flat_map(|it| it.partitions.clone()).collect()
    }

    /// Returns a partition that the checkpoint has, and that the cluster has not listed with its topic.
    pub(super) fn first_omitted(&self) -> Option<TopicPartition> {
        self.topics.iter().find_map(|(topic, found)| {
            let numbers = self.known.topic(topic)?.partitions.keys();
            let mut known = numbers.map(|it| TopicPartition::new(topic.as_str(), *it));
            known.find(|it| found.partitions.binary_search(it).is_err())
        })
    }

    /// Returns the start of each partition, and warns if a start passes messages. Fails unless all offsets fit.
    pub(super) fn find_starts(
        &self,
        core: &ConnectorCore,
    ) -> Result<Vec<(TopicPartition, PartitionEntry)>, Error> {
        let fails_on_data_loss = core.config().fail_on_data_loss();
        let new_topic = TopicEntry::default();
        let mut starts = Vec::new();
        let mut warnings = Vec::new();
        for (partition, log) in self.find_logs(core)? {
            let topic = self.known.topic(partition.topic()).unwrap_or(&new_topic);
            let start = fit_partition(topic, partition.partition(), &log, fails_on_data_loss)
                .map_err(|it| it.into_error(&partition))?;
            warnings.extend(start.replaced.map(|from| Event::OffsetReset {
                topic_partition: partition.clone(),
                from,
                to: start.entry.offset,
                is_stored_past_end: from > start.entry.offset,
            }));
            starts.push((partition, start.entry));
        }
        // Only here, because a later partition can still refuse the scan, which then passes nothing.
        for warning in warnings {
            core.delivery.context.events.send(warning);
        }
        Ok(starts)
    }

    /// Fails if a topic was created again since its description. The running job notices any later change.
    pub(super) fn confirm_topics(&self, core: &ConnectorCore) -> Result<(), Error> {
        let delivery = &core.delivery;
        let names = Vec::from_iter(self.topics.keys().cloned());
        let found = delivery
            .session
            .partitions(&names, &delivery.shutdown_begun)?;
        // If the job's own request has failed, this one gives it the stamps.
        delivery.report_topics(&found, core.config().rebalance_backoff());
        for (topic, described) in &self.topics {
            let Some(stamp) = found
                .get(topic)
                .filter(|it| it.exists())
                .map(|it| it.stamp())
            else {
                return Err(Error::partial_metadata(&names));
            };
            if is_other(stamp, described) {
                let partition = TopicPartition::new(topic.as_str(), 0);
                return Err(Misfit::OtherTopic.into_error(&partition));
            }
        }
        Ok(())
    }

    fn find_logs(&self, core: &ConnectorCore) -> Result<BTreeMap<TopicPartition, FoundLog>, Error> {
        let (partitions, stop) = (self.partitions(), &core.delivery.shutdown_begun);
        // A former leader that is cut off from its cluster has a short log, which would look like a truncation.
        let names = topic_names(&partitions);
        let view = core
            .metadata
            .confirm(&names, Confirmation::Required, stop)?;
        let logs = core.logs(JobSelection::Partitions(partitions.clone()));
        let leaders = logs.leaders(stop);
        let ranges = leaders
            .ranges(&partitions, ReadUncommitted)?
            .into_complete()?;

        let mut epochs = BTreeMap::new();
        for (partition, range) in &ranges {
            let topic = self.known.topic(partition.topic());
            // At the start of its log, no message lies before the offset, and outside the log the history is no help.
            if let Some(entry) = topic.and_then(|it| it.partitions.get(&partition.partition()))
                && let Some(leader_epoch) = entry.leader_epoch
                && range.start < entry.offset
                && entry.offset <= range.end
            {
                let position = EpochAtOffset {
                    offset: entry.offset,
                    leader_epoch,
                    current_epoch: view.leader_epoch(partition),
                };
                epochs.insert(partition.clone(), position);
            }
        }
        let with_epochs = Vec::from_iter(epochs.keys().cloned());
        let histories = leaders.send(&with_epochs, |leader, led| {
            compare_epochs(leader, led, &epochs)
        })?;
        let histories = histories.into_complete()?;
        let found = ranges.into_iter().map(|(partition, offsets)| {
            let history = histories.get(&partition).copied().unwrap_or(History::Same);
            (partition, FoundLog { offsets, history })
        });
        Ok(found.collect())
    }
}

fn is_other(stamp: TopicStamp, described: &TopicDescription) -> bool {
    let id = stamp.id().map(|it| it.number());
    let ids = id.zip(described.id);
    let times = stamp.time().zip(described.created);
    ids.is_some_and(|(one, other)| one != other) || times.is_some_and(|(one, other)| one != other)
}

/// Requests where the epochs of the `led` partitions end in the logs of their `leader` (KIP-320).
///
/// Omits the partitions of which the leader shows nothing.
fn compare_epochs(
    leader: &SimpleConsumer,
    led: &[TopicPartition],
    epochs: &BTreeMap<TopicPartition, EpochAtOffset>,
) -> Result<BTreeMap<TopicPartition, History>, Error> {
    let of_partition = |partition: &TopicPartition| {
        Some(EpochOfPartition {
            topic_partition: partition.clone(),
            current_leader_epoch: None,
            leader_epoch: epochs.get(partition)?.leader_epoch,
        })
    };
    let request = OffsetForLeaderEpochRequest {
        replica: Replica::Consumer,
        partitions: led.iter().filter_map(of_partition).collect(),
    };
    let mut histories = BTreeMap::new();
    let ends = match leader.epoch_end_offsets(&request) {
        Err(Error::UnsupportedVersion { .. }) => return Ok(histories),
        response => response?.partitions,
    };
    let mut early_ends = BTreeMap::new();
    for end in ends {
        let partition = end.topic_partition;
        let Some(known) = epochs.get(&partition) else {
            continue;
        };
        match end.error {
            None => {}
            // With ACLs, brokers up to 2.0 allow the request to other brokers only.
            Some(ErrorCode::ClusterAuthorizationFailed | ErrorCode::TopicAuthorizationFailed) => {
                continue;
            }
            Some(code) => {
                return Err(Error::Partition {
                    address: leader.address().clone(),
                    api: OffsetForLeaderEpochRequest::API,
                    topic_partition: partition,
                    code,
                });
            }
        }
        // Epochs never fall, so a leader with a lower one has another log.
        let is_lower = |epoch: Option<i32>| epoch.is_some_and(|it| it < known.leader_epoch);
        if is_lower(end.leader_epoch) || is_lower(known.current_epoch) {
            histories.insert(partition, History::Diverged(None));
        } else if let Some(end) = end.end_offset.filter(|it| *it < known.offset) {
            early_ends.insert(partition, end);
        }
    }
    // Compaction can remove the messages just before an offset, which then has the epoch of an earlier message.
    let lookup = TimeLookup::new(leader, ReadUncommitted);
    for (partition, first) in lookup.first_messages(early_ends)? {
        let history = match epochs.get(&partition) {
            Some(known) if first.offset >= known.offset => History::Harmless,
            _ => History::Diverged(Some(first.offset)),
        };
        histories.insert(partition, history);
    }
    Ok(histories)
}

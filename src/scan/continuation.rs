//! Prepares a scan that continues a checkpoint.
//!
//! The scan is an ordinary job, whose offset store in memory begins with the checkpoint's offsets. So the fetchers
//! verify their leader epochs as they do for a group, and the job ends at an open transaction. This file sends the
//! requests that come before the first message:
//!
//! 1. [`Continuation::new`] compares the identities and the partitions of the topics.
//! 2. [`Continuation::find_starts`] compares each offset with its log.
//!
//! In another log, the total of the chain would be wrong forever. So each doubt is a refusal, which names its fix.
//! The topics and logs can still change after these steps. The job knows the listed topics, and has
//! `auto.offset.reset=none`. It then fails instead of repeating or skipping messages, and the next scan names the fix.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel::ReadUncommitted;
use crate::consumer::ConnectorCore;
use crate::error::{Error, ErrorCode};
use crate::events::Event;
use crate::job::{JobSelection, TopicDescription};
use crate::net::{
    ClusterView, Confirmation, LeaderConnection, LeaderRequests, SimpleConsumer, TimeLookup,
};
use crate::offsets::Checkpoint;
use crate::protocol::{EpochOfPartition, OffsetForLeaderEpochRequest, Replica, Request};
use crate::scan::refusal::{Refusal, refuse};
use crate::topics::{Found, LogIdentity, Misfit, Position, fit};

type TopicDescriptions = BTreeMap<String, TopicDescription>;
type Starts = BTreeMap<TopicPartition, Position>;

/// A checkpoint, and the topics that its scan has found.
pub(super) struct Continuation<'a> {
    known: &'a Checkpoint,
    topics: TopicDescriptions,
    /// `known`, with the present identities of the `topics`. The stream adds its offsets at its end.
    pub(super) next: Checkpoint,
}

/// Whether the log still has the messages that the checkpoint has passed, according to the leader epochs.
#[derive(Clone, Copy)]
enum History {
    Same,
    /// The epoch ends before the offset, but no message lies in between. Compaction causes that, too.
    Harmless,
    /// The log has other messages, from this offset on if that is known.
    Diverged(Option<i64>),
}

impl<'a> Continuation<'a> {
    /// Fails if one of the `topics` is another one than the `known` checkpoint has read, or lacks a partition of it.
    pub(super) fn new(known: &'a Checkpoint, topics: TopicDescriptions) -> Result<Self, Error> {
        let mut next = known.clone();
        for (topic, found) in &topics {
            next.set_identity(topic, fit_topic(known, topic, found.into())?);
            let mut read = known_partitions(known, topic, found).into_iter();
            if let Some(partition) = read.find(|it| found.partitions.binary_search(it).is_err()) {
                return Err(refuse(&[Refusal::unlisted(&partition)]));
            }
        }
        Ok(Self {
            known,
            topics,
            next,
        })
    }

    /// Returns the starts of `all` partitions, and warns if a start passes messages. Fails unless all offsets fit.
    pub(super) fn find_starts(
        &self,
        core: &ConnectorCore,
        all: &[TopicPartition],
    ) -> Result<Starts, Error> {
        let stop = &core.delivery.shutdown_begun;
        // A former leader that is cut off from its cluster has a short log, which would look like a truncation.
        let names = topic_names(all);
        let view = core
            .metadata
            .confirm(&names, Confirmation::Required, stop)?;
        let logs = core.logs(JobSelection::Partitions(all.to_vec()));
        let leaders = logs.leaders(stop);
        // Up to the high watermarks, because an earlier scan may have read the messages of an open transaction.
        let ranges = leaders.ranges(all, ReadUncommitted)?;

        let (mut starts, mut warnings) = (Starts::new(), Vec::new());
        let mut refusals = Vec::new();
        // The partitions whose logs have offsets before their starts. Only there can other messages show.
        let mut continued = Vec::new();
        for (partition, log) in ranges.into_complete()? {
            let start = match self.fit_offset(&partition, log.clone(), core, &mut warnings) {
                Ok(start) => start,
                Err(refusal) => {
                    refusals.push(refusal);
                    continue;
                }
            };
            if log.start < start.offset {
                continued.push(partition.clone());
            }
            starts.insert(partition, start);
        }

        let histories = leaders.send(&continued, |leader, led| {
            compare_epochs(leader, led, &starts, &view)
        })?;
        let histories = histories.into_complete()?;
        for (partition, start) in &mut starts {
            match histories.get(partition) {
                Some(History::Diverged(from)) => {
                    refusals.push(Refusal::diverged(partition, start.offset, *from));
                }
                // With the epoch, the fetcher would report a truncation.
                Some(History::Harmless) => start.leader_epoch = None,
                Some(History::Same) | None => {}
            }
        }
        // The last message can need a slow read of an old file, so we fetch it only if other evidence is missing.
        continued.retain(|partition| match histories.get(partition) {
            Some(History::Diverged(_)) => false,
            Some(History::Same | History::Harmless) => !self.is_identified(partition.topic()),
            None => true,
        });
        refusals.extend(compare_last_messages(&leaders, &continued, &starts)?);
        if !refusals.is_empty() {
            return Err(refuse(&refusals));
        }

        // Only here, because a later partition can still refuse the scan, which then passes nothing.
        for warning in warnings {
            core.delivery.context.events.send(warning);
        }
        Ok(starts)
    }

    /// Returns where `partition` starts in its `log`, and adds a warning if that passes messages.
    fn fit_offset(
        &self,
        partition: &TopicPartition,
        log: Range<i64>,
        core: &ConnectorCore,
        warnings: &mut Vec<Event>,
    ) -> Result<Position, Refusal> {
        let topic = match self.known.topic(partition.topic()) {
            Some(topic) if !topic.partitions.is_empty() => topic,
            // The topic is new to the checkpoint, so no earlier scan was due to read its deleted messages.
            _ => return Ok(Position::at(log.start)),
        };
        // If the partition was added since the last scan, the chain must deliver all its messages.
        let known = topic.partitions.get(&partition.partition());
        let known = known.copied().unwrap_or(Position::at(0));
        let allows_loss = !core.config().fail_on_data_loss();
        let to = match fit(&topic.identity, known, Found::Offsets(log)) {
            Ok(()) => return Ok(known),
            Err(Misfit::Expired(start)) if allows_loss => start,
            // Without this way on, a quiet log that has lost its end would block all scans.
            Err(Misfit::PastEnd(end)) if allows_loss && topic.is_accepted => end,
            Err(misfit) => return Err(Refusal::of(partition, known.offset, misfit)),
        };
        warnings.push(Event::OffsetReset {
            topic_partition: partition.clone(),
            from: known.offset,
            to,
            is_stored_past_end: known.offset > to,
        });
        Ok(Position::at(to))
    }

    /// Whether its identity proves that the checkpoint has read this very `topic`.
    fn is_identified(&self, topic: &str) -> bool {
        let both = self.known.topic(topic).zip(self.topics.get(topic));
        both.is_some_and(|(known, it)| known.identity.compare(&it.into()) == Ok(true))
    }
}

impl From<&TopicDescription> for LogIdentity {
    fn from(topic: &TopicDescription) -> Self {
        Self {
            cluster_id: topic.cluster_id.clone(),
            topic_id: topic.id.map(|id| format!("{id:032x}")),
            created: topic.created,
        }
    }
}

/// Returns the partitions of `topic` in the `known` checkpoint, unless that has read another topic of this name.
pub(super) fn known_partitions(
    known: &Checkpoint,
    topic: &str,
    found: &TopicDescription,
) -> Vec<TopicPartition> {
    match known.topic(topic) {
        Some(entry) if fit_topic(known, topic, found.into()).is_ok() => {
            let numbers = entry.partitions.keys();
            numbers.map(|it| TopicPartition::new(topic, *it)).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the identity of a topic for the next checkpoint. Fails if the `known` checkpoint has read another topic.
fn fit_topic(known: &Checkpoint, topic: &str, found: LogIdentity) -> Result<LogIdentity, Error> {
    let known = known.topic(topic).map(|it| it.identity.clone());
    let known = known.unwrap_or_default();
    match fit(&known, Position::default(), Found::Identity(&found)) {
        Ok(()) => Ok(found.or(&known)),
        Err(misfit) => Err(refuse(&[Refusal::of(
            &TopicPartition::new(topic, 0),
            0,
            misfit,
        )])),
    }
}

/// Returns a refusal for each of the `partitions` that has another message at the very offset of its last delivered one.
fn compare_last_messages(
    leaders: &LeaderRequests<'_>,
    partitions: &[TopicPartition],
    starts: &Starts,
) -> Result<Vec<Refusal>, Error> {
    let messages = leaders.send(partitions, |leader, led| {
        let last = |it: &TopicPartition| Some((it.clone(), starts.get(it)?.last?.offset));
        TimeLookup::new(leader, ReadUncommitted).messages_at(led.iter().filter_map(last))
    })?;
    let mut refusals = Vec::new();
    for (partition, message) in messages.into_complete()? {
        let start = starts.get(&partition).copied().unwrap_or_default();
        if let Err(misfit) = fit(&LogIdentity::default(), start, Found::Message(message)) {
            refusals.push(Refusal::of(&partition, start.offset, misfit));
        }
    }
    Ok(refusals)
}

/// Requests where the epochs of the `led` partitions end in the logs of their `leader` (KIP-320).
///
/// Omits the partitions of which the leader shows nothing.
fn compare_epochs(
    leader: &SimpleConsumer,
    led: &[TopicPartition],
    starts: &Starts,
    view: &ClusterView,
) -> Result<BTreeMap<TopicPartition, History>, Error> {
    let of_partition = |partition: &TopicPartition| {
        Some(EpochOfPartition {
            topic_partition: partition.clone(),
            current_leader_epoch: None,
            leader_epoch: starts.get(partition)?.leader_epoch?,
        })
    };
    let request = OffsetForLeaderEpochRequest {
        replica: Replica::Consumer,
        partitions: led.iter().filter_map(of_partition).collect(),
    };
    let mut histories = BTreeMap::new();
    if request.partitions.is_empty() {
        return Ok(histories);
    }
    let ends = match leader.epoch_end_offsets(&request) {
        Err(Error::UnsupportedVersion { .. }) => return Ok(histories),
        response => response?.partitions,
    };
    let mut early_ends = BTreeMap::new();
    for end in ends {
        let partition = end.topic_partition;
        let Some(known) = starts.get(&partition) else {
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
        let is_lower = |epoch: Option<i32>| {
            epoch
                .zip(known.leader_epoch)
                .is_some_and(|(it, known)| it < known)
        };
        if is_lower(end.leader_epoch) || is_lower(view.leader_epoch(&partition)) {
            histories.insert(partition, History::Diverged(None));
        } else if let Some(end) = end.end_offset.filter(|it| *it < known.offset) {
            early_ends.insert(partition, end);
        } else if end.end_offset.is_some() {
            histories.insert(partition, History::Same);
        }
    }
    histories.extend(judge_early_ends(leader, early_ends, starts)?);
    Ok(histories)
}

/// Judges the partitions whose epoch ends before their start, by the first message after that end.
///
/// Compaction can remove the messages just before an offset, which then has the epoch of an earlier message.
fn judge_early_ends(
    leader: &SimpleConsumer,
    early_ends: BTreeMap<TopicPartition, i64>,
    starts: &Starts,
) -> Result<BTreeMap<TopicPartition, History>, Error> {
    let mut histories = BTreeMap::new();
    let lookup = TimeLookup::new(leader, ReadUncommitted);
    for (partition, first) in lookup.first_messages(early_ends)? {
        let history = match starts.get(&partition) {
            Some(known) if first.offset >= known.offset => History::Harmless,
            _ => History::Diverged(Some(first.offset)),
        };
        histories.insert(partition, history);
    }
    Ok(histories)
}

//! Decides what it means that a log begins after the start of a time window.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel;
use crate::error::ErrorCode;
use crate::net::{FoundOffsets, LeaderRequests, TimeLookup};
use crate::protocol::OffsetTime;
use crate::protocol::describe_configs::DescribedResource;
use crate::sync::unix_millis;

const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";

/// How likely it is that retention has deleted a part of the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LateStart {
    /// A job with `fail.on.data.loss` fails.
    Loss {
        /// Whether an ACL hides the retention of the topic, which might have excused the log.
        is_denied: bool,
    },
    /// The log is empty, and its topic has an older message. That is no proof, because retention deletes whole files.
    PossibleLoss,
    /// The retention of the topic covers the time. Or the log is empty, and the topic has an older message and an older
    /// file, which retention would have deleted first; Kafka 4 hides the files, so one is assumed there.
    OnlyQuiet,
}

/// Judges each log that begins after its time. Without `leaders`, it requests neither the retention nor files.
pub(super) fn judge_late_starts(
    times: &BTreeMap<TopicPartition, OffsetTime>,
    found: &FoundOffsets,
    leaders: Option<&LeaderRequests<'_>>,
) -> BTreeMap<TopicPartition, LateStart> {
    let results = times
        .iter()
        .filter_map(|(partition, time)| Some((partition, *time, found.get(partition)?)));
    let older = results.clone().filter(|(_, _, it)| it.has_older);
    let with_older_message: HashSet<_> = older.map(|(it, time, _)| (it.topic(), time)).collect();

    let late = results.filter(|(_, _, it)| it.late_start.is_some());
    let partitions = Vec::from_iter(late.clone().map(|(it, _, _)| it.clone()));
    let retentions = leaders
        .map(|it| find_retentions(it, &partitions))
        .unwrap_or_default();

    let mut verdicts = BTreeMap::new();
    let mut emptied: HashMap<OffsetTime, Vec<TopicPartition>> = HashMap::new();
    for (partition, time, result) in late {
        let retention = retentions.get(partition);
        if retention.is_some_and(|it| it.covers(time)) {
            verdicts.insert(partition.clone(), LateStart::OnlyQuiet);
        } else if result.is_empty && with_older_message.contains(&(partition.topic(), time)) {
            emptied.entry(time).or_default().push(partition.clone());
        } else {
            let is_denied = retention == Some(&Retention::Denied);
            verdicts.insert(partition.clone(), LateStart::Loss { is_denied });
        }
    }
    for (time, partitions) in emptied {
        let topics = HashSet::<_>::from_iter(partitions.iter().map(TopicPartition::topic));
        let of_topics = found.keys().filter(|it| topics.contains(it.topic()));
        let spared = match leaders {
            Some(leaders) => with_older_file(leaders, &Vec::from_iter(of_topics.cloned()), time),
            None => BTreeSet::new(),
        };
        for partition in partitions {
            let verdict = if spared.contains(partition.topic()) {
                LateStart::OnlyQuiet
            } else {
                LateStart::PossibleLoss
            };
            verdicts.insert(partition, verdict);
        }
    }
    verdicts
}

/// Requests the retention from each leader, because the defaults of brokers can differ. Omits failed requests.
fn find_retentions(
    leaders: &LeaderRequests<'_>,
    partitions: &[TopicPartition],
) -> BTreeMap<TopicPartition, Retention> {
    let results = leaders.send(partitions, |leader, led| {
        let topics = leader.topic_configs(topic_names(led), &[RETENTION_MS, RETENTION_BYTES])?;
        let topics = HashMap::<_, _>::from_iter(
            topics
                .iter()
                .filter_map(|it| Some((it.name.as_str(), Retention::of(it)?))),
        );
        let of_topic = |it: &TopicPartition| Some((it.clone(), *topics.get(it.topic())?));
        Ok(led.iter().filter_map(of_topic).collect())
    });
    results.map(|it| it.found).unwrap_or_default()
}

/// What a leader reports of the retention of a topic.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retention {
    Limits {
        millis: i64,
        bytes: i64,
    },
    /// An ACL hides the limits.
    Denied,
}

impl Retention {
    /// Returns `None` after any other error, or if a limit is missing.
    fn of(topic: &DescribedResource) -> Option<Self> {
        match topic.error {
            None => Some(Self::Limits {
                millis: topic.number(RETENTION_MS)?,
                bytes: topic.number(RETENTION_BYTES)?,
            }),
            Some(ErrorCode::TopicAuthorizationFailed) => Some(Self::Denied),
            Some(_) => None,
        }
    }

    /// Whether the retention deletes only messages from before `time`.
    ///
    /// A topic without a limit of time is no proof, because something else has then shortened its log.
    /// `local.retention.*` does not matter, because it only moves files to tiered storage.
    fn covers(self, time: OffsetTime) -> bool {
        let (Self::Limits { millis, bytes }, OffsetTime::Timestamp(time)) = (self, time) else {
            return false;
        };
        millis > 0 && bytes == -1 && unix_millis().saturating_sub(millis) <= time
    }
}

/// Returns the topics in which one of `partitions` has a file from before `time`. A failed request shows none.
fn with_older_file(
    leaders: &LeaderRequests<'_>,
    partitions: &[TopicPartition],
    time: OffsetTime,
) -> BTreeSet<String> {
    let results = leaders.send(partitions, |leader, led| {
        TimeLookup::new(leader, IsolationLevel::default()).has_only_newer_files(led, time)
    });
    let found = results.map(|it| it.found).unwrap_or_default();
    let older = found
        .into_iter()
        .filter(|(_, has_only_newer)| !has_only_newer);
    older
        .map(|(partition, _)| partition.topic().to_owned())
        .collect()
}

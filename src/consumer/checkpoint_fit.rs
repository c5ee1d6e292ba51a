//! Decides whether a checkpoint fits the logs, and where each partition of its scan starts. Sends no request.
//!
//! An offset means something only in the log from which it was read. In any other, a scan that continues at 10 skips
//! ten messages, and its total is wrong forever. So each doubt is a refusal, which names the call that resolves it.

use std::ops::Range;

use crate::cluster::{TopicId, TopicPartition};
use crate::error::Error;
use crate::job::TopicDescription;
use crate::offsets::{LogIdentity, PartitionEntry, TopicEntry, cluster_word};
use crate::topics::is_other_topic;

/// What the leader of a partition has shown of its log.
#[derive(Clone, Debug)]
pub(super) struct FoundLog {
    /// Up to the high watermark, because an earlier scan may have read the messages of an open transaction.
    pub(super) offsets: Range<i64>,
    pub(super) history: History,
}

/// Whether the log still has the messages that the checkpoint has passed, according to the leader epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum History {
    /// Also if the checkpoint or the broker has no epochs.
    Same,
    /// The epoch ends before the offset, but no message lies in between. Compaction causes that, too.
    Harmless,
    /// The log has other messages, from this offset on if that is known.
    Diverged(Option<i64>),
}

/// Where a partition starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FittedStart {
    pub(super) entry: PartitionEntry,
    /// The offset outside the log that the start replaces, which needs a warning.
    pub(super) replaced: Option<i64>,
}

/// Why a checkpoint does not fit a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Misfit {
    OtherCluster { known: String, found: String },
    OtherTopic,
    Omitted,
    Expired(Range<i64>),
    PastEnd { offset: i64, end: i64 },
    Diverged { offset: i64, from: Option<i64> },
}

/// Returns the identity of a `found` topic for the next checkpoint. Fails if the `known` one is another.
///
/// A part that only one of them has proves nothing, as after a change from ZooKeeper to `bootstrap.servers`.
pub(super) fn fit_identity(
    known: &LogIdentity,
    found: &TopicDescription,
) -> Result<LogIdentity, Misfit> {
    let cluster = found.cluster_id.as_deref().map(cluster_word);
    if let (Some(known), Some(found)) = (&known.cluster, &cluster)
        && known != found
    {
        let (known, found) = (known.clone(), found.clone());
        return Err(Misfit::OtherCluster { known, found });
    }
    let id = found.id.and_then(TopicId::new);
    let [found_id, known_id] = [id, known.id].map(|it| it.map(|it| it.to_string()));
    if is_other_topic(
        (found_id.as_deref(), found.created),
        (known_id.as_deref(), known.created),
    ) {
        return Err(Misfit::OtherTopic);
    }
    Ok(LogIdentity {
        cluster: cluster.or_else(|| known.cluster.clone()),
        id: id.or(known.id),
        created: found.created.or(known.created),
    })
}

/// Returns where partition `number` of a topic starts.
pub(super) fn fit_partition(
    topic: &TopicEntry,
    number: i32,
    log: &FoundLog,
    fails_on_data_loss: bool,
) -> Result<FittedStart, Misfit> {
    let Range { start, end } = log.offsets;
    let at = |offset| PartitionEntry {
        offset,
        leader_epoch: None,
    };
    let known = match topic.partitions.get(&number) {
        Some(known) => *known,
        // The topic is new to the checkpoint, so no earlier scan was due to read its deleted messages.
        None if topic.partitions.is_empty() => at(start),
        // The partition was added since the last scan, so the chain must deliver all its messages.
        None => at(0),
    };
    let offset = known.offset;
    let instead = |start| FittedStart {
        entry: at(start),
        replaced: Some(offset),
    };
    if offset > end {
        // Without this way on, a quiet log that has lost its end would block all scans.
        if topic.is_accepted && !fails_on_data_loss {
            return Ok(instead(end));
        }
        return Err(Misfit::PastEnd { offset, end });
    }
    // This comes before the history, because a leader also forgets the epochs of deleted messages.
    if offset < start {
        if fails_on_data_loss {
            return Err(Misfit::Expired(offset..start));
        }
        return Ok(instead(start));
    }
    let entry = match log.history {
        History::Same => known,
        // With the epoch, the fetcher would report a truncation.
        History::Harmless => at(offset),
        History::Diverged(from) => return Err(Misfit::Diverged { offset, from }),
    };
    Ok(FittedStart {
        entry,
        replaced: None,
    })
}

impl Misfit {
    /// Returns the refusal, with the calls that let the next scan continue.
    pub(super) fn into_error(self, partition: &TopicPartition) -> Error {
        let forget = format!("forget({:?})", partition.topic());
        let accept = format!("accept({:?})", partition.topic());
        let read_again =
            format!("call {forget} on the checkpoint to read it from its oldest message");
        let cause = match self {
            Self::OtherCluster { known, found } => format!(
                "it belongs to cluster {known}, and this is cluster {found}; correct the address, or if the topic \
                 has moved, call {accept} on the checkpoint for a copy with the same offsets, or {forget} for a topic \
                 with only new messages"
            ),
            Self::OtherTopic => format!(
                "the topic was deleted and created again; {read_again}, or {accept} if it has kept its messages and \
                 offsets, as after a copy of ZooKeeper"
            ),
            Self::Omitted => format!(
                "the cluster does not list the partition; run again when all brokers have started, or if the topic \
                 was created again, {read_again}"
            ),
            Self::Expired(lost) => format!(
                "the offsets {lost:?} have expired unread; to continue without their messages, run one scan with \
                 fail_on_data_loss(false)"
            ),
            Self::PastEnd { offset, end } => format!(
                "its offset {offset} is past the end of the log, {end}; after an election, run again; if the topic \
                 was created again, {read_again}; if the log has lost its end, call {accept} and run one scan with \
                 fail_on_data_loss(false), which skips the messages that have replaced the lost ones"
            ),
            Self::Diverged { offset, from } => format!(
                "the log has other messages{} than the last scan has read before offset {offset}, as after an unclean \
                 election; call {accept} on the checkpoint to continue without them, or if the topic was created \
                 again, {forget} to read it from its oldest message",
                from.map(|it| format!(" from offset {it} on"))
                    .unwrap_or_default()
            ),
        };
        Error::invalid_argument(
            "checkpoint",
            format!("it does not fit {partition}: {cause}"),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::History::*;
    use super::*;

    #[test]
    fn each_log_has_its_start_or_its_refusal() {
        let leader_epoch = Some(3);
        let known = TopicEntry {
            partitions: BTreeMap::from([(
                0,
                PartitionEntry {
                    offset: 10,
                    leader_epoch,
                },
            )]),
            ..TopicEntry::default()
        };
        let accepted = TopicEntry {
            is_accepted: true,
            ..known.clone()
        };
        let new = TopicEntry::default();
        let past_end = Err(Misfit::PastEnd { offset: 10, end: 9 });
        let diverged = Err(Misfit::Diverged {
            offset: 10,
            from: Some(8),
        });
        let expired = |offsets| Err(Misfit::Expired(offsets));
        // The results are the start and its epoch, with `fail_on_data_loss` and without.
        for (label, topic, number, offsets, history, strict, lenient) in [
            (
                "within",
                &known,
                0,
                0..20,
                Same,
                Ok((10, Some(3))),
                Ok((10, Some(3))),
            ),
            (
                "emptied",
                &known,
                0,
                10..10,
                Same,
                Ok((10, Some(3))),
                Ok((10, Some(3))),
            ),
            (
                "expired",
                &known,
                0,
                11..20,
                Same,
                expired(10..11),
                Ok((11, None)),
            ),
            (
                "added",
                &known,
                1,
                0..20,
                Same,
                Ok((0, None)),
                Ok((0, None)),
            ),
            (
                "added, expired",
                &known,
                1,
                2..20,
                Same,
                expired(0..2),
                Ok((2, None)),
            ),
            (
                "new topic",
                &new,
                0,
                2..20,
                Same,
                Ok((2, None)),
                Ok((2, None)),
            ),
            (
                "shorter",
                &known,
                0,
                0..9,
                Same,
                past_end.clone(),
                past_end.clone(),
            ),
            (
                "shorter, accepted",
                &accepted,
                0,
                0..9,
                Same,
                past_end.clone(),
                Ok((9, None)),
            ),
            (
                "compacted",
                &known,
                0,
                0..20,
                Harmless,
                Ok((10, None)),
                Ok((10, None)),
            ),
            (
                "replaced",
                &known,
                0,
                0..20,
                Diverged(Some(8)),
                diverged.clone(),
                diverged.clone(),
            ),
        ] {
            let log = FoundLog { offsets, history };
            let results = [true, false].map(|fails| {
                let start = fit_partition(topic, number, &log, fails);
                start.map(|it| (it.entry.offset, it.entry.leader_epoch))
            });
            assert_eq!(results, [strict, lenient], "{label}");
        }
    }

    #[test]
    fn only_a_part_that_both_identities_have_can_differ() {
        let identity = |(cluster, id, created): (Option<&str>, u128, Option<i64>)| LogIdentity {
            cluster: cluster.map(String::from),
            id: TopicId::new(id),
            created,
        };
        let other_cluster = Misfit::OtherCluster {
            known: String::from("a"),
            found: String::from("b"),
        };
        let (a, b) = (Some("a"), Some("b"));
        // The id 0 is unknown.
        for (label, known, found, expected) in [
            (
                "left ZooKeeper",
                (a, 0, Some(5)),
                (a, 0, None),
                Ok((a, 0, Some(5))),
            ),
            (
                "upgraded",
                (None, 0, Some(5)),
                (a, 1, Some(5)),
                Ok((a, 1, Some(5))),
            ),
            (
                "copied nodes",
                (a, 1, Some(5)),
                (a, 1, Some(6)),
                Ok((a, 1, Some(6))),
            ),
            (
                "another id",
                (a, 1, None),
                (a, 2, None),
                Err(Misfit::OtherTopic),
            ),
            (
                "another time",
                (None, 0, Some(5)),
                (None, 0, Some(6)),
                Err(Misfit::OtherTopic),
            ),
            (
                "another cluster",
                (a, 0, None),
                (b, 0, None),
                Err(other_cluster),
            ),
        ] {
            let found = identity(found);
            let found = TopicDescription {
                partitions: Vec::new(),
                cluster_id: found.cluster,
                id: found.id.map(TopicId::number),
                created: found.created,
            };
            let result = fit_identity(&identity(known), &found);
            assert_eq!(result, expected.map(identity), "{label}");
        }
    }
}

//! Builds the error for a checkpoint that does not fit its logs.
//!
//! A fix such as `fail_on_data_loss(false)` or `accept` applies to many partitions at once. So the error counts all
//! partitions with expired or replaced messages, and names each kind of misfit. Otherwise an operator would accept a
//! larger loss than the one it names.

use std::collections::BTreeMap;
use std::fmt;

use crate::cluster::TopicPartition;
use crate::error::{Error, GRANT_TOPIC, Truncated};
use crate::topics::Misfit;

const READ_AGAIN: &str = "call forget(..) on the checkpoint to read it from its oldest message";

/// Why a checkpoint does not fit one partition.
pub(super) struct Refusal {
    partition: TopicPartition,
    cause: String,
    /// The calls that let the next scan continue. The error puts the name of a topic into each `(..)`.
    advice: String,
    /// The number of offsets that have expired unread.
    expired: i64,
}

impl Refusal {
    /// Describes the `misfit` of a partition at `offset`.
    pub(super) fn of(partition: &TopicPartition, offset: i64, misfit: Misfit) -> Self {
        match misfit {
            Misfit::OtherCluster(known, found) => Self::new(
                partition,
                format!("it belongs to cluster {known}, and this is cluster {found}"),
                "correct the address, or if the topic has moved, call accept(..) on the checkpoint for a copy with \
                 the same offsets, or forget(..) for a topic with only new messages",
            ),
            Misfit::OtherTopic | Misfit::OtherCreation => Self::new(
                partition,
                "the topic was deleted and created again",
                format!(
                    "{READ_AGAIN}, or accept(..) if it has kept its messages and offsets, as after a copy of ZooKeeper"
                ),
            ),
            Misfit::Expired(start) => Self {
                expired: start.saturating_sub(offset),
                ..Self::new(
                    partition,
                    format!("the offsets {offset}..{start} have expired unread"),
                    "to continue without their messages, run one scan with fail_on_data_loss(false)",
                )
            },
            Misfit::PastEnd(end) => Self::new(
                partition,
                format!("its offset {offset} is past the end of the log, {end}"),
                format!(
                    "after an election, run again; if the topic was created again, {READ_AGAIN}; if the log has lost \
                     its end, call accept(..) and run one scan with fail_on_data_loss(false), which skips the \
                     messages that have replaced the lost ones"
                ),
            ),
            Misfit::OtherMessage(_) => Self::diverged(partition, offset, None),
        }
    }

    /// Describes a log that has other messages before `offset`, from the offset `first` on if that is known.
    pub(super) fn diverged(partition: &TopicPartition, offset: i64, first: Option<i64>) -> Self {
        let from = first.map(|it| format!(" from offset {it} on"));
        Self::new(
            partition,
            format!(
                "the log has other messages{} than the last scan has read before offset {offset}",
                from.unwrap_or_default()
            ),
            "after an unclean election, call accept(..) on the checkpoint to continue without them, or if the topic \
             was created again, forget(..) to read it from its oldest message",
        )
    }

    /// Describes a partition of the checkpoint that its topic lacks.
    pub(super) fn unlisted(partition: &TopicPartition) -> Self {
        Self::new(
            partition,
            "the cluster does not list the partition",
            format!(
                "run again when all brokers have started, or if the topic was created again, {READ_AGAIN}"
            ),
        )
    }

    /// Describes a `topic` of the checkpoint that an ACL hides from a filter, so that the total would lack it.
    pub(super) fn denied(topic: String) -> Self {
        Self::new(
            &TopicPartition::new(topic, 0),
            "the brokers deny access to the topic",
            format!(
                "{GRANT_TOPIC}, or to continue without it, call forget(..) on the checkpoint, after which its \
                 messages count again if it returns"
            ),
        )
    }

    fn new(
        partition: &TopicPartition,
        cause: impl Into<String>,
        advice: impl Into<String>,
    ) -> Self {
        Self {
            partition: partition.clone(),
            cause: cause.into(),
            advice: advice.into(),
            expired: 0,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.partition, self.cause)
    }
}

/// Returns one error for all `refusals`, each of which concerns another partition.
pub(super) fn refuse(refusals: &[Refusal]) -> Error {
    let mut by_advice: BTreeMap<&str, Vec<&Refusal>> = BTreeMap::new();
    for refusal in refusals {
        by_advice.entry(&refusal.advice).or_default().push(refusal);
    }
    let mut parts = Vec::new();
    let count = refusals.len();
    if count > 1 {
        let expired = refusals.iter().map(|it| it.expired);
        parts.push(match expired.fold(0, i64::saturating_add) {
            0 | 1 => format!("{count} partitions"),
            expired => format!("{count} partitions, in which {expired} offsets have expired"),
        });
    }
    for (advice, alike) in by_advice {
        // A call fixes only its own topic, so the next scan names any further topic.
        let topic = alike.first().map_or("", |it| it.partition.topic());
        let advice = advice.replace("(..)", &format!("({topic:?})"));
        parts.push(format!("{}; {advice}", Truncated(&alike)));
    }
    Error::invalid_argument(
        "checkpoint",
        format!("it does not fit {}", parts.join("; ")),
    )
}

//! Recognizes clients that assign partitions by other rules than Kafka's consumer.

use std::fmt;

use serde_json::Value;

use crate::coordination::topic_count::check_topic;

/// A client that cannot share a group with this one. Its text describes the effect and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ForeignClient {
    /// Registers only the name of its topic, and has other owner nodes.
    Pykafka { topic: String },
    /// Registers several topics as a `white_list`, and divides all their partitions together.
    KafkaNode,
}

impl ForeignClient {
    /// Returns the client that writes such a registration.
    pub(crate) fn of(registration: &[u8]) -> Option<Self> {
        let text = str::from_utf8(registration).ok()?;
        if check_topic(text).is_ok() {
            return Some(Self::Pykafka {
                topic: text.to_owned(),
            });
        }
        let json: Value = serde_json::from_str(text).ok()?;
        let topics = json.get("subscription")?.as_object()?;
        let has_names = topics.len() > 1 && topics.keys().all(|it| check_topic(it).is_ok());
        (has_names && json.get("pattern")? == "white_list").then_some(Self::KafkaNode)
    }

    /// Returns whether it disturbs a member of another client, which `reads` some topics.
    pub(crate) fn disturbs(&self, reads: impl Fn(&str) -> bool) -> bool {
        match self {
            Self::Pykafka { topic } => reads(topic),
            Self::KafkaNode => true,
        }
    }
}

impl fmt::Display for ForeignClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pykafka { topic } => write!(
                f,
                "the member registers as pykafka does, which ignores the owners of other clients, so the messages \
                 of {topic} are read twice; stop that member"
            ),
            Self::KafkaNode => f.write_str(
                "the member registers several topics as kafka-node does, which assigns them by another rule, so \
                 partitions can stay without an owner; stop that member",
            ),
        }
    }
}

//! Recognises the log that a partition of the archive continues.
//!
//! A run recognises a truncation by the last archived message, and misses it if the log has grown again and that offset
//! has expired. Before Kafka 2.1, it also misses a log that is truncated and grows again between two fetches.

use kafka_zk_consumer::Message;
use kafka_zk_consumer::for_kzc::is_other_topic;
use kafka_zk_consumer::monitoring::TopicDescription;
use serde::{Deserialize, Serialize};

use crate::cli::commands::archive::setback::Setback;

const CREATED_AGAIN: &str = "the topic was deleted and created again";

/// Ends the error for a topic whose log was replaced within its cluster.
pub(super) const RESTART: &str = "start the topic again";

/// Advice for an archive that cannot continue. In a new folder, the start options would apply again, and skip messages.
pub(super) const NEW_FOLDER: &str = "a new folder, without --from-time and --from-group";

/// The identity of a log. Each part is `None` if it is unknown.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct LogMark {
    pub(super) cluster_id: Option<String>,
    pub(super) topic_id: Option<String>,
    /// When ZooKeeper created the topic. A copy of its nodes changes this, so it counts only without other evidence.
    created: Option<i64>,
    /// Reveals a truncated log, and another topic on brokers without ids.
    pub(super) last_message: Option<LastMessage>,
    /// Whether `created` has changed, so that only the last message can prove the same log.
    #[serde(skip)]
    is_doubted: bool,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) struct LastMessage {
    pub(super) offset: i64,
    pub(super) timestamp: Option<i64>,
    /// The CRC-32 of key and value, each after its length.
    checksum: u32,
}

impl LogMark {
    pub(super) fn of(topic: &TopicDescription) -> Self {
        Self {
            cluster_id: topic.cluster_id.clone(),
            topic_id: topic.id.map(|id| format!("{id:032x}")),
            created: topic.created,
            last_message: None,
            is_doubted: false,
        }
    }

    /// Adds the ids that an upgraded cluster reports. Fails if they show another topic.
    pub(super) fn continued_in(&self, topic: &TopicDescription) -> Result<Self, Setback> {
        let now = Self::of(topic);
        if let (Some(before), Some(now)) = (&self.cluster_id, &now.cluster_id)
            && before != now
        {
            return Err(Setback::Failed(format!(
                "the archive belongs to cluster {before}, and this is cluster {now}; archive it to {NEW_FOLDER}"
            )));
        }
        let is_other = is_other_topic(
            (now.topic_id.as_deref(), now.created),
            (self.topic_id.as_deref(), self.created),
        );
        if is_other && self.topic_id.is_some() && now.topic_id.is_some() {
            return Err(replaced(CREATED_AGAIN));
        }
        Ok(Self {
            cluster_id: now.cluster_id.or_else(|| self.cluster_id.clone()),
            topic_id: now.topic_id.or_else(|| self.topic_id.clone()),
            created: now.created.or(self.created),
            last_message: self.last_message,
            is_doubted: is_other,
        })
    }

    /// Fails if the topic is another one, unless [`check`](Self::check) has found the last message in it.
    pub(super) fn require_proof(&self) -> Result<(), Setback> {
        if self.is_doubted {
            return Err(replaced(CREATED_AGAIN));
        }
        Ok(())
    }

    /// Checks a message before the end of the archive, from the last archived one on. No other one was there.
    pub(super) fn check(&mut self, message: &Message) -> Result<(), Setback> {
        let found = LastMessage::of(message);
        // Old request versions and message formats have no timestamps.
        let is_same = |it: LastMessage| {
            (it.offset, it.checksum) == (found.offset, found.checksum)
                && it
                    .timestamp
                    .zip(found.timestamp)
                    .is_none_or(|(one, other)| one == other)
        };
        if self.last_message.is_some_and(is_same) {
            self.is_doubted = false;
            return Ok(());
        }
        Err(replaced(&format!(
            "the log has another message at offset {} than the archive, so it was truncated or replaced",
            found.offset
        )))
    }
}

impl LastMessage {
    pub(super) fn of(message: &Message) -> Self {
        let mut checksum = crc32fast::Hasher::new();
        for part in [message.key(), message.value()] {
            let length = part.and_then(|it| i32::try_from(it.len()).ok());
            checksum.update(&length.unwrap_or(-1).to_be_bytes());
            checksum.update(part.unwrap_or_default());
        }
        Self {
            offset: message.offset(),
            timestamp: message.timestamp().map(|it| it.millis),
            checksum: checksum.finalize(),
        }
    }
}

/// Returns the error for a log that the archive cannot continue.
pub(super) fn replaced(reason: &str) -> Setback {
    Setback::Replaced(format!("{reason}; {RESTART}"))
}

//! Recognises the log that a partition of the archive continues.
//!
//! A run recognises a truncation by the last archived message, and misses it if the log has grown again and that offset
//! has expired. Before Kafka 2.1, it also misses a log that is truncated and grows again between two fetches.

use kafka_zk_consumer::Message;
use kafka_zk_consumer::for_kzc::{Found, LastMessage, LogIdentity, Misfit, Position, fit};
use kafka_zk_consumer::monitoring::TopicDescription;
use serde::{Deserialize, Serialize};

use crate::cli::commands::archive::setback::Setback;

const CREATED_AGAIN: &str = "the topic was deleted and created again";

/// Ends the error for a topic whose log was replaced within its cluster.
pub(super) const RESTART: &str = "start the topic again";

/// Advice for an archive that cannot continue. In a new folder, the start options would apply again, and skip messages.
pub(crate) const NEW_FOLDER: &str = "a new folder, without --from-time and --from-group";

/// The evidence that a receipt stores of its log.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct LogFingerprint {
    #[serde(flatten)]
    identity: LogIdentity,
    pub(crate) last_message: Option<LastMessage>,
    /// Whether the creation time has changed, so that only the last message can prove the same log.
    #[serde(skip)]
    is_doubted: bool,
}

impl LogFingerprint {
    pub(crate) fn of(topic: &TopicDescription) -> Self {
        Self {
            identity: topic.into(),
            ..Self::default()
        }
    }

    /// Adds the ids that an upgraded cluster reports. Fails if they show another topic.
    pub(crate) fn continued_in(&self, topic: &TopicDescription) -> Result<Self, Setback> {
        let mut fingerprint = self.clone();
        fingerprint.fit(0, Found::Identity(&topic.into()))?;
        fingerprint.identity = LogIdentity::from(topic).or(&self.identity);
        Ok(fingerprint)
    }

    /// Fails if the topic is another one, unless [`check`](Self::check) has found the last message in it.
    pub(crate) fn require_proof(&self) -> Result<(), Setback> {
        if self.is_doubted {
            return Err(replaced(CREATED_AGAIN));
        }
        Ok(())
    }

    /// Checks a message before the end of the archive, from the last archived one on. No other one was there.
    pub(crate) fn check(&mut self, message: &Message) -> Result<(), Setback> {
        self.fit(0, Found::Message(message.into()))?;
        self.is_doubted = false;
        Ok(())
    }

    /// Fails unless an archive that ends at `offset` can continue in the `found` log.
    pub(crate) fn fit(&mut self, offset: i64, found: Found<'_>) -> Result<(), Setback> {
        let position = Position {
            offset,
            leader_epoch: None,
            last: self.last_message,
        };
        match fit(&self.identity, position, found) {
            // The next receipt records expired offsets as lost.
            Ok(()) | Err(Misfit::Expired(_)) => {}
            Err(Misfit::OtherCreation) => self.is_doubted = true,
            Err(Misfit::OtherTopic) => Err(replaced(CREATED_AGAIN))?,
            Err(Misfit::OtherCluster(known, found)) => Err(Setback::Failed(format!(
                "the archive belongs to cluster {known}, and this is cluster {found}; archive it to {NEW_FOLDER}"
            )))?,
            Err(Misfit::PastEnd(end)) => Err(Setback::Shortened(format!(
                "the log ends at offset {end}, before the archive at {offset}; if its leader has just changed, \
                 run again; otherwise it was truncated or replaced, so {RESTART}"
            )))?,
            Err(Misfit::OtherMessage(at)) => Err(replaced(&format!(
                "the log has another message at offset {at} than the archive, so it was truncated or replaced"
            )))?,
        }
        Ok(())
    }
}

/// Returns the error for a log that the archive cannot continue.
pub(crate) fn replaced(reason: &str) -> Setback {
    Setback::Replaced(format!("{reason}; {RESTART}"))
}

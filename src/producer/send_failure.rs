//! Describes why the messages of a partition were not acknowledged.

use crate::cluster::{BrokerAddress, TopicPartition};
use crate::error::{Error, ErrorCode};

/// Advice for a denied topic. A broker also denies a missing topic that the user may not create.
pub const GRANT_WRITE: &str =
    "grant WRITE on the topic to the user of this client, and create the topic if it is missing";

/// A failure to send the messages of one partition.
#[derive(Clone, Debug)]
pub struct SendFailure {
    pub kind: FailureKind,
    pub reason: String,
    /// The number of the message that no retry can send, if that is known.
    pub message: Option<u64>,
}

/// Classifies a failure by what can fix it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// A retry with new metadata can succeed.
    Temporary,
    /// The broker has no code for the cause, which is usually temporary.
    Unexplained,
    /// The request got no response or timed out, possibly because of its size.
    Lost,
    /// A smaller message set can succeed.
    TooLarge,
    /// The broker rejects one of the messages, and does not name it.
    InvalidMessage,
    /// The request has headers, and the broker is too old for them.
    Headers,
    /// No retry can succeed.
    Permanent,
}

impl FailureKind {
    /// Returns whether a retry with new metadata can succeed.
    pub(super) fn is_retriable(self) -> bool {
        matches!(self, Self::Temporary | Self::Unexplained | Self::Lost)
    }
}

impl SendFailure {
    pub(super) fn new(kind: FailureKind, reason: String) -> Self {
        Self {
            kind,
            reason,
            message: None,
        }
    }

    /// Describes an error before the messages were sent.
    pub(super) fn of_connection(error: &Error) -> Self {
        let kind = if error.is_retriable() {
            FailureKind::Temporary
        } else {
            FailureKind::Permanent
        };
        Self::new(kind, error.chain())
    }

    /// Describes the error of a Produce request.
    pub(super) fn of_request(error: &Error) -> Self {
        match error {
            Error::Broker { .. } => Self::new(FailureKind::Lost, error.chain()),
            Error::InvalidArgument {
                name: "message", ..
            } => Self::new(FailureKind::Headers, error.chain()),
            _ => Self::of_connection(error),
        }
    }

    /// Describes the error code in a response.
    pub(super) fn of_code(
        leader: &BrokerAddress,
        partition: &TopicPartition,
        code: ErrorCode,
    ) -> Self {
        let (kind, advice) = match code {
            ErrorCode::CorruptMessage | ErrorCode::InvalidRecord => (
                FailureKind::InvalidMessage,
                Some("a compacted topic needs a key in every message"),
            ),
            ErrorCode::InvalidTimestamp => (FailureKind::InvalidMessage, None),
            ErrorCode::MessageTooLarge => (
                FailureKind::TooLarge,
                Some(
                    "raise max.message.bytes of the topic (before Kafka 0.10.1, first replica.fetch.max.bytes of the \
                     brokers), or make the message smaller with compression",
                ),
            ),
            ErrorCode::RecordListTooLarge => (FailureKind::TooLarge, None),
            ErrorCode::TopicAuthorizationFailed => (FailureKind::Permanent, Some(GRANT_WRITE)),
            // The leader has appended the set, and a smaller one may replicate in time.
            ErrorCode::RequestTimedOut => (FailureKind::Lost, None),
            ErrorCode::UnknownServerError => (FailureKind::Unexplained, None),
            _ if code.is_retriable() => (FailureKind::Temporary, None),
            _ => (FailureKind::Permanent, None),
        };
        let advice = advice.map(|it| format!("; {it}")).unwrap_or_default();
        let reason = format!("broker {leader} refused messages for {partition}: {code}{advice}");
        Self::new(kind, reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_replication_counts_as_a_lost_request() {
        // Otherwise each retry would append the same large request again.
        let leader = "localhost:9092".parse().unwrap();
        let partition = TopicPartition::new("t", 0);
        let failure = SendFailure::of_code(&leader, &partition, ErrorCode::RequestTimedOut);
        assert_eq!(failure.kind, FailureKind::Lost);
    }
}

//! The failures of an attempt to archive a partition.

use std::io;

use kafka_zk_consumer::Error;

/// Why an attempt has not finished a partition.
#[derive(Clone, Debug)]
pub(super) enum Setback {
    /// Another worker has the lock, or has committed first.
    OtherWorker,
    /// The log or the stage has changed unexpectedly. The text is the error if that does not end.
    Changed(String),
    /// The log ends before the archive. It counts as replaced if that does not end.
    Shortened(String),
    /// The topic or its log is another one, within the same cluster. The topic can start again.
    Replaced(String),
    /// A server has not responded in time, or this process was suspended.
    TimedOut(String),
    /// The request for the offsets of the log has failed, with this cause.
    Unreachable(String),
    /// No message has arrived for a short time, so other partitions go first.
    Silent,
    /// A signal, or the failure of another partition, has ended the pass.
    Postponed,
    Failed(String),
}

impl Setback {
    /// Converts the error of a request for offsets. A starting broker omits topics for a moment.
    pub(super) fn of_lookup(error: &Error) -> Self {
        if error.is_retriable() || matches!(error, Error::UnknownTopic { .. }) {
            return Self::Unreachable(error.chain());
        }
        Self::Failed(error.chain())
    }
}

impl From<io::Error> for Setback {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<Error> for Setback {
    fn from(error: Error) -> Self {
        match error {
            // A range is no longer within its log.
            Error::InvalidArgument { reason, .. } => Self::Changed(reason),
            Error::UnknownTopic { topic, .. } => Self::Failed(format!(
                "topic {topic} was deleted during the run, or the cluster is starting"
            )),
            error if error.is_retriable() => Self::TimedOut(error.chain()),
            error => Self::Failed(error.chain()),
        }
    }
}

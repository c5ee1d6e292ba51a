//! Failures of the tool, with their exit status.

use std::collections::BTreeSet;
use std::error::Error;
use std::iter;

use kafka_zk_consumer::StreamError;
use kafka_zk_consumer::for_kzc::ArgumentFault;
use kafka_zk_consumer::protocol::ErrorCode;

use crate::cli::commit_record::OFFSETS_TOPIC;
use crate::cli::printable::printable;

/// A failure that ends the tool. Its text is printed on standard error.
///
/// The text keeps its line breaks, so a path or a value in it must be [`printable`].
#[derive(Debug)]
pub(crate) enum ExitError {
    /// The command line or the configuration is invalid.
    Usage(String),
    /// The run failed.
    Runtime(String),
    /// The run failed, because the brokers deny a right on the group.
    GroupDenied(String),
    /// A check ran and found problems.
    Unhealthy(String),
}

impl ExitError {
    /// Wraps an error of the command line or the configuration.
    pub(crate) fn usage(error: &dyn Error) -> Self {
        Self::Usage(chain(error))
    }

    /// Wraps an error of the library, which checks some of the configuration late.
    pub(crate) fn library(error: &kafka_zk_consumer::Error) -> Self {
        use kafka_zk_consumer::Error::{
            Coordinator, InvalidArgument, InvalidConfig, Refused, UnknownGroup, UnknownTopic,
        };
        match error {
            // The prefix of the library would repeat the first words.
            InvalidArgument {
                reason,
                fault: Some(ArgumentFault::TopicName(_)),
                ..
            } => Self::Usage(printable(reason)),
            InvalidArgument { .. } | InvalidConfig { .. } => Self::Usage(printable(&error.chain())),
            UnknownGroup { .. } => Self::Runtime(format!(
                "{}\n`kzc groups list` shows the groups: \
                 those of KafkaConsumer with --bootstrap-server, and the others with --zookeeper",
                printable(&error.to_string())
            )),
            UnknownTopic { topic, nearest } if topic == OFFSETS_TOPIC => {
                let hint = if nearest.as_ref() == Some(topic) {
                    "it exists, but the filter omits it; to read it, use --topic"
                } else {
                    "the brokers create it when a group first uses offsets.storage=kafka"
                };
                Self::Runtime(format!("no topic matches {topic}; {hint}"))
            }
            Coordinator {
                code: Some(code), ..
            }
            | Refused { code, .. }
                if *code == ErrorCode::GroupAuthorizationFailed =>
            {
                Self::GroupDenied(printable(&error.chain()))
            }
            _ => Self::Runtime(printable(&error.chain())),
        }
    }

    /// Wraps an error of a stream. The library logs the details of a bad message or a missing offset.
    pub(crate) fn stream(error: &StreamError) -> Self {
        use StreamError::{Corrupt, NoOffset, TooLarge};
        Self::Runtime(match error {
            // A skip is not always the right fix, for example for a topic that was created again.
            Corrupt {
                topic_partition,
                offset,
                reason,
            } => format!(
                "stopped before offset {offset} of {topic_partition}; the message is corrupt: {}; \
                 to skip bad messages, pass --property on.bad.message=skip",
                printable(reason)
            ),
            // The advice to skip must not be the only one for an intact message.
            TooLarge {
                topic_partition,
                offset,
                ..
            } => format!(
                "stopped before offset {offset} of {topic_partition}; to read the message, raise the limit that \
                 the error above names; to skip bad messages, pass --property on.bad.message=skip"
            ),
            NoOffset {
                topic_partition, ..
            } => format!("stopped, because {topic_partition} has no start offset"),
            _ => printable(&error.to_string()),
        })
    }

    /// Wraps an error that occurred while `doing` something.
    pub(crate) fn runtime(doing: &str, error: &dyn Error) -> Self {
        Self::Runtime(format!("{}: {}", printable(doing), chain(error)))
    }

    /// Returns the failure of a last step, after that of the run if there is one.
    pub(crate) fn after(run: Result<(), Self>, text: String) -> Self {
        Self::Runtime(match run {
            Ok(()) => text,
            Err(first) => format!("{}\n{text}", first.text()),
        })
    }

    /// Fails with each different text of `failures`. The status is 2 if one of them has it.
    pub(crate) fn all(failures: impl IntoIterator<Item = Self>) -> Result<(), Self> {
        let mut failures = Vec::from_iter(failures);
        if failures.len() < 2 {
            return failures.pop().map_or(Ok(()), Err);
        }
        let mut seen = BTreeSet::new();
        let texts = failures
            .iter()
            .map(Self::text)
            .filter(|it| seen.insert(*it));
        let text = Vec::from_iter(texts).join("\n");
        if failures.iter().any(|it| matches!(it, Self::Usage(_))) {
            return Err(Self::Usage(text));
        }
        Err(Self::Runtime(text))
    }

    pub(crate) fn status(&self) -> u8 {
        match self {
            Self::Runtime(_) | Self::GroupDenied(_) => 1,
            Self::Usage(_) => 2,
            Self::Unhealthy(_) => 3,
        }
    }

    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Usage(text)
            | Self::Runtime(text)
            | Self::GroupDenied(text)
            | Self::Unhealthy(text) => text,
        }
    }
}

impl From<kafka_zk_consumer::Error> for ExitError {
    fn from(error: kafka_zk_consumer::Error) -> Self {
        Self::library(&error)
    }
}

/// Returns the error and all its sources in one line.
fn chain(error: &dyn Error) -> String {
    let errors = iter::successors(Some(error), |&error| error.source());
    printable(&Vec::from_iter(errors.map(ToString::to_string)).join(": "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn a_corrupt_message_has_its_reason_before_the_skip() {
        let failure = ExitError::stream(&StreamError::Corrupt {
            topic_partition: kafka_zk_consumer::TopicPartition::new("t", 0),
            offset: 5,
            reason: String::from("a cause with its own advice"),
        });
        let (cause, _) = failure.text().split_once("on.bad.message=skip").unwrap();
        assert!(cause.contains("a cause with its own advice"), "{cause}");
    }

    #[test]
    fn text_contains_all_sources() {
        let error = kafka_zk_consumer::Error::Thread {
            name: String::from("x"),
            source: io::Error::other("none left"),
        };
        let failure = ExitError::runtime("starting", &error);
        assert_eq!(
            failure.text(),
            "starting: could not start thread x: none left"
        );
    }
}

//! Reports all missing topics of a command line at once.

use std::collections::BTreeMap;

use kafka_zk_consumer::admin::{GroupAdmin, PartitionLog};
use kafka_zk_consumer::{ConsumerConfig, Error, TopicPartition};

use crate::cli::exit_error::ExitError;

/// Wraps an error of the library. If it names the first missing one of `topics`, adds a line for each other one.
pub(crate) fn with_missing_topics(
    error: &Error,
    topics: &[String],
    config: &ConsumerConfig,
) -> ExitError {
    let mut failure = ExitError::library(error);
    let (Error::UnknownTopic { topic, .. } | Error::TopicDenied { topic, .. }) = error else {
        return failure;
    };
    let others = Vec::from_iter(topics.iter().filter(|it| *it != topic).cloned());
    if let Some(admin) = others
        .first()
        .and_then(|_| GroupAdmin::connect(config).ok())
    {
        for error in find_topics(&admin, others).1 {
            failure = ExitError::after(Err(failure), ExitError::from(error).text().into());
        }
    }
    failure
}

/// Returns the partitions of the topics that are neither missing nor denied, and the errors of the others.
pub(crate) fn find_topics(
    admin: &GroupAdmin,
    mut names: Vec<String>,
) -> (BTreeMap<TopicPartition, PartitionLog>, Vec<Error>) {
    let mut failures = Vec::new();
    while !names.is_empty() {
        let error = match admin.topics(&names) {
            Ok(logs) => return (logs, failures),
            Err(error) => error,
        };
        match &error {
            Error::UnknownTopic { topic, .. } | Error::TopicDenied { topic, .. }
                if names.contains(topic) =>
            {
                names.retain(|it| it != topic)
            }
            // Each further request could wait for the same timeout.
            _ => names.clear(),
        }
        failures.push(error);
    }
    (BTreeMap::new(), failures)
}

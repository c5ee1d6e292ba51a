//! Finds the topics, partitions or ranges that the options select.

use std::collections::BTreeSet;

use kafka_zk_consumer::{TopicFilter, TopicPartition};

use crate::cli::consume_arguments::ConsumeArguments;
use crate::cli::exit_error::ExitError;
use crate::cli::files::ranges_file::RangesFile;
use crate::cli::printable::printable;
use crate::cli::session::Subscription;

/// Returns the topics, partition or ranges to read. Fails if a regular expression or the file is invalid.
pub(super) fn subscription(arguments: &ConsumeArguments) -> Result<Subscription, ExitError> {
    let streams = arguments.common.streams;
    let topics = &arguments.topics;
    if let Some(path) = &topics.ranges {
        return Ok(Subscription::Ranges(RangesFile::read(path)?, streams));
    }
    let filter = match (&topics.whitelist, &topics.blacklist) {
        (Some(regex), _) => TopicFilter::whitelist(regex),
        (None, Some(regex)) => TopicFilter::blacklist(regex),
        (None, None) => return of_topics(arguments),
    };
    filter
        .map(|filter| Subscription::Filter(filter, streams))
        .map_err(|error| ExitError::usage(&error))
}

fn of_topics(arguments: &ConsumeArguments) -> Result<Subscription, ExitError> {
    let topics = Vec::from_iter(BTreeSet::from_iter(arguments.topics.topic.iter().cloned()));
    if let Some(topic) = topics.iter().find(|it| it.contains([',', '|', '*'])) {
        return Err(ExitError::Usage(format!(
            "invalid topic name `{}`: --topic takes one name; for several topics, repeat it or pass --include",
            printable(topic)
        )));
    }
    let streams = arguments.common.streams;
    Ok(match arguments.partition {
        Some(number) => {
            let partitions = topics.into_iter().map(|it| TopicPartition::new(it, number));
            Subscription::Partitions(partitions.collect(), 1)
        }
        None => Subscription::Topics(topics, streams),
    })
}

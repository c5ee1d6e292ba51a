//! `kzc topics`: prints the brokers and the offset range of each partition.

use std::collections::{BTreeMap, BTreeSet};

use kafka_zk_consumer::admin::{GroupAdmin, PartitionLog};
use kafka_zk_consumer::for_kzc::encode_name;
use kafka_zk_consumer::{Error, TopicPartition};
use serde::Serialize;

use crate::cli::commands::admin::arguments::TopicsArguments;
use crate::cli::commands::admin::table::{print_lines, print_table};
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;

pub(crate) fn topics(arguments: &TopicsArguments) -> Result<(), ExitError> {
    let config = arguments.cluster.settings()?.config;
    let names = [&arguments.topics[..], &arguments.topic].concat();
    let admin = GroupAdmin::connect(&config)?;
    if names.is_empty() {
        return print(&admin.topics(&[])?, arguments);
    }
    let (logs, failures) = find_topics(&admin, names);
    if !logs.is_empty() {
        print(&logs, arguments)?;
    }
    ExitError::all(failures.into_iter().map(with_list_tip))
}

/// Returns the partitions of the topics that are neither missing nor denied, and the errors of the others.
pub(super) fn find_topics(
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

/// Explains a list such as `a,b`, which `kafka-topics` accepts. No topic has a comma in its name.
fn with_list_tip(error: Error) -> ExitError {
    match error {
        Error::UnknownTopic { topic, .. } if topic.contains(',') => ExitError::Runtime(format!(
            "no topic matches {}; to name several topics, repeat --topic",
            printable(&topic)
        )),
        error => error.into(),
    }
}

#[derive(Serialize)]
struct LogRow<'a> {
    topic: &'a str,
    partition: i32,
    leader: Option<i32>,
    replicas: &'a [i32],
    isr: &'a [i32],
    earliest: Option<i64>,
    latest: Option<i64>,
}

fn print(
    logs: &BTreeMap<TopicPartition, PartitionLog>,
    arguments: &TopicsArguments,
) -> Result<(), ExitError> {
    if arguments.list {
        let names = BTreeSet::from_iter(logs.keys().map(|it| it.topic()));
        return print_lines(names.into_iter().map(encode_name));
    }
    let rows = logs.iter().map(|(name, log)| LogRow {
        topic: name.topic(),
        partition: name.partition(),
        leader: log.leader,
        replicas: &log.replicas,
        isr: &log.isr,
        earliest: log.start,
        latest: log.end,
    });
    let columns = "topic partition leader replicas isr earliest latest";
    print_table(columns, &Vec::from_iter(rows), arguments.format)
}

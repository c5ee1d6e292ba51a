//! `kzc topics`: prints the brokers and the offset range of each partition.

use std::collections::{BTreeMap, BTreeSet};

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::admin::{GroupAdmin, PartitionLog};
use kafka_zk_consumer::json_object::JsonObject;
use kafka_zk_consumer::quoting::encode_name;

use crate::cli::commands::admin::arguments::TopicsArguments;
use crate::cli::commands::admin::table::{print_lines, print_table};
use crate::cli::exit_error::ExitError;
use crate::cli::missing_topics::find_topics;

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
    ExitError::all(failures.into_iter().map(ExitError::from))
}

fn print(
    logs: &BTreeMap<TopicPartition, PartitionLog>,
    arguments: &TopicsArguments,
) -> Result<(), ExitError> {
    if arguments.list {
        let names = BTreeSet::from_iter(logs.keys().map(|it| it.topic()));
        return print_lines(names.into_iter().map(encode_name));
    }
    let rows = logs.iter().map(|(name, log)| {
        JsonObject::new()
            .with("topic", name.topic())
            .with("partition", name.partition())
            .with("leader", log.leader)
            .with("replicas", log.replicas.clone())
            .with("isr", log.isr.clone())
            .with("earliest", log.start)
            .with("latest", log.end)
    });
    let columns = "topic partition leader replicas isr earliest latest";
    print_table(columns, &Vec::from_iter(rows), arguments.format)
}

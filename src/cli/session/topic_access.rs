//! Infers from a connector's statistics whether the brokers deny its topics.
//!
//! The streams then stay silent, so `--timeout-ms 5000` would end the run after 5 s as for an empty topic.
//!
//! A filter can match topics of other users, because ZooKeeper lists them all. So a run with a filter tolerates denied
//! topics while it has an allowed one.

use std::collections::BTreeSet;

use kafka_zk_consumer::monitoring::{ConnectorState, Event, PartitionStats};
use kafka_zk_consumer::{ConsumerConnector, TopicPartition};

/// Returns whether the brokers deny a named topic, or all topics of a filter. The connector must not be shut down yet.
pub(crate) fn is_denied(connector: &ConsumerConnector, has_filter: bool) -> bool {
    // `is_consuming` is false after a denial, during a rebalance, or with a blocked stream, which the tool never has.
    // So it shows a denial if no rebalance runs, which we check both before and after reading the statistics.
    let is_settled = || matches!(connector.state(), ConnectorState::Consuming { .. });
    let was_settled = is_settled();
    let stats = connector.stats();
    let denied = stats.partitions.iter().filter(|it| it.is_denied());
    let denied_topics = BTreeSet::from_iter(denied.map(|it| it.topic_partition.topic()));
    let is_allowed = |it: &PartitionStats| !denied_topics.contains(it.topic_partition.topic());
    if has_filter && stats.partitions.iter().any(is_allowed) {
        return false;
    }
    was_settled && !stats.is_consuming && is_settled()
}

/// Returns whether a commit has failed only for denied partitions of a filter, of which nothing was read.
pub(crate) fn is_harmless_denial(
    failed_commit: &Event,
    connector: &ConsumerConnector,
    has_filter: bool,
) -> bool {
    let mut unread = connector.stats().partitions;
    unread.retain(|it| it.is_denied() && it.high_watermark.is_none());
    let is_unread =
        |partition: &TopicPartition| unread.iter().any(|it| it.topic_partition == *partition);
    match failed_commit {
        Event::CommitFailed { partitions, .. } => has_filter && partitions.iter().all(is_unread),
        _ => false,
    }
}

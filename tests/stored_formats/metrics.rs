//! The metrics with their types and labels, on which dashboards and stored time series depend.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::monitoring::{StatsSnapshot, prometheus_text};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

use crate::wait::{LIMIT, wait_for};

#[test]
fn metrics_keep_their_names_types_and_labels() {
    let text = prometheus_text(&[(&[], &snapshot_with_all_values())]);
    let mut lines = BTreeSet::new();
    for family in text.lines().filter_map(|it| it.strip_prefix("# TYPE ")) {
        let (name, kind) = family.split_once(' ').unwrap();
        let labels = label_names(&text, name).join(", ");
        if labels.is_empty() {
            lines.insert(format!("{name}: {kind}"));
        } else {
            lines.insert(format!("{name}: {kind} by {labels}"));
        }
    }
    let listed = BTreeSet::from_iter(include_str!("metrics.txt").lines().map(String::from));
    let differences = Vec::from_iter(lines.symmetric_difference(&listed));
    assert!(
        differences.is_empty(),
        "add a new metric to metrics.txt, and restore a changed one: {differences:?}"
    );
}

fn label_names<'a>(text: &'a str, metric: &str) -> Vec<&'a str> {
    let start = format!("{metric}{{");
    let sample = text.lines().find_map(|it| it.strip_prefix(&start));
    let sample = sample.unwrap_or_else(|| panic!("{metric} has no sample:\n{text}"));
    let pairs = sample.split(',').filter_map(|it| it.split_once('='));
    pairs.map(|(name, _)| name).collect()
}

/// An unknown value would have no sample, and so no labels.
fn snapshot_with_all_values() -> StatsSnapshot {
    let builder = EmbeddedCluster::builder().topic("orders", 1, 1);
    let cluster = builder.start().unwrap();
    cluster.produce("orders", 0, ["1", "2"]).unwrap();
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("readers")
        .set("auto.offset.reset", "smallest")
        .stop_at_end(true);
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    let _stream = connector.create_message_stream("orders").unwrap();
    let mut snapshot = wait_for(LIMIT, "the lag and the end of the job", || {
        let snapshot = connector.stats();
        let partition = snapshot.partitions.first()?;
        let values = [partition.lag(), partition.remaining(), snapshot.remaining];
        values.iter().all(Option::is_some).then_some(snapshot)
    });
    snapshot.partitions[0].stopped_at = Some(0);
    snapshot.partitions[0].oldest_unacknowledged = Some((0, Duration::ZERO));
    snapshot
}

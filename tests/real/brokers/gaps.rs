//! Jobs on logs whose last offsets have no messages, and on tiered storage, which can look the same.

use std::fs;
use std::path::Path;

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::configuration::IsolationLevel;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::OffsetTime;

use crate::kit::*;
use crate::support::*;

pub(crate) fn job_waits_for_tiered_storage(version: &'static str) {
    let node = KRaftNode::start_tiered(version);
    let settings = [
        ("remote.storage.enable", "true"),
        ("retention.ms", "-1"),
        ("local.retention.bytes", "1"),
        ("segment.bytes", "1048576"),
    ];
    wait_until(LIMIT, "a new topic", || {
        node.open()
            .create_topic_with("orders", 1, &settings)
            .is_ok()
    });
    // Each message gets its own segment.
    let value = "x".repeat(600_000);
    (0..3).for_each(|_| append(&node, &[&value]));
    let first = node.partition_folder("orders", 0).join(segment(0));
    wait_until(3 * LIMIT, "a segment in tiered storage", || !first.exists());

    let connector = connect(broker_config(&node.servers(), "g").stop_at_end(true));
    let job = node.stall_remote_reads(|| {
        let job = Reader::start(streams(&connector, "orders", 1));
        wait_for_event(&connector.events(), "a stall", |event| {
            matches!(event, Event::FetchStalled { offset: 0, reason, .. } if reason.starts_with("tiered storage"))
        });
        assert_eq!(connector.stats().partitions[0].fetched, Some(0));
        job
    });
    job.until("the end of the job", Reader::has_ended);
    assert_eq!(job.errors(), []);
    assert_eq!(job.offsets("orders", 0), [0, 1, 2]);
    shut_down(&connector);
    assert_eq!(
        coordinated_offsets(&node.servers(), "g", "orders", 1),
        [Some(3)]
    );
}

pub(crate) fn job_ends_at_a_gap_or_a_marker(version: KafkaVersion) {
    let mut cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 1, 1);
    produce_to(&cluster, "orders", 0, 0..3);
    cluster.broker(0).stop();
    leave_gap(&cluster.broker(0).partition_folder("orders", 0));
    cluster.broker(0).restart();
    cluster.wait_for_leaders("orders");
    let settings = || zookeeper_config(&cluster.connect_string(), "g");
    assert_job(&cluster.broker_list(), settings(), &[0, 1, 2], GAP_END);
    if version >= KafkaVersion::V0_11_0_3 {
        assert_jobs_end_at_markers(&cluster.broker_list(), settings);
    }
}

pub(crate) fn job_without_zookeeper_ends_at_a_gap_or_a_marker(version: &'static str) {
    let mut node = KRaftNode::start(version);
    node.create("orders", 1);
    append(&node, &["0", "1", "2"]);
    let folder = node.partition_folder("orders", 0);
    node.bounce(|| leave_gap(&folder));
    let settings = || broker_config(&node.servers(), "g");
    assert_job(&node.address(), settings(), &[0, 1, 2], GAP_END);
    assert_jobs_end_at_markers(&node.address(), settings);
}

const GAP_END: i64 = 10;

/// Adds an empty active segment, as after a cleaner has removed the last tombstones before it (KAFKA-17076).
pub(super) fn leave_gap(partition_folder: &Path) {
    fs::write(partition_folder.join(segment(GAP_END)), "").unwrap();
}

fn assert_jobs_end_at_markers(address: &str, settings: impl Fn() -> ConsumerConfigBuilder) {
    let settings = || settings().isolation_level(IsolationLevel::ReadCommitted);
    let begin = |id| Transaction::of(address, id, "orders", 0, &RecordBatch::of(&["x"]));
    begin("committed").commit();
    assert_job(address, settings(), &[GAP_END], GAP_END + 2);
    begin("aborted").abort();
    assert_job(address, settings(), &[], GAP_END + 4);
}

/// Waits until the log ends at `end`. Then a job must deliver `offsets`, and commit `end`.
#[track_caller]
fn assert_job(address: &str, settings: ConsumerConfigBuilder, offsets: &[i64], end: i64) {
    let broker =
        SimpleConsumer::new(address.parse().unwrap(), SimpleConsumerOptions::default()).unwrap();
    wait_until(LIMIT, "the end of the log", || {
        let latest = broker.earliest_or_latest_offset(&orders(0), OffsetTime::Latest);
        latest.is_ok_and(|latest| latest == end)
    });
    let connector = connect(settings.stop_at_end(true));
    let job = Reader::read_to_the_end(streams(&connector, "orders", 1));
    assert_eq!(job.errors(), []);
    assert_eq!(job.offsets("orders", 0), offsets);
    shut_down(&connector);
    assert_eq!(connector.stats().partitions[0].committed, Some(end));
}

pub(super) fn append(node: &KRaftNode, values: &[&str]) {
    let batch = RecordBatch::of(values).encode(None);
    wait_until(LIMIT, "a leader", || {
        node.open().produce_batch("orders", 0, None, &batch).is_ok()
    });
}

fn segment(base_offset: i64) -> String {
    format!("{base_offset:020}.log")
}

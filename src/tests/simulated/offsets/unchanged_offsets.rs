//! Commits of the application that omit the offsets which Kafka has.

use crate::config::{GroupCoordination, OffsetsStorage};
use crate::embedded::ResponseFault;
use crate::tests::kit::*;
use crate::tests::simulator::before_requests;

#[test]
fn a_commit_writes_changed_offsets_and_lists_all() {
    with_each_store(|cluster, connector, stream| {
        assert_eq!(written_by_commit(connector, stream, [2, 2, 2]), 0);
        cluster.produce(TOPIC, 1, ["2"]).unwrap();
        take(stream, 1);
        assert_eq!(written_by_commit(connector, stream, [2, 3, 2]), 1);
    });
}

#[test]
fn all_offsets_are_written_again_after_the_interval() {
    with_each_store(|_, connector, stream| {
        sleep(seconds(8));
        assert_eq!(written_by_commit(connector, stream, [2, 2, 2]), 0);
        sleep(seconds(2));
        assert_eq!(written_by_commit(connector, stream, [2, 2, 2]), 3);
        assert_eq!(written_by_commit(connector, stream, [2, 2, 2]), 0);
    });
}

#[test]
fn a_seek_back_is_written_after_an_unknown_outcome() {
    with_each_store(|cluster, connector, stream| {
        cluster.produce(TOPIC, 1, ["2"]).unwrap();
        take(stream, 1);
        // The coordinator stores offset 3, but its response is cut off.
        let fault = before_requests(|api, _| {
            (api == Api::OffsetCommit).then_some(ResponseFault::HalfFrame)
        });
        stream.commit().unwrap_err();
        drop(fault);
        assert_eq!(next_start(connector, 1), Some(3));
        connector.seek(&orders(1), 2).unwrap();
        assert_eq!(written_by_commit(connector, stream, [2, 2, 2]), 1);
    });
}

#[test]
fn a_commit_replaces_the_text_of_an_unchanged_offset() {
    simulate(|| {
        let cluster = start(modern(), 3);
        let (connector, mut stream) = committed(in_kafka(&cluster));
        let with_text = [(orders(0), 2, String::from("note"))];
        connector.commit_offsets_with_metadata(with_text).unwrap();
        assert_eq!(written_by_commit(&connector, &mut stream, [2, 2, 2]), 1);
    });
}

#[test]
fn a_commit_restores_expired_offsets_after_the_interval() {
    simulate(|| {
        let cluster = start(modern(), 3);
        let (connector, mut stream) = committed(in_kafka(&cluster));
        cluster.age_offsets(seconds(8 * 24 * 3600)).unwrap();
        assert_eq!(next_start(&connector, 0), None);
        sleep(seconds(10));
        assert_eq!(written_by_commit(&connector, &mut stream, [2, 2, 2]), 3);
    });
}

#[test]
fn the_first_commit_of_an_assignment_writes_all_offsets() {
    simulate(|| {
        let cluster = start(modern(), 3);
        committed(in_kafka(&cluster)).0.shutdown();
        let (connector, mut stream) = join(in_kafka(&cluster));
        assert_eq!(written_by_commit(&connector, &mut stream, [2, 2, 2]), 3);
    });
}

/// Runs `test` with a member that has just committed, for each way to store offsets in Kafka.
fn with_each_store(test: fn(&SimulatedCluster, &ConsumerConnector, &mut MessageStream)) {
    for (coordination, is_dual) in [
        (GroupCoordination::ZooKeeper, false),
        (GroupCoordination::ZooKeeper, true),
        (GroupCoordination::Kafka, false),
    ] {
        println!("members in {coordination}, dual commits: {is_dual}");
        simulate(move || {
            let cluster = start(modern(), 3);
            let config = in_kafka(&cluster)
                .group_coordination(coordination)
                .dual_commit_enabled(is_dual);
            let (connector, mut stream) = committed(config);
            test(&cluster, &connector, &mut stream);
        });
    }
}

fn in_kafka(cluster: &SimulatedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .zookeeper_connect(cluster.connect_string())
        .group_coordination(GroupCoordination::ZooKeeper)
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
        .auto_commit_enable(false)
        .auto_commit_interval(seconds(10))
        .offsets_commit_max_retries(0)
}

/// Joins, and commits the two messages of each partition.
fn committed(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, mut stream) = join(config);
    take(&mut stream, 6);
    assert_eq!(written_by_commit(&connector, &mut stream, [2, 2, 2]), 3);
    (connector, stream)
}

/// Commits, and checks that the result and the store have the `expected` offsets. Returns the number of records.
#[track_caller]
fn written_by_commit(
    connector: &ConsumerConnector,
    stream: &mut MessageStream,
    expected: [i64; 3],
) -> u64 {
    let before = connector.stats().kafka_commits;
    let listed = Vec::from_iter((0..).map(orders).zip(expected));
    assert_eq!(stream.commit().unwrap(), listed);
    let stored = [0, 1, 2].map(|it| next_start(connector, it));
    assert_eq!(stored, expected.map(Some));
    connector.stats().kafka_commits - before
}

//! Offsets stored in Kafka.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{Api, BrokerVersion, EmbeddedCluster, ResponseFault};
use kafka_zk_consumer::protocol::ErrorCode;

use crate::kit::kafka_offsets::*;
use crate::kit::*;
use crate::support::*;

#[test]
fn reports_an_unusable_broker_once() {
    // The search for the coordinator and the leader finder both read the registrations.
    let cluster = cluster_with_orders(1, 1);
    cluster.shell().create("/brokers/ids/x", "{}").unwrap();
    let connector = connect(steady_config(&cluster, "g").offsets_storage(OffsetsStorage::Kafka));
    let mut stream = connector.create_message_stream("orders").unwrap();
    next(&mut stream).unwrap();
    assert_eq!(connector.stats().unusable_znodes, 1);
}

#[test]
fn commits_survive_the_death_of_each_coordinator() {
    let cluster = quick_cluster().brokers(3).topic("orders", 1, 3);
    let cluster = cluster.offsets_topic(3, 3).start().unwrap();
    let groups: Vec<(String, AtomicI64)> = (0..8)
        .map(|number| (format!("group-{number}"), AtomicI64::new(0)))
        .collect();
    let stop = AtomicBool::new(false);
    let wait_for_commits = || {
        let before: Vec<i64> = groups
            .iter()
            .map(|it| it.1.load(Ordering::SeqCst))
            .collect();
        wait_until(LIMIT, "commits of every group", || {
            let mut pairs = groups.iter().zip(&before);
            assert!(!stop.load(Ordering::SeqCst), "a failed commit");
            pairs.all(|((_, last), before)| last.load(Ordering::SeqCst) > before + 5)
        });
    };
    thread::scope(|scope| {
        let (cluster, stop) = (&cluster, &stop);
        let _stop = StopAtEnd(stop);
        for (group, last) in &groups {
            scope.spawn(move || commit_continuously(cluster, group, last, stop));
        }
        for broker in 0..3 {
            wait_for_commits();
            cluster.kill(broker).unwrap();
            wait_for_commits();
            cluster.restart(broker).unwrap();
            wait_until(LIMIT, "in-sync replicas", || {
                let description = cluster.describe();
                let mut partitions = description.partitions.iter();
                partitions.all(|partition| partition.isr.len() == 3)
            });
        }
    });
    let furthest = groups.iter().map(|it| it.1.load(Ordering::SeqCst)).max();
    for _ in 0..=furthest.unwrap() / 500 {
        cluster.produce("orders", 0, ["x"; 500]).unwrap();
    }
    for (group, last) in groups {
        let first = read_some(in_kafka(&cluster).group_id(&group), 1);
        assert_eq!(first, last.into_inner(), "of {group}");
    }
}

#[test]
fn confirms_an_unknown_partition_with_a_new_coordinator() {
    // Kafka 0.8.2.2: an error of the coordinator was read as a missing offset.
    let cluster = cluster(1).start().unwrap();
    produce_numbers(&cluster, "orders", 1, 0..10);
    assert_eq!(read_some(in_kafka(&cluster), 4), 0);
    let unknown = ResponseFault::Error(ErrorCode::UnknownTopicOrPartition);
    let spoil = |times| {
        (0..times).for_each(|_| {
            cluster
                .spoil_response(0, Api::OffsetFetch, unknown)
                .unwrap()
        });
    };
    let without_retries = || in_kafka(&cluster).offsets_commit_max_retries(1);
    spoil(2);
    assert_eq!(read_some(without_retries(), 1), 4);
    spoil(3);
    assert_eq!(read_some(without_retries(), 1), 0, "no stored offset");
}

#[test]
fn permanent_coordinator_error_fails_the_start() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        let cluster = cluster(1).version(version).start().unwrap();
        let refused = ResponseFault::Error(ErrorCode::GroupAuthorizationFailed);
        read_nothing(&cluster);
        cluster
            .spoil_response(0, Api::OffsetFetch, refused)
            .unwrap();
        let connector = connect(in_kafka(&cluster));
        let error = connector
            .create_message_streams([("orders", 1)])
            .unwrap_err();
        assert!(error.to_string().contains("code 30"), "{error}");
        connector.shutdown();

        cluster
            .spoil_response(0, Api::FindCoordinator, refused)
            .unwrap();
        let connector = connect(in_kafka(&cluster));
        let error = connector
            .create_message_streams([("orders", 1)])
            .unwrap_err();
        assert_matches!(error, Error::Coordinator { .. });
        assert!(!error.is_retriable());
    }
}

/// Makes the brokers create the offsets topic.
fn read_nothing(cluster: &EmbeddedCluster) {
    let connector = connect(in_kafka(cluster));
    let _streams = streams(&connector, "orders", 1);
}

#[test]
fn first_dual_commit_copies_unchanged_offsets() {
    // Kafka 0.8.2.2: an unchanged offset was not copied to ZooKeeper, so the group later continued at an old one.
    let cluster = cluster(1).start().unwrap();
    produce_numbers(&cluster, "orders", 1, 0..10);
    assert_eq!(read_some(dual(&cluster), 2), 0);
    assert_eq!(read_some(in_kafka(&cluster), 8), 2);
    assert_eq!(stored(&cluster, 0), Some(2));

    let connector = connect(dual(&cluster));
    let _unread = streams(&connector, "orders", 1);
    let partition = orders(0);
    assert_eq!(connector.commit_offsets().unwrap(), [(partition, 10)]);
    assert_eq!(stored(&cluster, 0), Some(10));
}

#[test]
fn retries_explicit_commits_but_not_those_of_the_timer() {
    // Kafka 0.8.2.2: the timer retried commits, and the shutdown did not.
    let cluster = cluster(1).start().unwrap();
    produce_numbers(&cluster, "orders", 1, 0..10);
    read_nothing(&cluster);
    let loading = ResponseFault::Error(ErrorCode::CoordinatorLoadInProgress);
    let spoil = |times| {
        (0..times).for_each(|_| {
            cluster
                .spoil_response(0, Api::OffsetCommit, loading)
                .unwrap()
        });
    };
    let all_spoilt = || cluster.responses_to_spoil(0).unwrap() == 0;

    spoil(2);
    assert_eq!(read_some(in_kafka(&cluster), 2), 0);
    assert!(all_spoilt());

    let connector = connect(
        in_kafka(&cluster)
            .auto_commit_enable(true)
            .auto_commit_interval(LONG),
    );
    let mut stream = only_stream(&connector, "orders");
    assert_eq!(next(&mut stream).unwrap().offset(), 2);
    consume(&mut stream);
    spoil(2);
    connector.shutdown();
    assert!(all_spoilt());

    // The timer must not wait between attempts.
    let timed = in_kafka(&cluster)
        .auto_commit_enable(true)
        .offsets_channel_backoff(LONG);
    let connector = connect(timed);
    let mut stream = only_stream(&connector, "orders");
    assert_eq!(next(&mut stream).unwrap().offset(), 3);
    consume(&mut stream);
    spoil(3);
    wait_until(LIMIT, "three failed commits", || {
        all_spoilt() && connector.stats().commit_failures >= 3
    });
    let before = connector.stats().kafka_commits;
    wait_until(LIMIT, "a commit by the timer", || {
        connector.stats().kafka_commits > before
    });
    connector.shutdown();
    assert_eq!(read_some(in_kafka(&cluster), 1), 4);
}

/// Stops the committing threads, even if the test fails.
struct StopAtEnd<'a>(&'a AtomicBool);

impl Drop for StopAtEnd<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Commits one offset after the other without an error.
fn commit_continuously(
    cluster: &EmbeddedCluster,
    group: &str,
    last: &AtomicI64,
    stop: &AtomicBool,
) {
    let _stop = StopAtEnd(stop);
    let connector = connect(in_kafka(cluster).group_id(group));
    while !stop.load(Ordering::SeqCst) {
        let next = last.load(Ordering::SeqCst) + 1;
        let offset = (orders(0), next);
        let committed = connector.commit_offsets_for([offset.clone()]).unwrap();
        assert_eq!(committed, [offset], "of {group}");
        last.store(next, Ordering::SeqCst);
    }
}

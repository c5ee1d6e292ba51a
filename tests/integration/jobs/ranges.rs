//! Exact ranges, and the ranges that were read.

use std::assert_matches;
use std::ops::Range;
use std::sync::mpsc;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::{Error, TopicPartition};

use super::*;

type Ranges = Vec<(TopicPartition, Range<i64>)>;

fn of_orders(ranges: &[(i32, i64, i64)]) -> Ranges {
    let range = |&(partition, start, end)| (orders(partition), start..end);
    ranges.iter().map(range).collect()
}

#[test]
fn reads_exactly_the_ranges_and_commits_nothing() {
    in_both_modes(3, 0, |cluster| {
        // One request makes one batch, which has parts of several ranges.
        for partition in 0..3 {
            let values = values(partition, 0..20);
            cluster.servers.produce(TOPIC, partition, values).unwrap();
        }
        let connector = connect(cluster.config().stop_at_end(false));
        let ranges = of_orders(&[
            (0, 17, 20),
            (0, 2, 4),
            (0, 4, 5),
            (0, 9, 10),
            (1, 7, 7),
            (2, 0, 2),
        ]);
        let reader = read_all(
            connector
                .create_message_streams_for_ranges(ranges, 2)
                .unwrap(),
        );
        assert_eq!(reader.offsets(TOPIC, 0), [2, 3, 4, 9, 17, 18, 19]);
        assert_eq!(
            (reader.offsets(TOPIC, 2), reader.count(TOPIC)),
            (vec![0, 1], 9)
        );
        connector.shutdown();
        let read = of_orders(&[(0, 2, 5), (0, 9, 10), (0, 17, 20), (2, 0, 2)]);
        assert_eq!(
            (connector.ranges_read(), cluster.committed()),
            (read, vec![None; 3])
        );
    });
}

#[test]
fn no_ranges_end_at_once() {
    in_both_modes(1, 5, |cluster| {
        let streams = connect(cluster.config()).create_message_streams_for_ranges([], 2);
        assert_eq!(read_all(streams.unwrap()).count(TOPIC), 0);
    });
}

#[test]
fn rejects_bad_ranges_before_reading() {
    let cluster = cluster_with_orders(1, 15);
    cluster.set_log_start(TOPIC, 0, 5).unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    for (ranges, part) in [
        (
            &[(0, 14, 16)][..],
            "14..16 is outside the log of orders/0, which has 5..15",
        ),
        (&[(0, 4, 6)], "4..6 is outside the log"),
        (&[(0, -1, -1)], "-1..-1 is outside the log"),
        (&[(0, 9, 8)], "9..8 of orders/0 ends before its start"),
        (
            &[(0, 9, 12), (0, 5, 10)],
            "5..10 and 9..12 of orders/0 overlap",
        ),
        (&[(1, 0, 0)], "orders/1 does not exist"),
    ] {
        let error = connector
            .create_message_streams_for_ranges(of_orders(ranges), 1)
            .unwrap_err();
        assert_matches!(error, Error::InvalidArgument { name: "ranges", .. });
        assert!(error.to_string().contains(part), "{error}");
    }
    assert_eq!(connector.stats().fetch_requests, 0);
}

#[test]
fn a_range_that_expires_during_the_run_is_incomplete() {
    let cluster = cluster_with_orders(1, 100);
    let config = steady_config(&cluster, "g").fetch_message_max_bytes(100);
    let streams = connect(config).create_message_streams_for_ranges(of_orders(&[(0, 0, 100)]), 1);
    cluster.set_log_start(TOPIC, 0, 90).unwrap();
    let reader = Reader::read_to_the_end(streams.unwrap());
    assert_eq!(
        incomplete(&reader),
        [(0, IncompleteReason::MissingMessages)]
    );
}

#[test]
fn the_ranges_of_a_run_follow_its_seeks() {
    let cluster = cluster_with_orders(1, 20);
    let (connector, mut stream) = worker(steady_config(&cluster, "g").stop_at_end(true));
    take(&mut stream, 3);
    connector.seek(&orders(0), 10).unwrap();
    take(&mut stream, 5);
    connector.seek(&orders(0), 13).unwrap();
    connector.shutdown();
    assert_eq!(
        connector.ranges_read(),
        of_orders(&[(0, 0, 3), (0, 10, 13)])
    );
}

#[test]
fn a_message_that_outlasts_a_rebalance_counts_as_read() {
    let cluster = cluster_with_orders(2, 1);
    let config = || {
        steady_config(&cluster, "g")
            .stop_at_end(true)
            .drain_timeout(Duration::ZERO)
    };
    let (connector, mut stream) = worker(config());
    let partition = next(&mut stream).unwrap().partition();
    let _other = worker(config());
    wait_until(LIMIT, "the next assignment", || {
        connector.owned_partitions().len() == 1
    });
    consume(&mut stream);
    assert_eq!(connector.ranges_read(), of_orders(&[(partition, 0, 1)]));
}

#[test]
fn the_commit_hook_gets_the_ranges_and_can_prevent_a_commit() {
    in_both_modes(1, 5, |cluster| {
        let (connector, mut stream) = worker(cluster.config().auto_commit_enable(false));
        take(&mut stream, 2);
        connector.set_commit_hook(|_| Err("disk full".into()));
        let error = stream.commit().unwrap_err();
        assert_eq!(error.chain(), "commit hook failed: disk full");
        assert_eq!(cluster.committed(), [None]);

        let (sender, calls) = mpsc::channel();
        connector.set_commit_hook(move |ranges| Ok(sender.send(ranges.to_vec())?));
        stream.commit().unwrap();
        assert_eq!(Vec::from_iter(calls.try_iter()), [of_orders(&[(0, 0, 2)])]);
        assert_eq!(cluster.committed(), [Some(2)]);
    });
}

/// Reads every `step`th offset of `0..end`. Returns the offsets and the number of fetches.
fn read_every(cluster: &EmbeddedCluster, step: usize, end: i64) -> (Vec<i64>, u64) {
    let wanted = (0..end).step_by(step);
    let ranges: Ranges = wanted.map(|it| (orders(0), it..it + 1)).collect();
    let connector = connect(steady_config(cluster, "g").fetch_message_max_bytes(8 << 20));
    let streams = connector.create_message_streams_for_ranges(ranges.clone(), 1);
    let messages = streams.unwrap().into_iter().flatten();
    let offsets = messages.map(|it| it.unwrap().offset()).collect();
    assert_eq!(connector.ranges_read(), ranges);
    (offsets, connector.stats().fetch_requests)
}

#[test]
fn one_fetch_serves_all_ranges_within_it() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        let cluster = quick_cluster().version(version).topic(TOPIC, 1, 1);
        let cluster = cluster.start().unwrap();
        // The response is queued in several parts, which end between two ranges.
        for _ in 0..100 {
            cluster.produce(TOPIC, 0, [[7; 4000]; 9]).unwrap();
        }
        let (offsets, fetches) = read_every(&cluster, 20, 900);
        assert_eq!(offsets, Vec::from_iter((0..900).step_by(20)));
        assert_eq!(fetches, 1, "{version}");
    }
}

#[test]
fn damage_between_ranges_does_not_stop_the_job() {
    let cluster = cluster_with_orders(1, 0);
    for _ in 0..20 {
        cluster.produce(TOPIC, 0, ["a"]).unwrap();
    }
    for offset in [1, 7, 14] {
        cluster.corrupt(TOPIC, 0, offset).unwrap();
    }
    assert_eq!(read_every(&cluster, 5, 20).0, [0, 5, 10, 15]);
}

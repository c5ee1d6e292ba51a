//! Readers that keep their offsets in a topic that was created again, and only warn.

use crate::StreamError;
use crate::config::{AutoOffsetReset, GroupCoordination, OffsetsStorage};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

const MAX_AGE: Duration = seconds(20);
const WARNING: &str = "topic orders was deleted and created again, but this reader";

#[test]
fn a_reader_without_a_group_warns_once_and_keeps_its_offset() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let log = warnings_of(|| {
            let connector = without_group(&cluster);
            let mut stream = choose(&connector, &[orders(0), orders(1)]);
            take(&mut stream, 4);
            replace_during_pause(&cluster, &connector, 2);
            assert_eq!(take(&mut stream, 1), ["c"]);
        });
        assert_eq!(
            (log.matches(WARNING).count(), log.lines().count()),
            (1, 1),
            "{log}"
        );
    });
}

#[test]
fn the_warning_keeps_queued_messages_and_needs_no_request() {
    simulate(|| {
        let [usual, with_new_topic] = [false, true].map(|is_replaced| {
            let cluster = start(modern(), 1);
            let connector = without_group(&cluster);
            let mut stream = choose(&connector, &[orders(0)]);
            sleep(seconds(1));
            connector.pause(&[orders(0)]).unwrap();
            sleep(seconds(2));
            if is_replaced {
                recreate(&cluster, 1);
            }
            let log = warnings_of(|| sleep(2 * MAX_AGE));
            assert_eq!(log.contains(WARNING), is_replaced, "{log}");
            connector.resume(&[orders(0)]).unwrap();
            sleep(seconds(1));
            let count = requests(&cluster, Api::Metadata);
            (take(&mut stream, 2), count)
        });
        assert_eq!(with_new_topic, usual);
    });
}

#[test]
fn a_seek_into_the_new_topic_outlasts_the_warning() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let connector = without_group(&cluster);
        let mut stream = choose(&connector, &[orders(0)]);
        take(&mut stream, 2);
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(2));
        recreate(&cluster, 1);
        connector.seek(&orders(0), 1).unwrap();
        connector.resume(&[orders(0)]).unwrap();
        assert!(warnings_of(|| sleep(2 * MAX_AGE)).contains(WARNING));
        assert_eq!(take(&mut stream, 2), ["b", "c"]);
    });
}

#[test]
fn a_shorter_new_topic_still_fails_a_reader_without_resets() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.produce(TOPIC, 0, ["2", "3"]).unwrap();
        let config = reader(&cluster).auto_offset_reset(AutoOffsetReset::None);
        let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
        let mut stream = choose(&connector, &[orders(0)]);
        connector.seek(&orders(0), 0).unwrap();
        take(&mut stream, 4);
        let log = warnings_of(|| replace_during_pause(&cluster, &connector, 1));
        assert!(log.contains(WARNING), "{log}");
        let error = stream.next().unwrap().unwrap_err();
        assert!(
            matches!(
                error,
                StreamError::NoOffset {
                    offset: Some(4),
                    ..
                }
            ),
            "{error}"
        );
    });
}

#[test]
fn a_reader_of_chosen_partitions_warns_with_zookeeper() {
    for storage in [OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let log = warnings_of(|| {
                let connector = connect(with_zookeeper(&cluster, storage));
                let mut stream = choose(&connector, &[orders(0)]);
                take(&mut stream, 2);
                replace_during_pause(&cluster, &connector, 1);
                assert_eq!(take(&mut stream, 1), ["c"]);
            });
            assert_eq!(log.matches(WARNING).count(), 1, "{storage}: {log}");
        });
    }
}

#[test]
fn a_member_that_follows_the_topic_gets_no_such_warning() {
    for storage in [
        None,
        Some(OffsetsStorage::ZooKeeper),
        Some(OffsetsStorage::Kafka),
    ] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let log = warnings_of(|| {
                let (connector, mut stream) = join(match storage {
                    Some(storage) => with_zookeeper(&cluster, storage),
                    None => reader(&cluster),
                });
                take(&mut stream, 2);
                replace_during_pause(&cluster, &connector, 1);
                assert_eq!(take(&mut stream, 3), ["a", "b", "c"]);
            });
            assert!(!log.contains(WARNING), "{storage:?}: {log}");
        });
    }
}

#[test]
fn a_new_leader_or_a_shorter_log_causes_no_warning() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2).topic(TOPIC, 1, 2));
        cluster.produce(TOPIC, 0, ["0", "1"]).unwrap();
        let log = warnings_of(|| {
            let connector = without_group(&cluster);
            let mut stream = choose(&connector, &[orders(0)]);
            take(&mut stream, 2);
            cluster.set_log_start(TOPIC, 0, 2).unwrap();
            for leader in [1, 0] {
                cluster.move_leader(TOPIC, 0, leader).unwrap();
                sleep(2 * MAX_AGE);
            }
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
            assert_eq!(take(&mut stream, 1), ["2"]);
        });
        assert_eq!(log, "");
    });
}

#[test]
fn a_topic_that_was_replaced_before_the_start_is_not_new() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let log = warnings_of(|| {
            let connector = without_group(&cluster);
            // The metadata of this call stays in the connector.
            connector.log_ranges([orders(0)]).unwrap();
            recreate(&cluster, 1);
            sleep(2 * MAX_AGE);
            let mut stream = choose(&connector, &[orders(0)]);
            assert_eq!(take(&mut stream, 3), ["a", "b", "c"]);
            sleep(2 * MAX_AGE);
        });
        assert_eq!(log, "");
    });
}

fn reader(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).metadata_max_age(MAX_AGE)
}

/// Topic ids and ZooKeeper, as from Kafka 2.8 to 3.9.
fn with_zookeeper(cluster: &EmbeddedCluster, storage: OffsetsStorage) -> ConsumerConfigBuilder {
    reader(cluster)
        .zookeeper_connect(cluster.connect_string())
        .group_coordination(GroupCoordination::ZooKeeper)
        .offsets_storage(storage)
        .auto_commit_enable(false)
}

fn without_group(cluster: &EmbeddedCluster) -> ConsumerConnector {
    ConsumerConnector::connect_without_group(reader(cluster).build().unwrap()).unwrap()
}

fn choose(connector: &ConsumerConnector, partitions: &[TopicPartition]) -> MessageStream {
    let streams = connector.create_message_streams_for(partitions.to_vec(), 1);
    streams.unwrap().remove(0)
}

/// Replaces the topic while no fetch can fail. Then waits until the reader has confirmed its leaders several times.
fn replace_during_pause(cluster: &EmbeddedCluster, connector: &ConsumerConnector, count: i32) {
    let partitions = connector.owned_partitions();
    connector.pause(&partitions).unwrap();
    sleep(seconds(2));
    recreate(cluster, count);
    sleep(seconds(2));
    connector.resume(&partitions).unwrap();
    sleep(3 * MAX_AGE);
}

fn recreate(cluster: &EmbeddedCluster, partitions: i32) {
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, partitions, 1).unwrap();
    for partition in 0..partitions {
        // A batch begins at the old position, so nothing reveals the new log.
        cluster.produce(TOPIC, partition, ["a", "b"]).unwrap();
        cluster.produce(TOPIC, partition, ["c"]).unwrap();
    }
}

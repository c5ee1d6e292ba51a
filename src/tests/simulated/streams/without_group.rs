//! Streams outside a group, whose topics get partitions or are created again.

use std::assert_matches;

use crate::config::{AutoOffsetReset, ConsumedOn, GroupCoordination, OffsetsStorage};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::StartPhase;
use crate::topics::TopicChange;
use crate::{Error, StreamError, TopicFilter};
use BrokerVersion::{V0_8_2, V2_3, V4_4};

const MAX_AGE: Duration = seconds(20);

#[test]
fn an_added_partition_is_read_from_its_oldest_message() {
    // With ZooKeeper, a watch reports the partition.
    for (version, limit) in [(V0_8_2, seconds(2)), (V4_4, MAX_AGE + seconds(2))] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let connector = without_group(reader(&cluster).set("auto.offset.reset", "largest"));
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            sleep(seconds(2));
            for total in [2, 3] {
                cluster.add_partitions(TOPIC, total).unwrap();
                cluster.produce(TOPIC, total - 1, ["a", "b"]).unwrap();
                let (values, took) = timed(|| take(&mut stream, 2));
                assert_eq!(values, ["a", "b"]);
                assert!(took < limit, "{took:?}");
            }
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn an_added_partition_repeats_no_unfinished_message() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = reader(&cluster).consumed_on(ConsumedOn::Ack);
        let connector = without_group(config.auto_commit_enable(false));
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        connector.pause(&[orders(1)]).unwrap();
        // One message is unacknowledged, and another one is queued.
        let held = next(&mut stream).unwrap();
        cluster.add_partitions(TOPIC, 3).unwrap();
        cluster.produce(TOPIC, 2, ["a"]).unwrap();
        sleep(MAX_AGE + seconds(2));
        assert!(!connector.stats().has_caught_up());
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        held.ack();
        let mut acknowledged = |count| {
            let messages = (0..count).map(|_| next(&mut stream).unwrap());
            let mut places = Vec::new();
            for message in messages {
                message.ack();
                places.push((message.partition(), message.offset()));
            }
            places.sort_unstable();
            places
        };
        assert_eq!(acknowledged(3), [(0, 1), (0, 2), (2, 0)]);
        connector.resume(&[orders(1)]).unwrap();
        assert_eq!(acknowledged(2), [(1, 0), (1, 1)]);
        assert_silent(&mut stream);
        assert!(connector.stats().has_caught_up());
    });
}

#[test]
fn a_filter_gets_later_topics_in_all_its_streams() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let connector = without_group(reader(&cluster));
            let filter = TopicFilter::whitelist("o.*").unwrap();
            let mut streams = connector
                .create_message_streams_by_filter(&filter, 2)
                .unwrap();
            take(&mut streams[0], 2);
            for topic in ["bills", "offers"] {
                cluster.create_topic(topic, 2, 1).unwrap();
                for partition in 0..2 {
                    let value = format!("{topic}/{partition}");
                    cluster.produce(topic, partition, [value]).unwrap();
                }
            }
            assert_eq!(take(&mut streams[0], 1), ["offers/0"]);
            assert_eq!(take(&mut streams[1], 1), ["offers/1"]);
            streams.iter_mut().for_each(assert_silent);
        });
    }
}

#[test]
fn has_not_caught_up_while_a_partition_is_omitted() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2));
        let replicas = [vec![0], vec![1], vec![0]];
        cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
        for partition in 0..3 {
            cluster.produce(TOPIC, partition, ["old", "kept"]).unwrap();
            cluster.set_log_start(TOPIC, partition, 1).unwrap();
        }
        cluster.cut_power();
        cluster.start_alone(0, StartPhase::OwnPartitions);
        let log = warnings_of(|| {
            let connector = without_group(reader(&cluster));
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            take(&mut stream, 2);
            assert_silent(&mut stream);
            assert!(!connector.stats().has_caught_up());
            cluster.finish_start();
            assert_eq!(take(&mut stream, 1), ["kept"]);
            assert_silent(&mut stream);
            assert!(connector.stats().has_caught_up());
            // The shortened log of the omitted partition is no loss.
            assert_eq!(connector.stats().losses, 0);
        });
        assert_eq!(log.matches("omit the partition").count(), 1, "{log}");
    });
}

#[test]
fn a_job_reads_the_partitions_of_its_start_and_ends() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let connector = without_group(reader(&cluster).stop_at_end(true));
        let stream = connector.create_message_stream(TOPIC).unwrap();
        assert_eq!(stream.map(Result::unwrap).count(), 4);
    });
}

#[test]
fn a_job_has_caught_up_before_its_stream_ends() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let config = reader(&cluster).consumed_on(ConsumedOn::Ack);
        let connector = without_group(config.stop_at_end(true));
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        for _ in 0..2 {
            let message = next(&mut stream).unwrap();
            assert!(!connector.stats().has_caught_up());
            message.ack();
        }
        assert!(connector.stats().has_caught_up());
    });
}

#[test]
fn a_missing_topic_fails_the_call_which_can_be_repeated() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let connector = without_group(reader(&cluster));
        let create = || connector.create_message_stream([TOPIC, "bills"]);
        let error = create().unwrap_err();
        assert_matches!(error, Error::UnknownTopic { .. });
        cluster.create_topic("bills", 1, 1).unwrap();
        assert_eq!(take(&mut create().unwrap(), 2), ["0", "1"]);
    });
}

#[test]
fn a_recreated_topic_ends_each_kind_of_stream() {
    type Create = fn(&ConsumerConnector) -> MessageStream;
    let kinds: [(&str, Create); 3] = [
        ("a topic", |it| it.create_message_stream(TOPIC).unwrap()),
        ("a filter", |it| {
            let filter = TopicFilter::whitelist("o.*").unwrap();
            it.create_message_stream(filter).unwrap()
        }),
        ("chosen partitions", |it| choose(it, &[orders(0)])),
    ];
    for version in [V0_8_2, V2_3, V4_4] {
        for (label, create) in kinds {
            println!("{version}, {label}");
            simulate(move || {
                let cluster = start(modern().version(version), 1);
                // Neither a watch nor a fetch by id depends on this timer.
                let connector = without_group(reader(&cluster).metadata_max_age(seconds(300)));
                let mut stream = create(&connector);
                take(&mut stream, 2);
                replace_during_pause(&cluster, &connector, 1);
                assert_ends_at_recreation(&mut stream);
                assert!(!connector.stats().has_caught_up());
            });
        }
    }
}

#[test]
fn a_fetcher_that_finds_another_topic_ends_the_stream() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let connector = without_group(reader(&cluster));
        let mut stream = only_stream(&connector, TOPIC);
        take(&mut stream, 2);
        // A fetcher makes this call if the leader reports another id. The metadata of other brokers can still be old.
        for info in connector.core.delivery.owned().infos() {
            info.with_state(|state| state.end_topic(TopicChange::Recreated));
        }
        let ((), took) = timed(|| assert_ends_at_recreation(&mut stream));
        assert!(took < MAX_AGE / 4, "{took:?}");
    });
}

#[test]
fn a_recreated_later_topic_of_a_filter_ends_the_stream() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().version(version).topic("other", 1, 1));
            let connector = without_group(reader(&cluster));
            let filter = TopicFilter::whitelist("o.*").unwrap();
            let mut stream = connector.create_message_stream(filter).unwrap();
            cluster.create_topic(TOPIC, 1, 1).unwrap();
            cluster.produce(TOPIC, 0, ["0", "1"]).unwrap();
            take(&mut stream, 2);
            replace_during_pause(&cluster, &connector, 1);
            assert_ends_at_recreation(&mut stream);
        });
    }
}

#[test]
fn has_not_caught_up_while_the_check_of_the_topics_fails() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let connector = without_group(reader(&cluster));
        let filter = TopicFilter::whitelist(r"orders|(\w+)+-\1").unwrap();
        let mut stream = connector.create_message_stream(filter).unwrap();
        take(&mut stream, 2);
        assert_silent(&mut stream);
        assert!(connector.stats().has_caught_up());

        // The filter needs too many steps for this name, and so hides all later topics.
        let too_hard = format!("{}-b", "a".repeat(28));
        cluster.create_topic(&too_hard, 1, 1).unwrap();
        sleep(MAX_AGE + seconds(1));
        assert!(!connector.stats().has_caught_up());
        cluster.delete_topic(&too_hard).unwrap();
        sleep(MAX_AGE + seconds(1));
        assert!(connector.stats().has_caught_up());
    });
}

#[test]
fn a_new_topic_without_the_chosen_partition_ends_the_stream() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let connector = without_group(reader(&cluster).metadata_max_age(seconds(300)));
        let mut stream = choose(&connector, &[orders(1)]);
        take(&mut stream, 2);
        recreate(&cluster, 1);
        assert_ends_at_recreation(&mut stream);
    });
}

#[test]
fn a_reader_of_chosen_partitions_commits_no_old_offset() {
    for (coordination, storage) in [
        (GroupCoordination::ZooKeeper, OffsetsStorage::ZooKeeper),
        (GroupCoordination::ZooKeeper, OffsetsStorage::Kafka),
        (GroupCoordination::Kafka, OffsetsStorage::Kafka),
    ] {
        println!("members in {coordination}, offsets in {storage}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let config = in_group(&cluster, coordination, storage);
            let connector = connect(config.clone());
            let mut stream = choose(&connector, &[orders(0)]);
            take(&mut stream, 2);
            replace_during_pause(&cluster, &connector, 1);
            assert_ends_at_recreation(&mut stream);
            let mut restarted = choose(&connect(config), &[orders(0)]);
            assert_eq!(take(&mut restarted, 3), ["a", "b", "c"]);
        });
    }
}

#[test]
fn a_member_of_a_group_continues_in_the_new_topic() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = join(config);
        take(&mut stream, 2);
        replace_during_pause(cluster, &connector, 1);
        assert_eq!(take(&mut stream, 3), ["a", "b", "c"]);
    });
}

#[test]
fn a_new_leader_or_a_shorter_log_ends_no_stream() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2).topic(TOPIC, 1, 2));
        cluster.produce(TOPIC, 0, ["0", "1"]).unwrap();
        let log = warnings_of(|| {
            let connector = without_group(reader(&cluster));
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
fn a_restart_of_the_cluster_ends_no_stream() {
    for version in [V2_3, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let servers = cluster.bootstrap()[0].to_string();
            let mut config = reader(&cluster).bootstrap_servers(servers);
            config.remove("zookeeper.connect");
            let connector = without_group(config);
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            take(&mut stream, 2);
            cluster.cut_power();
            sleep(seconds(3));
            // A check of the topics finds none.
            cluster.start_slowly(0, MAX_AGE);
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
            assert_eq!(take(&mut stream, 1), ["2"]);
        });
    }
}

#[test]
fn an_expired_session_does_not_end_the_watch_of_the_topics() {
    simulate(|| {
        let cluster = start(modern().version(V0_8_2), 1);
        let connector = without_group(reader(&cluster).metadata_max_age(seconds(3000)));
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        take(&mut stream, 2);
        during_outage(&cluster, || cluster.add_partitions(TOPIC, 2).unwrap());
        cluster.produce(TOPIC, 1, ["a"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["a"]);
        recreate(&cluster, 1);
        sleep(seconds(2));
        assert_ends_at_recreation(&mut stream);
    });
}

#[test]
fn a_topic_that_was_replaced_before_the_start_is_not_new() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let log = warnings_of(|| {
            let connector = without_group(reader(&cluster));
            // The metadata of this call stays in the connector.
            connector.log_ranges([orders(0)]).unwrap();
            recreate(&cluster, 1);
            let mut stream = choose(&connector, &[orders(0)]);
            assert_eq!(take(&mut stream, 3), ["a", "b", "c"]);
            sleep(2 * MAX_AGE);
            assert_silent(&mut stream);
        });
        assert_eq!(log, "");
    });
}

/// Returns a configuration without `group.id`.
fn reader(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    let mut config = config(cluster).metadata_max_age(MAX_AGE);
    config.remove("group.id");
    config.auto_offset_reset(AutoOffsetReset::Smallest)
}

fn in_group(
    cluster: &EmbeddedCluster,
    coordination: GroupCoordination,
    storage: OffsetsStorage,
) -> ConsumerConfigBuilder {
    config(cluster)
        .zookeeper_connect(cluster.connect_string())
        .group_coordination(coordination)
        .offsets_storage(storage)
        .dual_commit_enabled(false)
}

fn without_group(config: ConsumerConfigBuilder) -> ConsumerConnector {
    ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap()
}

fn choose(connector: &ConsumerConnector, partitions: &[TopicPartition]) -> MessageStream {
    let streams = connector.create_message_streams_for(partitions.to_vec(), 1);
    streams.unwrap().remove(0)
}

#[track_caller]
fn assert_ends_at_recreation(stream: &mut MessageStream) {
    let topic = String::from(TOPIC);
    let result = stream.next().unwrap().map(|it| it.offset());
    assert_eq!(result, Err(StreamError::TopicRecreated { topic }));
    assert!(stream.next().is_none());
}

/// Replaces the topic while no fetch can fail.
fn replace_during_pause(cluster: &EmbeddedCluster, connector: &ConsumerConnector, count: i32) {
    let partitions = connector.owned_partitions();
    connector.pause(&partitions).unwrap();
    sleep(seconds(2));
    recreate(cluster, count);
    sleep(seconds(2));
    // This fails if a watch has reported the new topic, and the connector has shut down.
    let _ = connector.resume(&partitions);
}

fn recreate(cluster: &EmbeddedCluster, partitions: i32) {
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, partitions, 1).unwrap();
    for partition in 0..partitions {
        // A batch begins at the old position, so no offset reveals the new log.
        cluster.produce(TOPIC, partition, ["a", "b"]).unwrap();
        cluster.produce(TOPIC, partition, ["c"]).unwrap();
    }
}

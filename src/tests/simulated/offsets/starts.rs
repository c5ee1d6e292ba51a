//! Partitions without a stored offset.

use std::assert_matches;

use crate::configuration::{AutoOffsetReset, GroupCoordination, OffsetsStorage, Topics};
use crate::embedded::{AccessRight, ResponseFault};
use crate::error::ErrorCode;
use crate::tests::kit::*;
use crate::tests::simulator::spawn;
use crate::{ListenerResult, RebalanceListener, TopicFilter};

#[test]
fn a_kept_partition_skips_nothing_before_its_first_commit() {
    with_and_without_zookeeper(|cluster| {
        let manual = |id| largest(cluster).consumer_id(id).auto_commit_enable(false);
        let (first, mut stream) = join(manual("a"));
        sleep(seconds(1));
        for partition in 0..2 {
            cluster.produce(TOPIC, partition, ["2"]).unwrap();
        }
        let _second = join(manual("b"));
        assert_eq!(take(&mut stream, 1), ["2"]);
        let offsets = vec![(orders(1 - first.owned_partitions()[0].partition()), 2)];
        assert_eq!(warnings(&first), [Event::StartNotStored { offsets }]);
        stream.commit().unwrap();
        first.shutdown();
        assert_no_warning(&first);
    });
}

#[test]
fn only_a_listener_makes_a_kept_partition_start_again() {
    struct Passive;
    impl RebalanceListener for Passive {}
    with_and_without_zookeeper(|cluster| {
        for (group, rule, has_listener) in [
            ("largest", AutoOffsetReset::Largest, false),
            ("smallest", AutoOffsetReset::Smallest, false),
            ("listener", AutoOffsetReset::Largest, true),
        ] {
            println!("group {group:?}");
            let manual = config(cluster).group_id(group).auto_commit_enable(false);
            let manual = manual
                .auto_offset_reset(rule)
                .set("consumer.timeout.ms", "9000");
            let first = connect(manual.clone().consumer_id("a"));
            if has_listener {
                first.set_rebalance_listener(Passive).unwrap();
            }
            let mut stream = first.create_message_stream(TOPIC).unwrap();
            sleep(seconds(1));
            let mut count_after_writing = || {
                for partition in 0..2 {
                    cluster.produce(TOPIC, partition, ["new"]).unwrap();
                }
                stream.by_ref().map_while(Result::ok).count()
            };
            assert!(count_after_writing() >= 2);
            let second = spawn(move || join(manual.consumer_id("b")));
            let _second = second.join().unwrap();
            assert_eq!(count_after_writing(), 1 + usize::from(has_listener));
        }
    });
}

#[test]
fn a_paused_partition_keeps_no_position_of_a_deleted_topic() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let manual = config(&cluster).auto_commit_enable(false);
        let manual = manual.consumer_timeout(Some(seconds(20)));
        let (connector, mut stream) = join(manual.clone());
        assert_eq!(stream.by_ref().map_while(Result::ok).count(), 4);
        connector.pause(&[orders(0)]).unwrap();
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 2, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();
        sleep(seconds(5));
        cluster.create_topic("other", 1, 1).unwrap();
        let _rebalance = connect(manual).create_message_stream("other").unwrap();
        sleep(seconds(5));
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 3), ["a", "b", "c"]);
    });
}

#[test]
fn a_shutdown_reports_the_starts_that_no_listener_chose() {
    struct Seek;
    impl RebalanceListener for Seek {
        fn on_assign(
            &mut self,
            connector: &ConsumerConnector,
            _: &[TopicPartition],
        ) -> ListenerResult {
            Ok(connector.seek(&orders(0), 1)?)
        }
    }
    with_and_without_zookeeper(|cluster| {
        for seek in [None, Some(1)] {
            let connector = connect(largest(cluster).auto_commit_enable(false));
            connector.set_rebalance_listener(Seek).unwrap();
            let _stream = connector.create_message_stream(TOPIC).unwrap();
            sleep(seconds(1));
            if let Some(offset) = seek {
                connector.seek(&orders(1), offset).unwrap();
            }
            connector.shutdown();
            let offsets = vec![(orders(1), seek.unwrap_or(2))];
            assert_eq!(warnings(&connector), [Event::StartNotStored { offsets }]);
        }
    });
}

#[test]
fn offsets_in_the_other_storage_fail_a_job_or_warn() {
    use OffsetsStorage::{Kafka, ZooKeeper};
    for (storage, used, coordination) in [
        (Kafka, ZooKeeper, GroupCoordination::ZooKeeper),
        (ZooKeeper, Kafka, GroupCoordination::ZooKeeper),
        (ZooKeeper, Kafka, GroupCoordination::Kafka),
    ] {
        println!("storage {storage:?}, used {used:?}, coordination {coordination:?}");
        simulate(move || {
            let version = match coordination {
                GroupCoordination::Kafka => BrokerVersion::V4_4,
                _ => BrokerVersion::V0_8_2,
            };
            let cluster = start(modern().version(version), 1);
            let single = || {
                largest(&cluster)
                    .zookeeper_connect(cluster.connect_string())
                    .dual_commit_enabled(false)
            };
            let offsets = vec![(orders(0), 1)];
            let earlier = connect(single().offsets_storage(storage));
            earlier.commit_offsets_for(offsets.clone()).unwrap();
            let wrong = single()
                .offsets_storage(used)
                .bootstrap_servers(cluster.bootstrap()[0].to_string())
                .group_coordination(coordination);
            let job = connect(wrong.clone().stop_at_end(true).fail_on_data_loss(true));
            let error = job.create_message_stream(TOPIC).err().unwrap().to_string();
            assert!(error.contains("orders/0 at 1"), "{error}");
            assert!(error.contains("set auto.offset.reset=smallest"), "{error}");
            job.shutdown();
            // After a commit of the job, the member would not search.
            let reader = wrong.clone().auto_offset_reset(AutoOffsetReset::Smallest);
            let (job, stream) = join(
                reader
                    .stop_at_end(true)
                    .fail_on_data_loss(true)
                    .auto_commit_enable(false),
            );
            assert_eq!(stream.map(Result::unwrap).count(), 2);
            let expected = [Event::OffsetsInOtherStorage { storage, offsets }];
            assert_eq!(warnings(&job)[..1], expected);
            let (member, _stream) = join(wrong);
            sleep(seconds(3));
            // The owner nodes of the jobs show an old group, whose offsets in Kafka may have expired.
            let is_old = used == Kafka && coordination == GroupCoordination::ZooKeeper;
            let skipped = is_old.then(|| Event::BacklogSkipped {
                counts: vec![(orders(0), 2)],
                is_possible_loss: true,
            });
            assert_eq!(
                warnings(&member),
                Vec::from_iter(expected.into_iter().chain(skipped))
            );
        });
    }
}

#[test]
fn a_group_with_some_offsets_warns_of_the_other_partitions() {
    with_and_without_zookeeper(|cluster| {
        cluster.produce(TOPIC, 1, ["2", "3"]).unwrap();
        cluster.set_log_start(TOPIC, 1, 1).unwrap();
        for (group, commits) in [("automatic", true), ("manual", false)] {
            let config = largest(cluster).group_id(group).auto_commit_enable(commits);
            connect(config.clone())
                .commit_offsets_for([(orders(0), 1)])
                .unwrap();
            let (connector, _stream) = join(config);
            sleep(seconds(3));
            let counts = vec![(orders(1), 3)];
            assert_eq!(
                warnings(&connector),
                [Event::BacklogSkipped {
                    counts,
                    is_possible_loss: false
                }]
            );
        }
    });
}

#[test]
fn members_of_a_new_group_do_not_warn() {
    with_and_without_zookeeper(|cluster| {
        network(|it| it.round_trip = millis(20));
        let joins = [largest(cluster), largest(cluster)].map(|it| spawn(move || join(it)));
        let members = joins.map(|it| it.join().unwrap());
        sleep(seconds(10));
        for (connector, _stream) in &members {
            connector.shutdown();
            assert_no_warning(connector);
        }
    });
}

#[test]
fn a_filter_warns_if_its_group_skips_a_new_topic() {
    with_and_without_zookeeper(|cluster| {
        network(|it| it.round_trip = millis(20));
        let run = |members: usize, topics: Topics| {
            let joins = (0..members).map(|_| {
                let (connector, topics) = (connect(largest(cluster)), topics.clone());
                spawn(move || (connector.create_message_stream(topics).unwrap(), connector))
            });
            let members = Vec::from_iter(
                Vec::from_iter(joins)
                    .into_iter()
                    .map(|it| it.join().unwrap()),
            );
            sleep(seconds(10));
            members.iter().for_each(|(_, it)| it.shutdown());
            Vec::from_iter(members.iter().flat_map(|(_, it)| warnings(it)))
        };
        let create = |topic| {
            cluster.create_topic(topic, 3, 1).unwrap();
            cluster.produce(topic, 0, ["a"]).unwrap();
        };
        let filter = Topics::from(TopicFilter::whitelist("o.*").unwrap());
        create("old");
        assert_eq!(run(3, filter.clone()), []);
        create("other");
        let counts = vec![(TopicPartition::new("other", 0), 1)];
        assert_eq!(
            run(1, filter),
            [Event::BacklogSkipped {
                counts,
                is_possible_loss: false
            }]
        );
        create("named");
        assert_eq!(run(1, ["old", "named"].into()), []);
    });
}

#[test]
fn a_failed_search_of_the_other_storage_is_repeated() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let (storage, offsets) = (OffsetsStorage::Kafka, vec![(orders(0), 1)]);
        let single = || largest(&cluster).dual_commit_enabled(false);
        connect(single().offsets_storage(storage))
            .commit_offsets_for(offsets.clone())
            .unwrap();
        for _ in 0..3 {
            let fault = ResponseFault::Error(ErrorCode::CoordinatorNotAvailable);
            cluster.spoil_response(0, Api::OffsetFetch, fault).unwrap();
        }
        let (member, _stream) = join(single().offsets_storage(OffsetsStorage::ZooKeeper));
        assert_eq!(
            warnings(&member),
            [Event::OffsetsInOtherStorage { storage, offsets }]
        );
    });
}

#[test]
fn a_necessary_search_waits_for_a_slow_coordinator() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let single = || largest(&cluster).dual_commit_enabled(false);
        connect(single().offsets_storage(OffsetsStorage::Kafka))
            .commit_offsets_for([(orders(0), 1)])
            .unwrap();
        network(|it| it.round_trip = seconds(4));
        let job = connect(single().stop_at_end(true).fail_on_data_loss(true));
        let error = job.create_message_stream(TOPIC).err().unwrap().chain();
        assert!(error.contains("orders/0 at 1"), "{error}");
    });
}

#[test]
fn a_hidden_topic_continues_at_its_stored_offset() {
    for &version in &BrokerVersion::VARIANTS[1..7] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            connect(in_kafka(&cluster))
                .commit_offsets_for([(orders(0), 1)])
                .unwrap();
            cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
            let (member, mut stream) = join(in_kafka(&cluster));
            sleep(seconds(10));
            let warnings = warnings(&member);
            assert_matches!(
                warnings[..],
                [Event::TopicDenied { .. }],
                "{version}: {warnings:?}"
            );
            cluster.set_denied(AccessRight::DescribeTopic, TOPIC, false);
            assert_eq!(take(&mut stream, 1), ["1"], "{version}");
        });
    }
}

#[test]
fn a_denied_topic_hides_no_offsets_in_the_other_storage() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        cluster.create_topic("denied", 1, 1).unwrap();
        let (storage, offsets) = (OffsetsStorage::Kafka, vec![(orders(0), 1)]);
        connect(in_kafka(&cluster))
            .commit_offsets_for(offsets.clone())
            .unwrap();
        cluster.set_denied(AccessRight::DescribeTopic, "denied", true);
        let member = connect(largest(&cluster).offsets_storage(OffsetsStorage::ZooKeeper));
        let _streams = member
            .create_message_streams([("denied", 1), (TOPIC, 1)])
            .unwrap();
        let expected = Event::OffsetsInOtherStorage { storage, offsets };
        assert!(warnings(&member).contains(&expected));
    });
}

#[test]
fn an_old_group_without_offsets_in_kafka_warns() {
    // Members that never commit leave the same nodes as those whose offsets have expired.
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_10_2), 2);
        network(|it| it.round_trip = millis(20));
        let skipped = |commits| {
            let configs = [commits; 2].map(|it| in_kafka(&cluster).auto_commit_enable(it));
            let members = configs
                .map(|it| spawn(move || join(it)))
                .map(|it| it.join().unwrap());
            sleep(seconds(10));
            members.iter().for_each(|(it, _)| it.shutdown());
            let warnings = members.iter().flat_map(|(it, _)| warnings(it));
            let counts = warnings.map(|it| match it {
                Event::BacklogSkipped { counts, .. } => counts.len(),
                _ => 0,
            });
            counts.sum::<usize>()
        };
        assert_eq!([false, true, true].map(skipped), [0, 2, 0]);
    });
}

fn in_kafka(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    largest(cluster)
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
}

fn with_and_without_zookeeper(test: fn(&SimulatedCluster)) {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        simulate(move || test(&start(modern().version(version), 2)));
    }
}

fn largest(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).auto_offset_reset(AutoOffsetReset::Largest)
}

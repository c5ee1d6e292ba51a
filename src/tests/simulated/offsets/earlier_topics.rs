//! Offsets that have outlasted their topic.

use crate::admin::OffsetChange;
use crate::admin::{GroupAdmin, ResetTarget};
use crate::config::{AutoOffsetReset, GroupCoordination, OffsetsStorage};
use crate::embedded::CreateMode;
use crate::monitoring::IncompleteReason;
use crate::tests::kit::job_cluster::incomplete;
use crate::tests::kit::old_logs::OldCluster;
use crate::tests::kit::*;

#[test]
fn one_old_offset_starts_all_partitions_at_their_beginning() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = config(&cluster).offsets_storage(OffsetsStorage::Kafka);
        let earlier = connect(config.clone());
        let mut streams = earlier.create_message_streams_for([orders(0)], 1).unwrap();
        take(&mut streams[0], 2);
        assert_eq!(streams[0].commit().unwrap(), [(orders(0), 2)]);
        earlier.shutdown();

        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 2, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a"]).unwrap();
        cluster.produce(TOPIC, 1, ["b"]).unwrap();
        let (_connector, mut stream) = join(config.auto_offset_reset(AutoOffsetReset::Largest));
        let mut values = take(&mut stream, 2);
        values.sort();
        assert_eq!(values, ["a", "b"]);
    });
}

#[test]
fn a_job_keeps_its_uncommitted_position_in_the_new_topic() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        println!("{version:?}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let (_earlier, stream) = join(config(&cluster).stop_at_end(true));
            assert_eq!(stream.count(), 2);
            cluster.delete_topic(TOPIC).unwrap();
            cluster.create_topic(TOPIC, 2, 1).unwrap();
            cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();

            let config = config(&cluster).auto_commit_enable(false);
            let job = config.clone().stop_at_end(true);
            let (connector, mut stream) = join(named(job, "a"));
            assert_eq!(take(&mut stream, 1), ["a"]);
            consume(&mut stream);
            let _other = join(named(config, "b"));
            wait_until(LIMIT, "the rebalance", || {
                connector.owned_partitions() == [orders(0)]
            });
            assert_eq!(take(&mut stream, 2), ["b", "c"]);
            assert_eq!(stream.commit().unwrap(), [(orders(0), 3)]);
            assert!(stream.next().is_none());
        });
    }
}

#[test]
fn a_strict_job_fails_for_expired_messages_of_the_new_topic() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let config = config(&cluster).stop_at_end(true).fail_on_data_loss(true);
        connect(config.clone())
            .commit_offsets_for([(orders(0), 2)])
            .unwrap();
        cluster.replace(TOPIC, 1);
        cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();
        cluster.set_log_start(TOPIC, 0, 1).unwrap();
        let reader = Reader::read_to_the_end([join(config).1]);
        assert_eq!(reader.all_values(), ["b", "c"]);
        assert_eq!(
            incomplete(&reader),
            [(0, IncompleteReason::MissingMessages)]
        );
    });
}

#[test]
fn a_copy_from_either_storage_fails_in_a_recreated_topic() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let config = config(&cluster).offsets_storage(OffsetsStorage::Kafka);
        let (earlier, stream) = join(config.clone().stop_at_end(true));
        assert_eq!(stream.count(), 2);
        earlier.shutdown();
        let admin = GroupAdmin::connect(&config.clone().build().unwrap()).unwrap();
        let is_refused = |storage| copy_from(storage, &admin).is_none();
        let storages = [OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka];
        assert_eq!(storages.map(is_refused), [false, false]);

        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();
        assert_eq!(storages.map(is_refused), [true, true]);

        // A copy of the offset 0 skips nothing.
        let only_kafka = connect(config.dual_commit_enabled(false));
        only_kafka.commit_offsets_for([(orders(0), 0)]).unwrap();
        assert_eq!(storages.map(is_refused), [true, false]);
    });
}

#[test]
fn only_a_valid_offset_is_copied_over_an_old_znode() {
    use BrokerVersion::{V0_8_2, V4_4};
    // The old znode has offset 2.
    for (label, version, other_registration, in_kafka, is_suspect) in [
        ("an offset of the new topic", V4_4, None, 1, false),
        ("the same as the znode", V4_4, None, 2, true),
        ("brokers keep old offsets", V0_8_2, None, 1, true),
        ("one broker of 0.10.2", V4_4, Some(4), 1, false),
        ("one broker of 0.10.1", V4_4, Some(3), 1, true),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let config = config(&cluster)
                .zookeeper_connect(cluster.connect_string())
                .group_coordination(GroupCoordination::ZooKeeper);
            let earlier = connect(config.clone());
            earlier.commit_offsets_for([(orders(0), 2)]).unwrap();
            earlier.shutdown();
            cluster.delete_topic(TOPIC).unwrap();
            cluster.create_topic(TOPIC, 1, 1).unwrap();
            cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();
            let config = config.offsets_storage(OffsetsStorage::Kafka);
            let only_kafka = connect(config.clone().dual_commit_enabled(false));
            only_kafka
                .commit_offsets_for([(orders(0), in_kafka)])
                .unwrap();

            let session = cluster.zookeeper().local_session();
            if let Some(number) = other_registration {
                // Without a listener in clear text, the client does not connect to this broker.
                let json = format!(
                    r#"{{"version":{number},"endpoints":["SSL://h:9093"],"listener_security_protocol_map":{{"SSL":"SSL"}}}}"#
                );
                session
                    .create("/brokers/ids/9", json.as_bytes(), CreateMode::Ephemeral)
                    .unwrap();
            }
            let admin = GroupAdmin::connect(&config.build().unwrap()).unwrap();
            let change = copy_from(OffsetsStorage::Kafka, &admin).map(|it| (it.current, it.new));
            assert_eq!(change, (!is_suspect).then_some((Some(2), in_kafka)));
        });
    }
}

/// Plans a copy of `orders/0`. Returns `None` if its offset may belong to an earlier topic.
fn copy_from(storage: OffsetsStorage, admin: &GroupAdmin) -> Option<OffsetChange> {
    match admin.plan_reset(GROUP, &[], &ResetTarget::Stored(storage), false) {
        Ok(plan) => Some(plan.changes[&orders(0)]),
        Err(error) => {
            assert!(
                error.to_string().contains("older than its topic"),
                "{error}"
            );
            None
        }
    }
}

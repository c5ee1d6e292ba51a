//! Topics that are created again with fewer partitions, and brokers that do not know an added one.

use crate::admin::{GroupAdmin, GroupMonitor, PartitionStatus};
use crate::configuration::OffsetsStorage;
use crate::tests::kit::old_logs::OldCluster;
use crate::tests::kit::*;

#[test]
fn a_group_forgets_the_partitions_that_its_topic_has_lost() {
    use BrokerVersion::{V2_3, V4_4};
    use OffsetsStorage::{Kafka, ZooKeeper};
    for (version, storage) in [(V4_4, Kafka), (V2_3, Kafka), (V2_3, ZooKeeper)] {
        for count in [1, 2] {
            simulate(move || {
                let cluster = start(modern().version(version), 4);
                let config = config(&cluster).offsets_storage(storage);
                let mut members = Vec::from_iter((0..count).map(|_| join(config.clone())));
                sleep(seconds(20));
                for (_, stream) in &mut members {
                    take(stream, 8 / count);
                    stream.commit().unwrap();
                }
                cluster.replace(TOPIC, 1);
                cluster.produce(TOPIC, 0, ["new"]).unwrap();
                sleep(seconds(20));
                for (connector, stream) in &mut members {
                    if connector.owned_partitions() == [orders(0)] {
                        assert_eq!(take(stream, 1), ["new"]);
                    }
                    stream.commit().unwrap();
                    let mut failures = warnings(connector);
                    failures.retain(|it| matches!(it, Event::CommitFailed { .. }));
                    assert_eq!(failures, [], "{version:?}, {storage:?}");
                }
                assert_eq!(statuses(&cluster), [PartitionStatus::Ok]);
            });
        }
    }
}

#[test]
fn a_member_without_topic_ids_forgets_them_too() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let remove_ids = || {
            cluster.handler(0).shared.change(|state| {
                let partitions = state.topics.get_mut(TOPIC).unwrap();
                partitions.iter_mut().for_each(|it| it.topic_id = None);
            });
        };
        remove_ids();
        let (connector, mut stream) = join(config(&cluster));
        take(&mut stream, 4);
        stream.commit().unwrap();
        sleep(seconds(20));
        cluster.replace(TOPIC, 1);
        remove_ids();
        sleep(seconds(30));
        assert_eq!(connector.owned_partitions(), [orders(0)]);
        stream.commit().unwrap();
    });
}

#[test]
fn an_added_partition_stays_despite_a_lagging_broker() {
    for version in [BrokerVersion::V4_4, BrokerVersion::V2_3] {
        simulate(move || {
            let cluster = start(modern().version(version).brokers(3), 1);
            cluster.set_isolated(2, true).unwrap();
            cluster.add_partitions(TOPIC, 2).unwrap();
            let (connector, mut stream) = join(config(&cluster).metadata_max_age(seconds(5)));
            take(&mut stream, 2);
            for _ in 0..5 {
                cluster.produce(TOPIC, 1, ["added"]).unwrap();
                assert_eq!(take(&mut stream, 1), ["added"]);
                let committed = stream.commit().unwrap();
                assert!(committed.iter().any(|it| it.0 == orders(1)));
                assert_eq!(statuses(&cluster), [PartitionStatus::Ok; 2]);
                sleep(seconds(10));
            }
            assert_eq!(connector.owned_partitions(), [orders(0), orders(1)]);
        });
    }
}

#[test]
fn a_check_fails_for_a_partition_that_no_broker_knows_yet() {
    for version in [BrokerVersion::V4_4, BrokerVersion::V2_3] {
        simulate(move || {
            let cluster = start(modern().version(version), 2);
            let (connector, mut stream) = join(config(&cluster));
            take(&mut stream, 4);
            stream.commit().unwrap();
            sleep(seconds(5));
            let shared = cluster.handler(0).shared;
            shared.change(|state| state.topics.get_mut(TOPIC).unwrap().pop());
            let expected = [PartitionStatus::Ok, PartitionStatus::Stop];
            assert_eq!(statuses(&cluster), expected);
            connector.shutdown();
        });
    }
}

/// Returns what `kzc groups check` finds.
fn statuses(cluster: &EmbeddedCluster) -> Vec<PartitionStatus> {
    let admin = GroupAdmin::connect(&config(cluster).build().unwrap()).unwrap();
    let mut monitor = GroupMonitor::new(seconds(60), Duration::ZERO);
    let rows = monitor.sample(&admin.describe(GROUP).unwrap(), now());
    rows.iter().map(|it| it.status).collect()
}

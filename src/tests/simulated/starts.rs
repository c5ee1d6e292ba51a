//! Partitions without a stored offset.

use super::harness::*;
use crate::AutoOffsetReset;

#[test]
fn a_kept_partition_returns_to_its_first_start() {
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
fn a_shutdown_reports_the_starts_that_no_seek_has_chosen() {
    with_and_without_zookeeper(|cluster| {
        let (connector, _stream) = join(largest(cluster).auto_commit_enable(false));
        sleep(seconds(1));
        connector.seek(&orders(0), 1).unwrap();
        connector.shutdown();
        let offsets = vec![(orders(1), 2)];
        assert_eq!(warnings(&connector), [Event::StartNotStored { offsets }]);
    });
}

fn with_and_without_zookeeper(test: fn(&SimulatedCluster)) {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        simulate(move || test(&start(modern().version(version), 2)));
    }
}

fn largest(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).auto_offset_reset(AutoOffsetReset::Largest)
}

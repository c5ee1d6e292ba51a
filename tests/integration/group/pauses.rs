//! Pauses during rebalances.

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::embedded::{BrokerVersion, CreateMode};
use kafka_zk_consumer::monitoring::ConnectorState;

use crate::kit::*;
use crate::support::*;

#[test]
fn only_a_kept_partition_stays_paused() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let cluster = quick_cluster().version(version).topic(TOPIC, 2, 1);
        let cluster = cluster.start().unwrap();
        let config = match version {
            BrokerVersion::V4_4 => broker_config(&cluster.servers(), GROUP),
            _ => steady_config(&cluster, GROUP),
        };
        let (first, reader) = join_reading(config.clone(), &[TOPIC]);
        first.pause(&[orders(0), orders(1)]).unwrap();
        let (second, _by_second) = join_reading(config, &[TOPIC]);
        wait_for_partitions(&first, 1);
        let kept = first.owned_partitions();
        second.shutdown();
        wait_for_partitions(&first, 2);
        assert_eq!(paused(&first), kept, "{version}");

        produce_numbers(&cluster, TOPIC, 2, 0..3);
        reader.until_count(TOPIC, 3);
        assert!(reader.values(TOPIC, kept[0].partition()).is_empty());
        first.resume(&kept).unwrap();
        reader.until_numbers(2, 3);
    }
}

#[test]
fn pause_ends_if_a_partition_moves_between_failed_attempts() {
    let cluster = quick_cluster().topic(TOPIC, 4, 1).start().unwrap();
    let config = |id| steady_config(&cluster, GROUP).consumer_id(id);
    let (member, _reader) = join_reading(config("b"), &[TOPIC]);
    member.pause(&member.owned_partitions()).unwrap();
    // Every attempt fails while another session owns partition 3.
    let stranger = cluster.zookeeper().local_session();
    stranger.delete(&owner_path(3), None).unwrap();
    let mode = CreateMode::Ephemeral;
    stranger.create(&owner_path(3), b"g_c-0", mode).unwrap();
    // This member gets the partitions 0 and 1.
    join_reading(config("a"), &[TOPIC]).0.shutdown();
    wait_until(LIMIT, "a conflict", || {
        matches!(member.state(), ConnectorState::Rebalancing { last_failure: Some(reason), .. }
            if reason.contains("g_c-0"))
    });
    stranger.close();
    wait_for_partitions(&member, 4);
    assert_eq!(paused(&member), [orders(2)]);
}

fn wait_for_partitions(connector: &ConsumerConnector, count: usize) {
    wait_until(
        LIMIT,
        "a rebalance",
        || matches!(connector.state(), ConnectorState::Consuming { partitions, .. } if partitions == count),
    );
}

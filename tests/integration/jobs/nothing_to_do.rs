//! A worker does not join if the group has committed everything, unless its offsets can expire.

use kafka_zk_consumer::configuration::{AutoOffsetReset, OffsetsStorage};

use super::*;

#[test]
fn a_finished_job_joins_only_if_its_offsets_are_on_a_broker() {
    in_both_modes(2, 5, |cluster| {
        let (connector, stream) = worker(cluster.config());
        read_all([stream]);
        connector.shutdown();
        let connector = connect(cluster.config());
        assert_eq!(
            read_all(streams(&connector, TOPIC, 2)).all_values(),
            [""; 0]
        );
        assert_eq!(connector.stats().rebalances == 0, cluster.has_zookeeper);
        assert_eq!(connector.stats().zookeeper_commits, 0);
        assert_eq!(connector.stats().remaining, Some(0));
    });
}

#[test]
fn a_finished_job_in_zookeeper_renews_offsets_in_kafka() {
    let cluster = quick_cluster().offsets_topic(1, 1).topic(TOPIC, 2, 1);
    let cluster = cluster.start().unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..5);
    for count in [10, 0] {
        let config = steady_config(&cluster, "g").offsets_storage(OffsetsStorage::Kafka);
        let (connector, stream) = worker(config.stop_at_end(true));
        assert_eq!(read_all([stream]).all_values().len(), count);
        connector.shutdown();
        let stats = connector.stats();
        assert!(
            stats.rebalances > 0 && stats.kafka_commits >= 2,
            "{stats:?}"
        );
    }
}

#[test]
fn the_next_job_reads_the_first_messages_of_an_empty_topic() {
    in_both_modes(2, 0, |cluster| {
        let config = || cluster.config().auto_offset_reset(AutoOffsetReset::Largest);
        read_all([worker(config()).1]);
        assert_eq!(cluster.committed(), [Some(0); 2]);
        produce_numbers(&cluster.servers, TOPIC, 2, 0..3);
        assert_eq!(read_all([worker(config()).1]).all_values().len(), 6);
    });
}

#[test]
fn a_worker_joins_when_the_application_needs_its_partitions() {
    for asks_first in [false, true] {
        in_both_modes(1, 5, |cluster| {
            let connector = connect(cluster.config());
            connector.commit_offsets_for([(orders(0), 5)]).unwrap();
            let stream = only_stream(&connector, TOPIC);
            if asks_first {
                assert_eq!(connector.owned_partitions(), [orders(0)]);
            }
            connector.seek(&orders(0), 2).unwrap();
            assert_eq!(read_all([stream]).all_values(), values(0, 2..5));
        });
    }
}

//! A worker does not join if the group has committed everything.

use kafka_zk_consumer::AutoOffsetReset;

use super::*;

#[test]
fn a_finished_job_ends_without_joining() {
    in_both_modes(2, 5, |cluster| {
        let (connector, stream) = worker(cluster.config());
        read_all([stream]);
        connector.shutdown();
        let connector = connect(cluster.config());
        assert_eq!(
            read_all(streams(&connector, TOPIC, 2)).all_values(),
            [""; 0]
        );
        assert_eq!(connector.stats().rebalances, 0);
        assert_eq!(connector.stats().remaining, Some(0));
    });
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

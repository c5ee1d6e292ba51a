//! A job reports messages that it cannot read any more.

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::IncompleteReason::MissingMessages;

use super::*;

#[test]
fn expired_messages_fail_one_run_after_it_has_read_the_rest() {
    for (start, rule) in [
        (6, AutoOffsetReset::Largest),
        (10, AutoOffsetReset::Smallest),
    ] {
        in_both_modes(2, 10, |cluster| {
            let config = || {
                cluster
                    .config()
                    .fail_on_data_loss(true)
                    .auto_offset_reset(rule)
            };
            commit(cluster, [2, 2]);
            cluster
                .servers
                .set_log_start(TOPIC, 1, start.into())
                .unwrap();
            let reader = Reader::read_to_the_end([worker(config()).1]);
            assert_eq!(reader.values(TOPIC, 0), values(0, 2..10));
            assert_eq!(reader.values(TOPIC, 1), values(1, start..10));
            assert_eq!(incomplete(&reader), [(1, MissingMessages)]);
            let text = reader.errors()[0].to_string();
            assert!(
                text.contains(&format!("offsets 2 to {}", start - 1)),
                "{text}"
            );
            assert_eq!(cluster.committed(), [Some(10); 2]);
            read_all([worker(config()).1]);
        });
    }
}

#[test]
fn a_worker_reports_expired_messages_of_any_partition() {
    in_both_modes(2, 10, |cluster| {
        commit(cluster, [2, 2]);
        for partition in 0..2 {
            cluster.servers.set_log_start(TOPIC, partition, 6).unwrap();
        }
        // The second worker would report the losses too, if it started before the first has committed past them.
        let configs = [cluster.config(), cluster.config().fail_on_data_loss(false)];
        let [(_, first), (_, second)] = cluster.pair_of(configs);
        let reader = Reader::read_to_the_end([first, second]);
        assert_eq!(
            incomplete(&reader),
            [(0, MissingMessages), (1, MissingMessages)]
        );
    });
}

#[test]
fn an_offset_after_a_restarted_log_is_a_loss_with_largest() {
    use AutoOffsetReset::{Largest, Smallest};
    for (rule, count, errors) in [
        (Largest, 0, &[(0, MissingMessages)][..]),
        (Smallest, 20, &[]),
    ] {
        println!("rule {rule:?}, count {count:?}");
        in_both_modes(1, 20, |cluster| {
            commit(cluster, [50]);
            let config = || {
                cluster
                    .config()
                    .fail_on_data_loss(true)
                    .auto_offset_reset(rule)
            };
            let (connector, stream) = worker(config());
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(reader.all_values().len(), count);
            assert_eq!(incomplete(&reader), errors);
            connector.shutdown();
            let skips = connector
                .events()
                .any(|it| it.to_string().contains("skips any unread messages"));
            assert_eq!(skips, rule == Largest);
            read_all([worker(config()).1]);
        });
    }
}

#[test]
fn a_seek_after_the_end_of_the_log_is_no_loss() {
    in_both_modes(1, 20, |cluster| {
        commit(cluster, [5]);
        let config = cluster.config().auto_offset_reset(AutoOffsetReset::Largest);
        let (connector, stream) = worker(config.fail_on_data_loss(true));
        connector.seek(&orders(0), 50).unwrap();
        assert_eq!(read_all([stream]).all_values().len(), 0);
    });
}

#[test]
fn the_expired_start_of_an_added_partition_is_a_loss() {
    for rule in [AutoOffsetReset::Largest, AutoOffsetReset::Smallest] {
        in_both_modes(1, 0, |cluster| {
            let config = || {
                cluster
                    .config()
                    .fail_on_data_loss(true)
                    .auto_offset_reset(rule)
            };
            read_all([worker(config()).1]);
            cluster.servers.add_partitions(TOPIC, 2).unwrap();
            cluster.servers.produce(TOPIC, 1, ["a", "b", "c"]).unwrap();
            cluster.servers.set_log_start(TOPIC, 1, 2).unwrap();
            let reader = Reader::read_to_the_end([worker(config()).1]);
            assert_eq!(reader.all_values(), ["c"]);
            assert_eq!(incomplete(&reader), [(1, MissingMessages)]);
            read_all([worker(config()).1]);
        });
    }
}

#[test]
fn a_new_group_has_lost_nothing() {
    in_both_modes(1, 10, |cluster| {
        cluster.servers.set_log_start(TOPIC, 0, 6).unwrap();
        let (_, stream) = worker(cluster.config().fail_on_data_loss(true));
        assert_eq!(read_all([stream]).all_values(), values(0, 6..10));
    });
}

#[test]
fn messages_that_expire_during_a_job_fail_it_with_any_rule() {
    use AutoOffsetReset::{Largest, None, Smallest};
    for (rule, count, committed) in [(Smallest, 10, 100), (Largest, 10, 100), (None, 0, 3)] {
        println!("rule {rule:?}, count {count:?}");
        in_both_modes(2, 100, |cluster| {
            commit(cluster, [0, 100]);
            let config = cluster.config().auto_offset_reset(rule);
            let (connector, stream) = worker(config.fetch_message_max_bytes(100));
            connector.pause(&[orders(0)]).unwrap();
            cluster.servers.set_log_start(TOPIC, 0, 90).unwrap();
            connector.seek(&orders(0), 3).unwrap();
            connector.resume(&[orders(0)]).unwrap();
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(reader.all_values(), values(0, 90..90 + count));
            let errors = reader.errors();
            let last = errors.last().unwrap();
            assert_eq!(last.incomplete_reason(), Some(MissingMessages));
            assert!(
                rule == None || last.to_string().contains("offsets 3 to 89"),
                "{last}"
            );
            connector.shutdown();
            assert_eq!(cluster.committed(), [Some(committed), Some(100)]);
        });
    }
}

#[test]
fn a_seek_to_an_expired_offset_is_a_loss() {
    in_both_modes(1, 10, |cluster| {
        cluster.servers.set_log_start(TOPIC, 0, 6).unwrap();
        let config = cluster.config().auto_commit_enable(false);
        let (connector, stream) = worker(config.fail_on_data_loss(true));
        connector.seek(&orders(0), 2).unwrap();
        let reader = Reader::read_to_the_end([stream]);
        assert_eq!(reader.all_values(), values(0, 6..10));
        assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
        assert!(reader.errors()[0].to_string().contains("offsets 2 to 5"));
    });
}

#[test]
fn a_job_delivers_nothing_after_a_reset_backwards() {
    in_both_modes(2, 10, |cluster| {
        let (connector, stream) = worker_after_a_reset_backwards(cluster);
        produce_numbers(&cluster.servers, TOPIC, 1, 24..30);
        connector.pause(&[orders(0)]).unwrap();
        connector.resume(&[orders(0)]).unwrap();
        let reader = Reader::read_to_the_end([stream]);
        assert!(reader.all_values().is_empty());
        assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
    });
}

#[test]
fn a_job_remembers_a_reset_backwards_in_a_rebalance() {
    in_both_modes(2, 10, |cluster| {
        let (connector, stream) = worker_after_a_reset_backwards(cluster);
        produce_numbers(&cluster.servers, TOPIC, 1, 24..30);
        let other = worker(cluster.config());
        wait_until(LIMIT, "the rebalance", || {
            connector.owned_partitions().len() == 1
        });
        drop(other);
        let reader = Reader::read_to_the_end([stream]);
        assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
    });
}

fn worker_after_a_reset_backwards(cluster: &JobCluster) -> (ConsumerConnector, MessageStream) {
    commit(cluster, [2, 10]);
    let (connector, stream) = worker(cluster.config());
    connector.pause(&[orders(0)]).unwrap();
    connector.seek(&orders(0), 8).unwrap();
    cluster.servers.truncate(TOPIC, 0, 0).unwrap();
    produce_numbers(&cluster.servers, TOPIC, 1, 20..24);
    connector.resume(&[orders(0)]).unwrap();
    wait_until(LIMIT, "the reset", || cluster.committed()[0] == Some(0));
    (connector, stream)
}

//! An open transaction holds an offset of the group.

use crate::admin::{GroupAdmin, ResetTarget};
use crate::embedded::Api;
use crate::embedded::TransactionId;
use crate::monitoring::Event;
use crate::tests::kit::one_coordinator::*;
use crate::tests::kit::*;

const SHORT: Duration = millis(1);

#[test]
fn a_member_waits_without_blocking_the_group() {
    simulate(|| {
        let (cluster, transaction) = with_pending_offset();
        let config = |id| broker_config(&cluster.servers(), GROUP).client_id(id);
        let first = connect(config("first"));
        scope(|scope| {
            let waiting = scope.spawn(|| Reader::start([only_stream(&first, TOPIC)]));
            let pending = Event::PendingOffset {
                topic_partition: orders(0),
            };
            wait_for_event(&first.events(), "the cause", |it| *it == pending);
            cluster.take_requests();
            let mut seen = Vec::new();
            wait_until(LIMIT, "three more requests", || {
                seen.extend(requests_of(
                    &cluster,
                    "first",
                    &[Api::OffsetFetch, Api::JoinGroup],
                ));
                seen.len() >= 3
            });
            assert!(!seen.contains(&Api::JoinGroup), "{seen:?}");

            // This join ends only after the first member has joined again.
            cluster.create_topic("bills", 1, 1).unwrap();
            let (second, _reader) = join_reading(config("second"), &["bills"]);
            assert_eq!(second.owned_partitions().len(), 1);

            cluster.commit_transaction(transaction).unwrap();
            let reader = waiting.join().unwrap();
            reader.until_count(TOPIC, 2);
            assert_eq!(reader.offsets(TOPIC, 0), [3, 4]);
        });
    });
}

#[test]
fn the_timers_end_the_wait_with_its_cause() {
    simulate(|| {
        let (cluster, _) = with_pending_offset();

        for config in [
            broker_config(&cluster.servers(), GROUP),
            config_in_kafka(&cluster.connect_string(), GROUP),
        ] {
            let job = config.clone().stop_at_end(true).stop_wait(SHORT);
            let member = config.consumer_timeout(Some(SHORT));
            for config in [job.consumer_timeout(None), member.rebalance_backoff(SHORT)] {
                let error = connect(config).create_message_stream(TOPIC).unwrap_err();
                assert!(
                    error.to_string().contains("an open transaction holds"),
                    "{error}"
                );
            }
        }
    });
}

#[test]
fn a_reset_names_the_transaction() {
    simulate(|| {
        let (cluster, _) = with_pending_offset();
        let config = broker_config(&cluster.servers(), GROUP).build().unwrap();
        let admin = GroupAdmin::connect(&config).unwrap();
        let plan = admin
            .plan_reset(GROUP, &[], &ResetTarget::Earliest, false)
            .unwrap();
        assert_eq!(plan.changes[&orders(0)].current, Some(1));
        let note =
            "orders/0: an open transaction holds an offset; check the group when it has ended";
        assert_eq!(plan.notes, [note]);
        admin.reset(&plan).unwrap();
    });
}

/// Writes five messages. The group has the offset 1, and 3 in the returned transaction.
fn with_pending_offset() -> (SimulatedCluster, TransactionId) {
    let cluster = with_numbers(kafka_4(), 1, 5);
    let outside = connect(broker_config(&cluster.servers(), GROUP));
    outside.commit_offsets_for([(orders(0), 1)]).unwrap();
    let id = cluster.begin_transaction().unwrap();
    cluster
        .commit_offset_in_transaction(id, GROUP, TOPIC, 0, 3)
        .unwrap();
    (cluster, id)
}

//! When a member has caught up, and when it must not seem to.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::config::AutoOffsetReset::{Largest, Smallest};
use crate::configuration::ConsumedOn;
use crate::embedded::AccessRight::{DescribeTopic, ReadTopic};
use crate::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};
use crate::protocol::NewMessage;
use crate::support::wait_until;
use crate::tests::kit::*;
use crate::tests::simulator::without_stable_offsets;
use crate::{ListenerResult, RebalanceListener, StreamError};

#[test]
fn waits_for_the_transactions_of_the_first_fetch() {
    for (is_committed, hides_stable_offset) in [(true, false), (false, false), (true, true)] {
        println!("committed: {is_committed}, like Kafka 2.0.0: {hides_stable_offset}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let _tap = hides_stable_offset.then(without_stable_offsets);
            let open = || {
                let id = cluster.begin_transaction().unwrap();
                let messages = [NewMessage::default()];
                cluster
                    .produce_in_transaction(id, TOPIC, 0, messages)
                    .unwrap();
                id
            };
            let first = open();
            cluster.produce(TOPIC, 0, ["hidden"]).unwrap();
            let config = config(&cluster).set("isolation.level", "read_committed");
            let (connector, mut stream) = join(config);
            assert_eq!(read_all(&mut stream), 2);
            sleep(seconds(40));
            assert!(!has_caught_up(&connector));
            assert_eq!(connector.stats().partitions[0].current_lag(), Some(2));
            assert_no_warning(&connector);

            // A busy producer always has an open transaction.
            open();
            if is_committed {
                cluster.commit_transaction(first).unwrap();
            } else {
                cluster.abort_transaction(first).unwrap();
            }
            assert_eq!(read_all(&mut stream), 1 + usize::from(is_committed));
            assert!(has_caught_up(&connector));
        });
    }
}

#[test]
fn holds_from_the_last_message_until_a_seek_or_a_shutdown() {
    in_each_kind_of_group(|cluster, config| {
        let connector = connect(config);
        assert!(!has_caught_up(&connector), "without an assignment");
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
        assert!(!has_caught_up(&connector), "with a message in flight");
        assert_eq!(read_all(&mut stream), 0);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(seconds(1));
        assert!(has_caught_up(&connector), "with a later message");
        connector.seek(&orders(0), 1).unwrap();
        assert!(!has_caught_up(&connector), "after a seek");
        assert_eq!(read_all(&mut stream), 2);
        assert!(has_caught_up(&connector));
        connector.shutdown();
        assert!(!has_caught_up(&connector), "after the shutdown");
    });
}

#[test]
fn a_new_group_gets_the_next_message_after_a_wait_for_it() {
    for (label, reset, waits, count) in [
        ("sends at once", Largest, false, 0),
        ("waits", Largest, true, 1),
        ("smallest", Smallest, false, 3),
    ] {
        println!("{label}");
        for version in [V0_8_2, V4_4] {
            simulate(move || {
                let cluster = start(modern().version(version), 1);
                network(|it| it.round_trip = millis(10));
                let (connector, mut stream) = join(config(&cluster).auto_offset_reset(reset));
                if waits {
                    wait_until(seconds(5), label, || has_caught_up(&connector));
                }
                cluster.produce(TOPIC, 0, ["2"]).unwrap();
                assert_eq!(read_all(&mut stream), count, "{label} on {version}");
            });
        }
    }
}

#[test]
fn waits_for_each_acknowledgement() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = join(config(&cluster).consumed_on(ConsumedOn::Ack));
        let first = stream.next().unwrap().unwrap();
        stream.next().unwrap().unwrap().ack();
        assert!(!has_caught_up(&connector));
        first.ack();
        assert!(has_caught_up(&connector));
    });
}

#[test]
fn holds_for_a_spare_member_but_in_no_rebalance() {
    in_each_kind_of_group(|cluster, config| {
        let (first, probe) = (
            connect(named(config.clone(), "b")),
            CaughtUpProbe::default(),
        );
        first.set_rebalance_listener(probe.clone()).unwrap();
        let mut stream = first.create_message_stream(TOPIC).unwrap();
        assert_eq!(read_all(&mut stream), 2);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        let (second, _stream) = join(named(config, "a"));
        sleep(seconds(5));
        assert_eq!(first.owned_partitions(), []);
        assert_eq!([&first, &second].map(has_caught_up), [true, false]);
        let seen = probe.0.lock().clone();
        assert!(seen.len() >= 2 && !seen.contains(&true), "{seen:?}");
        during_outage(cluster, || {
            assert!(!has_caught_up(&first), "without a session")
        });
        first.shutdown();
    });
}

#[test]
fn no_member_catches_up_while_a_named_topic_is_missing() {
    in_each_kind_of_group(|cluster, config| {
        let mut members = ["a", "b"].map(|name| {
            let connector = connect(named(config.clone(), name));
            let stream = connector.create_message_stream([TOPIC, "late"]).unwrap();
            (connector, stream)
        });
        let mut assert_all = |expected| {
            sleep(seconds(15));
            for (connector, stream) in &mut members {
                read_all(stream);
                assert_eq!(has_caught_up(connector), expected);
            }
        };
        assert_all(false);
        cluster.create_topic("late", 1, 1).unwrap();
        assert_all(true);
        cluster.delete_topic("late").unwrap();
        assert_all(false);
    });
}

#[test]
fn a_denied_topic_prevents_it_until_the_grant() {
    for right in [ReadTopic, DescribeTopic] {
        simulate(move || {
            let cluster = start(modern().topic("secret", 1, 1), 1);
            cluster.set_denied(right, "secret", true);
            let connector = connect(config(&cluster));
            let mut stream = connector.create_message_stream([TOPIC, "secret"]).unwrap();
            for is_denied in [true, false, true] {
                cluster.set_denied(right, "secret", is_denied);
                sleep(seconds(10));
                read_all(&mut stream);
                assert_eq!(has_caught_up(&connector), !is_denied, "{right:?}");
            }
        });
    }
}

#[test]
fn without_a_group_it_outlasts_an_outage_but_no_deletion() {
    for version in [V0_8_2, V2_3, V4_4] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let config = config(&cluster).build().unwrap();
            let connector = ConsumerConnector::connect_without_group(config).unwrap();
            let mut streams = connector
                .create_message_streams_for([orders(0)], 1)
                .unwrap();
            assert_eq!(read_all(&mut streams[0]), 2);
            cluster.disturb(0, ConnectionFault::Refuse).unwrap();
            sleep(seconds(5));
            assert!(has_caught_up(&connector), "{version:?}");
            cluster.heal(0).unwrap();
            cluster.delete_topic(TOPIC).unwrap();
            sleep(seconds(5));
            assert!(!has_caught_up(&connector), "{version:?}");
        });
    }
}

#[test]
fn messages_above_the_first_high_watermark_come_after_it() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.produce(TOPIC, 0, ["2", "3"]).unwrap();
        cluster.lower_high_watermark(TOPIC, 0, 2).unwrap();
        let (connector, mut stream) = join(config(&cluster));
        assert_eq!(read_all(&mut stream), 2);
        assert!(has_caught_up(&connector));
        cluster.produce(TOPIC, 0, ["4"]).unwrap();
        assert_eq!(take(&mut stream, 3), ["2", "3", "4"]);
    });
}

#[test]
fn a_lower_end_counts_only_once_it_has_lasted() {
    for (version, is_truncated) in [(V0_8_2, false), (V0_8_2, true), (V4_4, false), (V4_4, true)] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            for _ in 2..40 {
                cluster.produce(TOPIC, 0, [[b'x'; 100]]).unwrap();
            }
            let (connector, mut stream) = join(config(&cluster).fetch_message_max_bytes(200));
            sleep(seconds(1));
            if is_truncated {
                cluster.truncate(TOPIC, 0, 30).unwrap();
            } else {
                cluster.lower_high_watermark(TOPIC, 0, 30).unwrap();
            }
            assert_eq!(read_all(&mut stream), 30);
            assert!(!has_caught_up(&connector));
            if !is_truncated {
                cluster.produce(TOPIC, 0, ["40"]).unwrap();
            }
            sleep(seconds(40));
            assert_eq!(has_caught_up(&connector), is_truncated);
            read_all(&mut stream);
            assert!(has_caught_up(&connector));
        });
    }
}

#[test]
fn a_lower_end_does_not_count_while_no_fetch_confirms_it() {
    for version in [V0_8_2, V4_4] {
        for cause in ["slow handler", "pause", "outage"] {
            simulate(move || {
                let cluster = start(modern().version(version), 1);
                for _ in 2..40 {
                    cluster.produce(TOPIC, 0, [[b'x'; 100]]).unwrap();
                }
                // A member without a group has no lease that the outage could end.
                let config = config(&cluster)
                    .fetch_message_max_bytes(200)
                    .max_poll_records(1);
                let connector =
                    ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
                let mut streams = connector
                    .create_message_streams_for([orders(0)], 1)
                    .unwrap();
                sleep(seconds(1));
                cluster.lower_high_watermark(TOPIC, 0, 30).unwrap();
                let handled = if cause == "slow handler" { 10 } else { 30 };
                consume(&mut streams[0], handled);
                match cause {
                    "pause" => connector.pause(&[orders(0)]).unwrap(),
                    "outage" => cluster.disturb(0, ConnectionFault::Refuse).unwrap(),
                    _ => {}
                }
                sleep(seconds(1));
                cluster.produce(TOPIC, 0, ["40"]).unwrap();
                sleep(seconds(40));

                consume(&mut streams[0], 30 - handled);
                assert!(!has_caught_up(&connector), "{version:?}, {cause}");
                connector.resume(&[orders(0)]).unwrap();
                cluster.heal(0).unwrap();
                consume(&mut streams[0], 11);
                assert!(has_caught_up(&connector), "{version:?}, {cause}");
            });
        }
    }
}

#[test]
fn a_seek_past_the_end_counts_only_after_its_reset() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = join(config(&cluster));
        sleep(seconds(1));
        connector.seek(&orders(0), 5000).unwrap();
        assert!(!has_caught_up(&connector));
        assert_eq!(read_all(&mut stream), 2);
        assert!(has_caught_up(&connector));
    });
}

#[test]
fn empty_responses_of_tiered_storage_are_no_end() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster
            .slow_remote_reads(TOPIC, 0, 2, seconds(600))
            .unwrap();
        let (connector, mut stream) = join(config(&cluster));
        sleep(seconds(20));
        assert_eq!(read_all(&mut stream), 0);
        assert!(!has_caught_up(&connector));
    });
}

#[test]
fn a_job_has_caught_up_when_nothing_remains() {
    in_each_kind_of_group(|_, config| {
        // The second run has nothing to do, and does not join.
        for messages in [2, 0] {
            let (connector, mut stream) = join(config.clone().stop_at_end(true));
            assert_eq!(has_caught_up(&connector), messages == 0);
            assert_eq!(stream.by_ref().map(Result::unwrap).count(), messages);
            assert!(has_caught_up(&connector));
            connector.shutdown();
            assert!(!has_caught_up(&connector));
        }
    });
}

#[test]
fn a_job_with_a_hidden_topic_never_catches_up() {
    simulate(|| {
        let cluster = start(modern().topic("secret", 1, 1), 1);
        cluster.set_denied(DescribeTopic, "secret", true);
        let connector = connect(config(&cluster).stop_at_end(true).stop_wait(seconds(5)));
        let mut stream = connector.create_message_stream([TOPIC, "secret"]).unwrap();
        assert_eq!(stream.by_ref().filter(Result::is_err).count(), 1);
        assert!(!has_caught_up(&connector));
    });
}

fn has_caught_up(connector: &ConsumerConnector) -> bool {
    connector.stats().has_caught_up()
}

/// Consumes `count` messages, in batches of one.
fn consume(stream: &mut MessageStream, count: usize) {
    for _ in 0..count {
        let handled = stream.process_batch(seconds(30), |_| Ok::<_, StreamError>(()));
        assert_eq!(handled.unwrap(), Some(1));
    }
}

/// Consumes messages until none comes for a second, and returns their number.
fn read_all(stream: &mut MessageStream) -> usize {
    let mut total = 0;
    while let Some(count @ 1..) = stream
        .process_batch(seconds(1), |_| Ok::<_, StreamError>(()))
        .unwrap()
    {
        total += count;
    }
    total
}

/// Records in each callback whether the member has caught up.
#[derive(Clone, Default)]
struct CaughtUpProbe(Arc<Mutex<Vec<bool>>>);

impl RebalanceListener for CaughtUpProbe {
    fn on_assign(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        let seen = has_caught_up(connector);
        self.0.lock().push(seen);
        Ok(())
    }

    fn on_revoke(
        &mut self,
        connector: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        self.on_assign(connector, partitions)
    }
}

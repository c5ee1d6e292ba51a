//! A rebalance between the drop of an unacknowledged message and the limit of `stop_after`.

use super::time_limits::{job, reach_limit, reasons};
use crate::configuration::ConsumedOn;
use crate::monitoring::IncompleteReason::{Abandoned, ShutDown};
use crate::tests::kit::*;
use crate::{ListenerResult, Message, RebalanceListener};

#[test]
fn a_leaving_worker_hides_no_dropped_message() {
    with_another_worker(|other, connector, mut stream| {
        drop(next(&mut stream).unwrap());
        leave(other, connector);
        reach_limit(connector);
        assert_eq!(reasons(stream), [Abandoned]);
    });
}

#[test]
fn a_lost_session_hides_no_dropped_message() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = join(worker(&config, "a"));
        drop(next(&mut stream).unwrap());
        during_outage(cluster, || {});
        reach_limit(&connector);
        assert_eq!(reasons(stream), [Abandoned]);
    });
}

#[test]
fn an_ordinary_shutdown_keeps_its_reason() {
    with_another_worker(|other, connector, mut stream| {
        drop(next(&mut stream).unwrap());
        leave(other, connector);
        connector.shutdown();
        assert_eq!(reasons(stream), [ShutDown, ShutDown]);
    });
}

#[test]
fn the_second_delivery_can_succeed_even_after_the_limit() {
    with_another_worker(|other, connector, mut stream| {
        drop(next(&mut stream).unwrap());
        leave(other, connector);
        connector.pause(&[orders(0)]).unwrap();
        let again = next(&mut stream).unwrap();
        connector.stop_after(millis(1)).unwrap();
        sleep(millis(500));
        again.ack();
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn the_second_delivery_can_succeed_behind_an_unfinished_message() {
    with_another_worker(|other, connector, mut stream| {
        let _unfinished = drop_second_message(other, connector, &mut stream);
        let again = next(&mut stream).unwrap();
        connector.stop_after(millis(1)).unwrap();
        sleep(millis(500));
        again.ack();
        sleep(seconds(30));
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn an_unfinished_second_delivery_is_no_success() {
    with_another_worker(|other, connector, mut stream| {
        let _unfinished = drop_second_message(other, connector, &mut stream);
        let _again = next(&mut stream).unwrap();
        reach_limit(connector);
        assert_eq!(reasons(stream), [Abandoned]);
    });
}

#[test]
fn a_peek_at_the_second_delivery_is_no_success() {
    with_another_worker(|other, connector, mut stream| {
        let _unfinished = drop_second_message(other, connector, &mut stream);
        assert!(stream.peek().unwrap().is_some());
        reach_limit(connector);
        assert_eq!(reasons(stream), [Abandoned]);
    });
}

#[test]
fn a_seek_after_the_rebalance_clears_the_dropped_message() {
    with_another_worker(|other, connector, mut stream| {
        // Both seeks are the first of their assignments, so they have the same version.
        connector.seek(&orders(1), 0).unwrap();
        drop(next(&mut stream).unwrap());
        leave(other, connector);
        connector.seek(&orders(1), 0).unwrap();
        reach_limit(connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn a_seek_during_the_drain_clears_the_dropped_message() {
    with_another_worker(|other, connector, mut stream| {
        drop(next(&mut stream).unwrap());
        let _in_flight = next(&mut stream).unwrap();
        other.shutdown();
        wait_for_drain(connector);
        connector.seek(&orders(1), 0).unwrap();
        reach_limit(connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn a_seek_before_the_drop_clears_nothing() {
    with_another_worker(|other, connector, mut stream| {
        connector.seek(&orders(1), 1).unwrap();
        drop(next(&mut stream).unwrap());
        leave(other, connector);
        reach_limit(connector);
        assert_eq!(reasons(stream), [Abandoned]);
    });
}

#[test]
fn a_message_dropped_during_the_drain_is_no_error() {
    with_another_worker(|other, connector, mut stream| {
        let in_flight = next(&mut stream).unwrap();
        other.shutdown();
        wait_for_drain(connector);
        drop(in_flight);
        reach_limit(connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn a_session_lost_during_the_drain_adds_no_error() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 2);
        let (other, _unread) = join(worker(&config(&cluster), "a"));
        let patient = worker(&config(&cluster), "b").drain_timeout(seconds(30));
        let (connector, mut stream) = join(patient);
        let first = next(&mut stream).unwrap();
        let second = next(&mut stream).unwrap();
        other.shutdown();
        wait_for_drain(&connector);
        drop(first);
        during_outage(&cluster, || drop(second));
        reach_limit(&connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn a_dropped_message_is_left_to_the_next_owner() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(worker(&config, "b"));
        drop(next(&mut stream).unwrap());
        let _owner = join(worker(&config, "a"));
        reach_limit(&connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn a_listener_may_drop_its_buffer() {
    for (label, limit) in [("after", 4 * REVOKE_TIME), ("during", REVOKE_TIME / 2)] {
        println!("the limit expires {label} on_revoke");
        simulate(move || {
            let cluster = start(EmbeddedCluster::builder(), 2);
            let (other, _unread) = join(worker(&config(&cluster), "a"));
            let connector = connect(worker(&config(&cluster), "b").drain_timeout(millis(100)));
            let (buffer, buffered) = unbounded();
            connector
                .set_rebalance_listener(DropsBuffer(buffered))
                .unwrap();
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            buffer.send(next(&mut stream).unwrap()).unwrap();
            other.shutdown();
            wait_until(LIMIT, "on_revoke", || buffer.is_empty());
            connector.stop_after(limit).unwrap();
            sleep(limit + seconds(10));
            assert_eq!(reasons(stream), []);
        });
    }
}

/// Runs a test in both kinds of group. It gets the owner of partition 0, and that of partition 1 with its stream.
fn with_another_worker(test: fn(&ConsumerConnector, &ConsumerConnector, MessageStream)) {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        println!("{version:?}");
        simulate(move || {
            let cluster = start(modern().version(version), 2);
            let (other, _unread) = join(worker(&config(&cluster), "a"));
            let (connector, stream) = join(worker(&config(&cluster), "b"));
            test(&other, &connector, stream);
        });
    }
}

fn worker(config: &ConsumerConfigBuilder, name: &str) -> ConsumerConfigBuilder {
    named(job(config), name).consumed_on(ConsumedOn::Ack)
}

fn leave(leaving: &ConsumerConnector, staying: &ConsumerConnector) {
    leaving.shutdown();
    wait_until(LIMIT, "the rebalance", || {
        staying.owned_partitions().len() == 2
    });
}

/// Holds message 0 and drops message 1 before a rebalance. Returns the second delivery of message 0.
fn drop_second_message(
    other: &ConsumerConnector,
    connector: &ConsumerConnector,
    stream: &mut MessageStream,
) -> Message {
    let _first = next(stream).unwrap();
    drop(next(stream).unwrap());
    leave(other, connector);
    connector.pause(&[orders(0)]).unwrap();
    next(stream).unwrap()
}

fn wait_for_drain(connector: &ConsumerConnector) {
    let owned = connector.core.delivery.owned();
    wait_until(LIMIT, "the drain", || {
        owned.infos().all(|it| it.is_revoking())
    });
}

const REVOKE_TIME: Duration = seconds(1);

struct DropsBuffer(crossbeam_channel::Receiver<Message>);

impl RebalanceListener for DropsBuffer {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.0.try_iter().for_each(drop);
        sleep(REVOKE_TIME);
        Ok(())
    }
}

//! Consumers of brokers that fail.

use crate::embedded::{Api, ConnectionFault, EmbeddedCluster, ResponseFault};
use crate::tests::kit::*;

const SOCKET_TIMEOUT: Duration = millis(500);

/// Reads while `disturb` affects broker 0, and checks that each message arrives once and in order.
fn assert_undisturbed(disturb: impl FnOnce(&EmbeddedCluster)) {
    let cluster = SimulatedCluster::start(quick_cluster().brokers(2).topic("orders", 4, 2));
    produce_numbers(&cluster, "orders", 4, 0..10);
    let connector = connect(steady_config(&cluster, "g").socket_timeout(SOCKET_TIMEOUT));
    let reading = Reader::start(streams(&connector, "orders", 2));
    reading.until_numbers(4, 10);
    disturb(&cluster);
    produce_numbers(&cluster, "orders", 4, 10..30);
    reading.until_numbers(4, 30);
    reading.assert_once_in_order(4, 30);
    shut_down(&connector);
}

/// Damages responses to one kind of request, one after the other.
fn spoil(cluster: &EmbeddedCluster, api: Api, faults: &[ResponseFault]) {
    for fault in faults {
        cluster.spoil_response(0, api, *fault).unwrap();
        wait_until(LIMIT, "a damaged response", || {
            cluster.responses_to_spoil(0).unwrap() == 0
        });
    }
}

#[test]
fn retries_after_damaged_fetch_responses() {
    simulate(|| {
        assert_undisturbed(|cluster| {
            let damages = [
                ResponseFault::HalfFrame,
                ResponseFault::WrongCorrelationId,
                ResponseFault::NoResponse,
            ];
            let lengths = [-1, 0, 3, 20, 1 << 20, i32::MAX].map(ResponseFault::WrongLength);
            spoil(cluster, Api::Fetch, &damages);
            spoil(cluster, Api::Fetch, &lengths);
            cluster.cut_connections(0).unwrap();
        });
    });
}

#[test]
fn reconnects_to_a_silent_broker() {
    simulate(|| {
        assert_undisturbed(|cluster| {
            cluster.disturb(0, ConnectionFault::Silence).unwrap();
            sleep(SOCKET_TIMEOUT + millis(300));
            cluster.heal(0).unwrap();
        });
    });
}

#[test]
fn reconnects_to_a_broker_that_refused_connections() {
    simulate(|| {
        assert_undisturbed(|cluster| {
            cluster.disturb(0, ConnectionFault::Refuse).unwrap();
            sleep(millis(300));
            cluster.heal(0).unwrap();
        });
    });
}

#[test]
fn the_numbered_producer_outlasts_a_slow_restart() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let producer = NumberedProducer::start_with_batches(&cluster.servers(), TOPIC, 1, POLL);
        cluster.kill(0).unwrap();
        sleep(LIMIT + seconds(20));
        let before = producer.sent()[0];
        cluster.restart(0).unwrap();
        assert!(producer.stop()[0] > before);
    });
}

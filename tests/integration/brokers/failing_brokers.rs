//! Consumers of brokers that fail.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_zk_consumer::embedded::{Api, ConnectionFault, CreateMode, ResponseFault};
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::{MessageSetBuilder, RequiredAcks};

use crate::kit::*;
use crate::support::*;

/// Damages the first responses to a new member, which must still read all messages.
fn assert_start_is_undisturbed(api: Api, faults: &[ResponseFault]) {
    let cluster = cluster_with_orders(4, 10);
    for fault in faults {
        cluster.spoil_response(0, api, *fault).unwrap();
    }
    let connector = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&connector, "orders", 2));
    reading.until_numbers(4, 10);
    assert_eq!(cluster.responses_to_spoil(0).unwrap(), 0);
    reading.assert_once_in_order(4, 10);
}

#[test]
fn retries_failed_requests_for_first_positions() {
    // KAFKA-693: a rebalance failed if a partition had no leader.
    let faults = [
        ResponseFault::Error(ErrorCode::UnknownServerError),
        ResponseFault::Error(ErrorCode::UnknownTopicOrPartition),
        ResponseFault::Error(ErrorCode::NotLeaderOrFollower),
        ResponseFault::HalfFrame,
        ResponseFault::WrongCorrelationId,
        ResponseFault::WrongLength(-7),
        ResponseFault::NoResponse,
    ];
    assert_start_is_undisturbed(Api::ListOffsets, &faults);
}

#[test]
fn retries_failed_metadata_requests() {
    // Kafka 0.8.2.2: slow metadata stopped all fetchers.
    // Kafka 0.8.2.2: metadata could not be decoded while a replica was down.
    let faults = [
        ResponseFault::Error(ErrorCode::UnknownServerError),
        ResponseFault::Error(ErrorCode::LeaderNotAvailable),
        ResponseFault::Error(ErrorCode::InvalidTopic),
        ResponseFault::HalfFrame,
        ResponseFault::WrongCorrelationId,
        ResponseFault::WrongLength(7),
        ResponseFault::NoResponse,
    ];
    assert_start_is_undisturbed(Api::Metadata, &faults);
}

#[test]
fn loses_nothing_when_leaders_restart() {
    // KAFKA-916: a stop and a failed partition deadlocked.
    // KAFKA-937: failed partitions were lost between fetcher and leader finder.
    // KAFKA-1010: a broker that disappeared during a rebalance stopped the consumer.
    let cluster = quick_cluster()
        .brokers(3)
        .topic("orders", 6, 3)
        .start()
        .unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&connector, "orders", 3));
    produce_numbers(&cluster, "orders", 6, 0..10);
    for round in 1..4 {
        let victim = round % 3;
        cluster.kill(victim).unwrap();
        produce_numbers(&cluster, "orders", 6, round * 10..round * 10 + 5);
        match round {
            1 => cluster.restart(victim).unwrap(),
            _ => cluster.restart_on_new_port(victim).unwrap(),
        }
        produce_numbers(&cluster, "orders", 6, round * 10 + 5..round * 10 + 10);
        reading.until_numbers(6, round * 10 + 10);
    }
    reading.assert_nothing_lost(6, 40);
}

#[test]
fn keeps_a_position_above_the_high_watermark() {
    // A new leader that lags behind returns -1, and a reset would repeat or lose messages.
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 1, 2)
        .start()
        .unwrap();
    produce_numbers(&cluster, "orders", 1, 0..10);
    let first = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&first, "orders", 1));
    reading.until_numbers(1, 10);
    cluster.set_replicating(1, false).unwrap();
    let mut set = MessageSetBuilder::new();
    for number in 10..15 {
        let value = numbered(0, number);
        set.message(0, None, Some(value.as_bytes())).unwrap();
    }
    let partition = orders(0);
    let set = set.build().unwrap();
    cluster
        .produce_set(&partition, &set, RequiredAcks::Leader)
        .unwrap();
    cluster.lower_high_watermark("orders", 0, 5).unwrap();
    wait_until(LIMIT, "a failed fetch above the high watermark", || {
        let event = first.events().next_timeout(Duration::ZERO);
        assert!(!matches!(event, Some(Event::OffsetReset { .. })));
        matches!(event, Some(Event::FetchFailed { .. }))
    });
    cluster.set_replicating(1, true).unwrap();
    reading.until_numbers(1, 15);
    reading.assert_once_in_order(1, 15);
}

#[test]
fn unstable_broker_fails_no_rebalance() {
    // KAFKA-1010: a broker that disappeared during a rebalance stopped the consumer.
    let cluster = cluster_with_orders(2, 10);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let session = cluster.zookeeper().local_session();
            let (path, data) = (
                "/brokers/ids/77",
                br#"{"version":1,"host":"127.0.0.1","port":1}"#,
            );
            while !is_over.load(Ordering::SeqCst) {
                session.create(path, data, CreateMode::Ephemeral).unwrap();
                session.delete(path, None).unwrap();
                // ZooKeeper must have time for the members.
                std::thread::sleep(Duration::from_millis(1));
            }
        });
        for round in 0..30 {
            let connector = connect(steady_config(&cluster, &format!("g{round}")));
            let reading = Reader::start(streams(&connector, "orders", 1));
            reading.until_numbers(2, 10);
            let failed = events_so_far(&connector)
                .find(|event| matches!(event, Event::RebalanceAttemptFailed { .. }));
            is_over.fetch_or(failed.is_some(), Ordering::SeqCst);
            assert_eq!(failed, None, "in round {round}");
            connector.shutdown();
            reading.assert_once_in_order(2, 10);
        }
        is_over.store(true, Ordering::SeqCst);
    });
}

#[test]
fn slow_metadata_does_not_delay_known_leaders() {
    // Kafka 0.8.2.2: slow metadata stopped all fetchers.
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 2, 1)
        .start()
        .unwrap();
    produce_numbers(&cluster, "orders", 2, 0..10);
    let connector = connect(steady_config(&cluster, "g").socket_timeout(Duration::from_mins(10)));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(2, 10);
    // With this many silent brokers, a metadata request soon reaches one of them.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let session = cluster.zookeeper().local_session();
    for id in 100..200 {
        let data = format!(r#"{{"version":1,"host":"127.0.0.1","port":{port}}}"#);
        let path = format!("/brokers/ids/{id}");
        session
            .create(&path, data.as_bytes(), CreateMode::Ephemeral)
            .unwrap();
    }
    let description = cluster.describe();
    let led_by = |id| {
        let leader = |partition| description.partition("orders", partition).unwrap().leader;
        (0..2)
            .find(|partition| leader(*partition) == Some(id))
            .unwrap()
    };
    cluster.disturb(1, ConnectionFault::Refuse).unwrap();
    silent.set_nonblocking(true).unwrap();
    let mut connection = None;
    wait_until(LIMIT, "a connection to a silent broker", || {
        connection = silent.accept().ok();
        connection.is_some()
    });
    for number in 10..100 {
        cluster
            .produce("orders", led_by(0), [numbered(led_by(0), number)])
            .unwrap();
        cluster
            .produce("orders", led_by(1), [numbered(led_by(1), number)])
            .unwrap();
    }
    reading.until("the messages of the partition with a leader", |reading| {
        reading.seen()[&led_by(0)].len() == 100
    });
    assert_eq!(
        reading.seen()[&led_by(1)].len(),
        10,
        "delivered without a leader"
    );
    cluster.heal(1).unwrap();
    session.close();
    drop((silent, connection));
    reading.until_numbers(2, 100);
    reading.assert_once_in_order(2, 100);
}

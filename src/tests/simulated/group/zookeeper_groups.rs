//! Members that wait for ZooKeeper or for an owner.

use std::sync::Arc;

use crate::embedded::CreateMode;
use crate::monitoring::ConnectorState;
use crate::tests::kit::*;
use crate::{Error, TopicFilter};

#[test]
fn failed_start_returns_and_can_be_retried() {
    // The failed start waited forever for the auto-commit thread.
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster().topic("orders", 2, 1));
        let other = cluster.zookeeper().local_session();
        let taken = "/consumers/g/owners/orders/1";
        other
            .create_with_parents(taken, b"g_stranger-0", CreateMode::Ephemeral)
            .unwrap();
        let builder = steady_config(&cluster, "g")
            .zookeeper_session_timeout(SHORT_SESSION)
            .auto_commit_enable(true);
        let connector = Arc::new(connect(builder));
        let (sender, receiver) = unbounded();
        let starting = Arc::clone(&connector);
        spawn(move || sender.send(starting.create_message_streams([("orders", 1)])));
        let outcome = receive_within(&receiver, LIMIT);
        match outcome.expect("the start to return") {
            Err(Error::RebalanceFailed { .. }) => (),
            other => panic!("{:?}", other.map(|streams| streams.len())),
        }
        other.close();
        produce_numbers(&cluster, "orders", 2, 0..10);
        let reading = Reader::start(streams(&connector, "orders", 1));
        reading.until_numbers(2, 10);
        reading.assert_once_in_order(2, 10);
    });
}

#[test]
fn shutdown_returns_while_a_filter_reads_topics() {
    // KAFKA-4409: a shutdown deadlocked with a change of topics.
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster().topic("orders-0", 1, 1));
        let delay = millis(60);
        for round in 0..10_u32 {
            let connector = connect(steady_config(&cluster, "g"));
            let filter = TopicFilter::whitelist("orders-.*").unwrap();
            let streams = connector.create_message_streams_by_filter(&filter, 1);
            let _reading = Reader::start(streams.unwrap());
            cluster.sessions.with(|it| it.round_trip = delay);
            let topic = format!("orders-{}", round + 1);
            cluster.create_topic(&topic, 1, 1).unwrap();
            // Covers shutdowns before the event, while the topics are read, and after that.
            sleep(delay / 3 * round);
            let ((), took) = timed(|| connector.shutdown());
            assert!(took <= seconds(1), "{took:?}");
            cluster.sessions.with(|it| it.round_trip = Duration::ZERO);
        }
    });
}

#[test]
fn consumes_while_topics_are_created_continuously() {
    // With thousands of partitions, each new topic caused another rebalance before the leaders were known, so hardly
    // any messages were consumed.
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster());
        let connector = connect(steady_config(&cluster, "g"));
        let _streams = by_whitelist(&connector, "t-.*", 1);
        cluster.sessions.with(|it| it.round_trip = millis(40));
        let (mut consuming, mut all) = (0, 0);
        for number in 0..160 {
            cluster.create_topic(&format!("t-{number}"), 1, 1).unwrap();
            for _ in 0..5 {
                let is_consuming = matches!(connector.state(), ConnectorState::Consuming { .. });
                consuming += usize::from(is_consuming);
                all += 1;
                sleep(POLL);
            }
        }
        assert!(consuming > all / 2, "{consuming} of {all} times");
        cluster.sessions.with(|it| it.round_trip = Duration::ZERO);
    });
}

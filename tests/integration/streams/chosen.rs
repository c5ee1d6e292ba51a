//! Partitions that are consumed without joining the group.

use std::assert_matches;
use std::time::Duration;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::monitoring::{ConnectorState, Event};

use crate::kit::*;
use crate::support::*;

#[test]
fn chosen_partitions_survive_a_new_leader_and_session() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 4, 2)
        .start()
        .unwrap();
    produce_numbers(&cluster, "orders", 4, 0..10);
    let connector = connect(steady_config(&cluster, "g"));
    let streams = connector
        .create_message_streams_for([orders(0), orders(1), orders(2)], 2)
        .unwrap();
    assert_eq!(streams.len(), 2);
    assert_eq!(
        connector.owned_partitions(),
        [orders(0), orders(1), orders(2)]
    );
    let reading = Reader::start(streams);
    reading.until_numbers(3, 10);
    cluster.kill(0).unwrap();
    produce_numbers(&cluster, "orders", 4, 10..20);
    reading.until_numbers(3, 20);
    cluster.restart(0).unwrap();

    let sessions = cluster.zookeeper().sessions();
    for session in &sessions {
        // Sessions of brokers are restored as well.
        cluster.zookeeper().expire_session(session.id);
    }
    wait_until(LIMIT, "the session to expire", || {
        matches!(
            connector.events().next_timeout(Duration::ZERO),
            Some(Event::SessionExpired)
        )
    });
    produce_numbers(&cluster, "orders", 4, 20..30);
    reading.until_numbers(3, 30);
    reading.assert_once_in_order(3, 30);
    assert!(
        !reading.seen().contains_key(&3),
        "partition 3 was not chosen"
    );
    wait_until(LIMIT, "a commit in the new session", || {
        stored(&cluster, 2).is_some()
    });
    wait_until(LIMIT, "more messages", || {
        let consuming = ConnectorState::Consuming {
            generation: 1,
            partitions: 3,
        };
        connector.state() == consuming
    });
    let session = cluster.zookeeper().local_session();
    for group_node in ["/consumers/g/ids", "/consumers/g/owners"] {
        assert!(
            session.exists(group_node).unwrap().is_none(),
            "{group_node}"
        );
    }
    assert_eq!(connector.stats().rebalances, 0);
    connector.shutdown();
    assert_eq!(connector.state(), ConnectorState::ShutDown);
}

#[test]
fn rejects_an_unknown_partition_and_allows_a_retry() {
    let cluster = cluster_with_orders(2, 1);
    let connector = connect(steady_config(&cluster, "g"));
    let missing = connector.create_message_streams_for([orders(0), orders(2)], 1);
    let error = missing.unwrap_err();
    assert_eq!(
        error.to_string(),
        "invalid partitions: orders/2 does not exist; the last partition is 1"
    );
    assert!(connector.owned_partitions().is_empty());
    let mut stream = connector
        .create_message_streams_for([orders(1)], 1)
        .unwrap()
        .remove(0);
    assert_eq!(value(&next(&mut stream).unwrap()), numbered(1, 0));
    let again = connector.create_message_streams_for([orders(0)], 1);
    assert_matches!(again, Err(Error::MessageStreamsExist));
    let joined = connector.create_message_streams([("orders", 1)]);
    assert_matches!(joined, Err(Error::MessageStreamsExist));
}

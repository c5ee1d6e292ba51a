//! Topics that are deleted and recreated while a group consumes them.

use std::time::Duration;

use kafka_zk_consumer::configuration::{AutoOffsetReset, OffsetsStorage};
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, TopicFilter};

use crate::kit::*;
use crate::support::*;

#[test]
fn reads_a_recreated_topic_from_its_start() {
    for storage in [OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka] {
        for is_noticed in [false, true] {
            let cluster = cluster();
            let settings = by(storage, &cluster);
            store_offsets(settings.clone());
            let connector = connect(settings);
            let reading = Reader::start(streams(&connector, "orders", 1));
            reading.until("the messages from offset 20 on", |reading| {
                reading.seen().values().map(Vec::len).sum::<usize>() == 60
            });
            if is_noticed {
                cluster.delete_topic("orders").unwrap();
                wait_until(LIMIT, "the release of the partitions", || {
                    connector.owned_partitions().is_empty()
                });
                cluster.create_topic("orders", 2, 1).unwrap();
            } else {
                recreate(&cluster);
            }
            produce_numbers(&cluster, "orders", 2, 100..130);
            read_all(&reading);
            let report = format!("a report with offsets in {storage}, {is_noticed}");
            wait_until(LIMIT, &report, || is_reported(&connector));
        }
    }
}

#[test]
fn reads_added_partitions_of_a_recreated_topic_from_the_start() {
    // Partition 1 has no stored offset, so `largest` skipped its messages.
    let cluster = cluster_with_orders(1, 20);
    let settings = by(OffsetsStorage::ZooKeeper, &cluster);
    let tool = connect(settings.clone());
    tool.commit_offsets_for([(orders(0), 20)]).unwrap();
    recreate(&cluster);
    produce_numbers(&cluster, "orders", 2, 100..130);
    read_all(&Reader::start(streams(&connect(settings), "orders", 1)));
}

#[test]
fn late_member_continues_after_others_in_a_recreated_topic() {
    // The late member read the new topic from its start again.
    let cluster = cluster();
    let settings =
        by(OffsetsStorage::ZooKeeper, &cluster).auto_offset_reset(AutoOffsetReset::Smallest);
    let [first, late] = ["a", "b"].map(|id| connect(settings.clone().consumer_id(id)));
    let reading = Reader::start(streams(&first, "orders", 1));
    let late_reading = Reader::start(streams(&late, "orders", 1));
    wait_until(LIMIT, "a partition for each member", || {
        [&first, &late].map(|member| member.owned_partitions().len()) == [1, 1]
    });
    // A forced expiry comes before the end of the lease, so the member could read the new topic before it rejoins.
    // The pause prevents that, and ends with the session.
    late.pause(&[orders(1)]).unwrap();
    let zookeeper = cluster.zookeeper();
    let registration = zookeeper.local_session().exists("/consumers/g/ids/g_b");
    let session = registration.unwrap().unwrap().ephemeral_owner.unwrap();
    zookeeper.refuse_connections(true).unwrap();
    zookeeper.expire_session(session);
    recreate(&cluster);
    produce_numbers(&cluster, "orders", 2, 100..130);
    read_all(&reading);
    first.commit_offsets().unwrap();
    zookeeper.refuse_connections(false).unwrap();
    wait_until(LIMIT, "a partition for the late member", || {
        late.owned_partitions().len() == 1 && first.owned_partitions().len() == 1
    });
    produce_numbers(&cluster, "orders", 2, 130..131);
    let last = numbered(1, 130);
    late_reading.until("the last message", |reading| {
        reading.values("orders", 1).contains(&last)
    });
    assert!(!late_reading.seen()[&1].contains(&numbered(1, 100)));
}

#[test]
fn manual_commit_does_not_apply_to_a_recreated_topic() {
    let cluster = cluster_with_orders(1, 20);
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    // With a filter, the rebalance starts after a pause, so the commit comes first.
    let filter = TopicFilter::whitelist("orders").unwrap();
    let mut stream = connector.create_message_stream(filter).unwrap();
    assert_eq!(take(&mut stream, 20), values(0, 0..20));
    recreate(&cluster);
    stream.commit().unwrap();
    produce_numbers(&cluster, "orders", 2, 100..130);
    wait_until(LIMIT, "the new partitions", || {
        connector.owned_partitions().len() == 2
    });
    read_all(&Reader::start(vec![stream]));
}

#[test]
fn last_commit_does_not_apply_to_a_recreated_topic() {
    let cluster = cluster_with_orders(1, 20);
    let settings = steady_config(&cluster, "g").auto_commit_enable(false);
    let connector = connect(settings.clone());
    // With a filter, the rebalance starts after a pause, so the shutdown comes first.
    let filter = TopicFilter::whitelist("orders").unwrap();
    let mut stream = connector.create_message_stream(filter).unwrap();
    assert_eq!(take(&mut stream, 20), values(0, 0..20));
    recreate(&cluster);
    stream.commit().unwrap();
    connector.shutdown();
    produce_numbers(&cluster, "orders", 2, 100..130);
    read_all(&Reader::start(streams(&connect(settings), "orders", 1)));
}

#[test]
fn filter_notices_a_recreated_topic_with_offsets_in_kafka() {
    let cluster = cluster();
    let settings = by(OffsetsStorage::Kafka, &cluster);
    store_offsets(settings.clone());
    let connector = connect(settings);
    let filter = TopicFilter::whitelist("orders").unwrap();
    let reading = Reader::start(vec![connector.create_message_stream(filter).unwrap()]);
    cluster.delete_topic("orders").unwrap();
    wait_until(LIMIT, "the release of the partitions", || {
        connector.owned_partitions().is_empty()
    });
    cluster.create_topic("orders", 2, 1).unwrap();
    produce_numbers(&cluster, "orders", 2, 100..130);
    read_all(&reading);
}

/// `orders` with 50 messages in each of two partitions.
fn cluster() -> EmbeddedCluster {
    let cluster = quick_cluster().offsets_topic(1, 1).topic("orders", 2, 1);
    let cluster = cluster.start().unwrap();
    produce_numbers(&cluster, "orders", 2, 0..50);
    cluster
}

fn by(storage: OffsetsStorage, cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    steady_config(cluster, "g")
        .offsets_storage(storage)
        .dual_commit_enabled(false)
        .offsets_channel_backoff(Duration::from_millis(50))
        .auto_offset_reset(AutoOffsetReset::Largest)
}

/// Stores offset 20 of both partitions.
fn store_offsets(settings: ConsumerConfigBuilder) {
    let tool = connect(settings);
    let both = [0, 1].map(|partition| (orders(partition), 20));
    wait_until(LIMIT, "stored offsets", || {
        tool.commit_offsets_for(both.clone()).is_ok()
    });
    tool.shutdown();
}

fn recreate(cluster: &EmbeddedCluster) {
    cluster.delete_topic("orders").unwrap();
    cluster.create_topic("orders", 2, 1).unwrap();
}

fn is_reported(connector: &ConsumerConnector) -> bool {
    let events = events_so_far(connector);
    let mut events = events.filter(|event| matches!(event, Event::TopicRecreated { .. }));
    events.next().is_some()
}

/// Waits for all messages of the new topic, numbered 100 to 129.
fn read_all(reading: &Reader) {
    let expected = values(0, 100..130);
    reading.until("every message of the new topic", |reading| {
        let seen = reading.seen();
        let has_last = |seen: &Vec<String>| seen.contains(&numbered(1, 129));
        seen.get(&0).is_some_and(|seen| {
            let first = seen.iter().rposition(|value| *value == expected[0]);
            first.is_some_and(|first| seen[first..] == expected)
        }) && seen.get(&1).is_some_and(has_last)
    });
}

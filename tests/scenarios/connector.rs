//! Ported from the connector tests of Kafka 0.8.2.2.

use std::time::{Duration, Instant};

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

const GROUP: &str = "group1";
const TOPIC: &str = "topic1";

fn cluster<V: Version>(version: V, brokers: i32, partitions: i32) -> V::Cluster {
    let cluster = version.start(brokers);
    cluster.create_topic(TOPIC, partitions, 1);
    cluster
}

fn join(cluster: &impl Cluster, name: &str, streams: usize) -> InProcess {
    let config = zookeeper_config(&cluster.connect_string(), GROUP).consumer_id(name);
    InProcess::join(config, TOPIC, streams)
}

pub(crate) fn shares_partitions_between_members_with_topics(version: impl Version) {
    let cluster = cluster(version, 2, 2);
    let shell = cluster.shell();
    produce(&cluster, TOPIC, 2, 0, 2);
    let first = join(&cluster, "consumer1", 1);
    wait_for_range(&shell, GROUP, TOPIC, 2, &["group1_consumer1-0"]);
    wait_until(LIMIT, "4 messages", || first.count() >= 4);
    first.connector.commit_offsets().unwrap();

    let second = join(&cluster, "consumer2", 1);
    let both = ["group1_consumer1-0", "group1_consumer2-0"];
    wait_for_range(&shell, GROUP, TOPIC, 2, &both);
    produce(&cluster, TOPIC, 2, 2, 4);
    wait_until(LIMIT, "2 messages each", || {
        first.count() >= 6 && second.count() >= 2
    });

    let third =
        connect(zookeeper_config(&cluster.connect_string(), GROUP).consumer_id("consumer3"));
    // A member without topics must not change the assignment.
    let none: [(&str, usize); 0] = [];
    assert!(third.create_message_streams(none).unwrap().is_empty());
    let ids = shell.children("/consumers/group1/ids").unwrap();
    assert_eq!(ids.len(), 3);
    produce(&cluster, TOPIC, 2, 4, 6);
    wait_until(LIMIT, "2 more messages each", || {
        first.count() >= 8 && second.count() >= 4
    });
    assert_eq!(owners(&shell, GROUP, TOPIC), range(2, &both));
    assert_eq!(third.owned_partitions(), []);
    third.shutdown();

    assert_eq!(first.numbers()[&0], [0, 1, 2, 3, 4, 5]);
    assert_eq!(first.numbers()[&1], [0, 1]);
    assert_eq!(numbers(second.leave()), [(1, vec![2, 3, 4, 5])].into());

    wait_for_range(&shell, GROUP, TOPIC, 2, &["group1_consumer1-0"]);
    produce(&cluster, TOPIC, 2, 6, 8);
    wait_until(LIMIT, "the partition of the member that left", || {
        first.count() >= 12
    });
    let all = [(0, (0..8).collect()), (1, vec![0, 1, 6, 7])];
    assert_eq!(numbers(first.leave()), all.into());
}

/// Prints the duration of each rebalance.
/// Uses ten topics because Kafka 0.8.2.2 takes minutes to create one topic with a thousand partitions.
pub(crate) fn rebalances_a_thousand_partitions(version: impl Version) {
    let cluster = version.start(1);
    let topics: Vec<String> = (0..10).map(|n| format!("topic{n}")).collect();
    for topic in &topics {
        cluster.create_topic(topic, 100, 1);
    }
    let shell = cluster.shell();
    let connect =
        |name| connect(zookeeper_config(&cluster.connect_string(), GROUP).consumer_id(name));
    let join = |connector: &ConsumerConnector| {
        let counts = topics.iter().map(|topic| (topic.as_str(), 1));
        connector.create_message_streams(counts).unwrap()
    };

    let (first, second) = (connect("consumer1"), connect("consumer2"));
    let _unread = join(&first);
    let alone = wait_for_rebalance(&first, 1_000);
    let started = Instant::now();
    let _unread = join(&second);
    let joined = started.elapsed();
    let (gave, got) = (
        wait_for_rebalance(&first, 500),
        wait_for_rebalance(&second, 500),
    );
    println!(
        "1,000 partitions: the first member joins in {alone:?}, a second one in {joined:?}; rebalance of the \
         first {gave:?}, of the second {got:?}"
    );
    let both = ["group1_consumer1-0", "group1_consumer2-0"];
    for topic in &topics {
        assert_eq!(owners(&shell, GROUP, topic), range(100, &both));
    }
}

/// Waits until a member owns this number of partitions, and returns the duration of that rebalance.
#[track_caller]
fn wait_for_rebalance(connector: &ConsumerConnector, partitions: usize) -> Duration {
    let events = connector.events();
    loop {
        match events.next_timeout(LIMIT).expect("a rebalance to finish") {
            Event::RebalanceFinished { owned, took, .. } if owned.len() == partitions => {
                return took;
            }
            event => println!(
                "{}",
                event.to_string().chars().take(200).collect::<String>()
            ),
        }
    }
}

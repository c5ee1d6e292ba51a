//! The mistakes of the labs. Each test runs itself under a drill, and is then the consumer.

use std::collections::BTreeMap;
use std::env;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use futures_lite::future::block_on;
use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::net::{BrokerAddress, SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{FetchRequest, OffsetCommitPartition, OffsetCommitRequest};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, RebalanceListener, TopicPartition};
use parking_lot::Mutex;
use zookeeper_client::{Acls, Client, CreateMode};

use super::programs::assert_fails;

/// Set in the process that is the consumer.
const IS_CONSUMER: &str = "KZC_WRONG_CONSUMER";

#[test]
fn one_thread_fails_slow_broker() {
    if env::var_os(IS_CONSUMER).is_some() {
        return fetch_in_one_thread(|_| true);
    }
    assert_fails(
        "slow-broker",
        &as_consumer("one_thread_fails_slow_broker"),
        "stalled",
    );
}

#[test]
fn counting_before_printing_fails_crash() {
    if env::var_os(IS_CONSUMER).is_some() {
        return count_and_print();
    }
    assert_fails(
        "crash",
        &as_consumer("counting_before_printing_fails_crash"),
        "; 1 lost\n",
    );
}

#[test]
fn a_group_without_owner_nodes_fails_join() {
    if env::var_os(IS_CONSUMER).is_some() {
        return share_without_owners();
    }
    assert_fails(
        "join",
        &as_consumer("a_group_without_owner_nodes_fails_join"),
        "without the ephemeral owner node /consumers/drill/owners/orders/0",
    );
}

#[test]
fn unfenced_commit_fails_zombie() {
    if env::var_os(IS_CONSUMER).is_some() {
        return consume_with_a_late_commit();
    }
    assert_fails(
        "zombie",
        &as_consumer("unfenced_commit_fails_zombie"),
        "went back",
    );
}

/// Returns the command that runs a test of this file as the consumer.
fn as_consumer(test: &str) -> [String; 6] {
    [
        "env".into(),
        format!("{IS_CONSUMER}=1"),
        env::current_exe().unwrap().display().to_string(),
        format!("labs::wrong_consumers::{test}"),
        "--exact".into(),
        "--nocapture".into(),
    ]
}

/// Fetches from each leader in turn, for the partitions that `is_mine` selects.
fn fetch_in_one_thread(is_mine: impl Fn(i32) -> bool) {
    let topic = env::var("TOPIC").unwrap();
    let metadata = any_broker().topic_metadata(&[&topic]).unwrap();
    let mut partitions = Vec::new();
    for it in &metadata.topics[0].partitions {
        let mut brokers = metadata.brokers.iter();
        let leader = brokers.find(|broker| Some(broker.id) == it.leader).unwrap();
        let name = TopicPartition::new(topic.as_str(), it.partition);
        partitions.push((connect(leader.address.clone()), name, 0));
    }
    loop {
        for (leader, name, fetched) in partitions.iter_mut().filter(|it| is_mine(it.1.partition()))
        {
            let mut request = FetchRequest::default().fetch(name.clone(), *fetched, 1 << 20);
            (request.min_bytes, request.max_wait) = (1, Duration::from_millis(10));
            let response = leader.fetch(&request).unwrap();
            for message in response.partitions[0].message_set.messages() {
                let message = message.unwrap();
                if message.offset >= *fetched {
                    println!("{}", String::from_utf8_lossy(&message.value.unwrap()));
                    *fetched = message.offset + 1;
                }
            }
        }
    }
}

/// Lets the periodic commit cover the message that it has yet to print.
fn count_and_print() {
    let config = ConsumerConfig::from_properties_file(env::var("CONSUMER_PROPERTIES").unwrap());
    let connector = ConsumerConnector::connect(config.unwrap()).unwrap();
    let stream = connector.create_message_stream(env::var("TOPIC").unwrap().as_str());
    let (sender, lines) = mpsc::sync_channel::<String>(0);
    thread::spawn(|| lines.into_iter().for_each(|line| println!("{line}")));
    for message in stream.unwrap().flatten() {
        let line = String::from_utf8_lossy(message.value().unwrap());
        sender.send(line.into_owned()).unwrap();
    }
}

/// Registers and reads its range of the six partitions, but claims none.
fn share_without_owners() {
    struct Threads;
    impl spawns_core::Spawn for Threads {
        fn spawn(&self, task: spawns_core::Task) {
            thread::spawn(|| block_on(Box::into_pin(task.future)));
        }
    }
    let _spawner = spawns_core::enter(&Threads);
    let connector = Client::connector().with_server_version(3, 4, 6);
    let zk = block_on(connector.connect(&env::var("ZOOKEEPER").unwrap())).unwrap();
    let (ids, id) = ("/consumers/drill/ids", zk.session_id().to_string());
    let options = |mode: CreateMode| mode.with_acls(Acls::anyone_all());
    block_on(zk.mkdir(ids, &options(CreateMode::Persistent))).unwrap();
    block_on(zk.create(&format!("{ids}/{id}"), b"", &options(CreateMode::Ephemeral))).unwrap();
    fetch_in_one_thread(|partition| {
        let (mut members, _) = block_on(zk.get_children(ids)).unwrap();
        members.sort();
        members[usize::try_from(partition).unwrap() * members.len() / 6] == id
    });
}

/// Is a correct member, except for its listener.
fn consume_with_a_late_commit() {
    let config = ConsumerConfig::from_properties_file(env::var("CONSUMER_PROPERTIES").unwrap());
    let connector = ConsumerConnector::connect(config.unwrap()).unwrap();
    let consumed = Arc::default();
    connector
        .set_rebalance_listener(LateCommit(Arc::clone(&consumed)))
        .unwrap();
    let stream = connector.create_message_stream(env::var("TOPIC").unwrap().as_str());
    for message in stream.unwrap().flatten() {
        println!("{}", String::from_utf8_lossy(message.value().unwrap()));
        consumed
            .lock()
            .insert(message.topic_partition().clone(), message.offset() + 1);
    }
}

/// Commits the consumed offsets through a broker after the session has ended.
struct LateCommit(Arc<Mutex<BTreeMap<TopicPartition, i64>>>);

impl RebalanceListener for LateCommit {
    fn on_lost(&mut self, _: &[TopicPartition]) {
        let consumed = self.0.lock().clone().into_iter();
        let partitions = consumed.map(|(topic_partition, offset)| OffsetCommitPartition {
            topic_partition,
            offset,
            timestamp: None,
            metadata: None,
        });
        let request = OffsetCommitRequest {
            group: env::var("GROUP").unwrap(),
            partitions: partitions.collect(),
            ..OffsetCommitRequest::default()
        };
        any_broker()
            .commit_offsets(&request, OffsetsStorage::ZooKeeper)
            .unwrap();
    }
}

fn any_broker() -> SimpleConsumer {
    let brokers = env::var("BROKERS").unwrap();
    connect(brokers.split(',').next().unwrap().parse().unwrap())
}

fn connect(address: BrokerAddress) -> SimpleConsumer {
    SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap()
}

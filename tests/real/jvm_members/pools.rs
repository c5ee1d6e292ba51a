//! A hand-made pool and `process_concurrently`, each in one group with Kafka's consumer.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crossbeam_channel::unbounded;
use kafka_zk_consumer::{ConsumerConfigBuilder, Message, StreamError};

use super::members::*;
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "pool";
const TOPIC: &str = "orders";
const PARTITIONS: i32 = 2;

/// The time of a worker for one message. Messages are in the pool at any moment.
const WORK: Duration = Duration::from_millis(30);

#[test]
fn a_jvm_member_gets_the_unfinished_messages_of_a_pool() {
    let group = PoolGroup::start();
    let connector = connect(group.config().consumer_timeout(None));
    let stream = only_stream(&connector, TOPIC);
    let (pool, messages) = unbounded::<Message>();
    let results = Arc::new(Mutex::new(Vec::new()));
    // While this is set, the workers hold their messages instead of storing them.
    let stuck = Arc::new(Mutex::new(None::<Vec<Message>>));
    let workers = [0; 4].map(|_| {
        let (messages, results, stuck) = (messages.clone(), results.clone(), stuck.clone());
        thread::spawn(move || {
            for message in messages {
                thread::sleep(WORK);
                match &mut *stuck.lock().unwrap() {
                    Some(held) => held.push(message),
                    None => results.lock().unwrap().push(value(&message)),
                }
            }
        })
    });
    let reader = thread::spawn(move || stream.for_each(|it| pool.send(it.unwrap()).unwrap()));
    wait_until(LIMIT, "commits of the pool", || {
        (0..PARTITIONS).all(|it| stored_offset(&group.shell, GROUP, TOPIC, it) > Some(0))
    });

    // The pool gives up one partition in a rebalance and the other at its shutdown, both with unfinished messages.
    *stuck.lock().unwrap() = Some(Vec::new());
    let held = || stuck.lock().unwrap().as_ref().map_or(0, Vec::len);
    wait_for_progress("the stuck pool", held);
    let original = group.add_jvm_member();
    wait_for_progress("the pool with the JVM member", held);
    connector.shutdown();
    reader.join().unwrap();
    workers.into_iter().for_each(|it| it.join().unwrap());
    group.finish(original, &results.lock().unwrap());
}

#[test]
fn concurrent_handlers_share_a_group_without_a_repeat() {
    let group = PoolGroup::start();
    // The short timers of these tests would end the wait for a handler on a busy machine.
    let connector = connect(group.config().drain_timeout(Duration::from_secs(5)));
    let mut stream = only_stream(&connector, TOPIC);
    let results = Arc::new(Mutex::new(Vec::new()));
    let of_handlers = Arc::clone(&results);
    let call = thread::spawn(move || {
        stream.process_concurrently(16, |message| -> Result<(), StreamError> {
            // Later messages often finish first.
            thread::sleep(WORK * u32::try_from(5 - message.offset() % 5).unwrap());
            of_handlers.lock().unwrap().push(value(message));
            Ok(())
        })
    });
    let handled = || results.lock().unwrap().len();
    wait_for_progress("the handlers", handled);

    let original = group.add_jvm_member();
    wait_for_progress("the handlers with the JVM member", handled);
    connector.shutdown();
    call.join().unwrap().unwrap();

    let ours = results.lock().unwrap().clone();
    let of_jvm = group.finish(original, &ours);
    let repeats = Vec::from_iter(of_jvm.iter().filter(|it| ours.contains(it)));
    assert!(repeats.is_empty(), "{repeats:?}");
}

#[test]
fn a_jvm_member_ends_the_long_wait_and_gets_its_partition() {
    let group = PoolGroup::start();
    // Without a timeout, the wait would be longer than all attempts of the JVM member.
    let config = || group.config().consumer_timeout(None);
    let connector = connect(config());
    // With a hook, a rebalance waits for all partitions, including the staying one.
    connector.set_commit_hook(|_| Ok(()));
    let mut stream = only_stream(&connector, TOPIC);
    let (release, released) = unbounded::<()>();
    let (has_begun, begun) = unbounded();
    let results = Arc::new(Mutex::new(Vec::new()));
    let of_handlers = Arc::clone(&results);
    let call = thread::spawn(move || {
        stream.process_concurrently(4, |message| -> Result<(), StreamError> {
            if (message.partition(), message.offset()) == (0, 0) {
                has_begun.send(()).unwrap();
                released.recv().unwrap_err();
            }
            of_handlers.lock().unwrap().push(value(message));
            Ok(())
        })
    });
    begun.recv_timeout(LIMIT).unwrap();

    // A patient member starts the long wait, and reports it after 10 s.
    let patient = connect(config().consumer_id("c"));
    let joining = patient.clone();
    let join = thread::spawn(move || only_stream(&joining, TOPIC));
    wait_for_text(&patient, "pool_b-0 has not released its partition");
    assert!(!events(&connector).contains(&Event::DrainTimedOut));

    let original = group.add_jvm_member();
    assert!(original.lines().contains(&numbered(0, 0)));
    let _unread = join.join().unwrap();
    patient.shutdown();
    drop(release);
    connector.shutdown();
    call.join().unwrap().unwrap();
    group.finish(original, &results.lock().unwrap());
}

#[test]
fn a_jvm_member_that_joins_in_a_handover_gets_its_partition() {
    let group = PoolGroup::start();
    let config = || group.config().consumer_timeout(None);
    let connector = connect(config());
    let mut stream = only_stream(&connector, TOPIC);
    let (release, released) = unbounded::<()>();
    let (has_begun, begun) = unbounded();
    let results = Arc::new(Mutex::new(Vec::new()));
    let of_handlers = Arc::clone(&results);
    let call = thread::spawn(move || {
        stream.process_concurrently(4, |message| -> Result<(), StreamError> {
            if (message.partition(), message.offset()) == (1, 0) {
                has_begun.send(()).unwrap();
                released.recv().unwrap_err();
            }
            of_handlers.lock().unwrap().push(value(message));
            Ok(())
        })
    });
    begun.recv_timeout(LIMIT).unwrap();

    // Partition 1 leaves for a patient member, and waits for its handler. Partition 0 continues.
    let patient = connect(config().consumer_id("c"));
    let joining = patient.clone();
    let join = thread::spawn(move || only_stream(&joining, TOPIC));
    wait_until(LIMIT, "the handover", || !connector.stats().is_consuming);
    wait_for_progress("partition 0", || results.lock().unwrap().len());
    assert_eq!(connector.owned_partitions().len(), 2);

    // The JVM member takes partition 0, and partition 1 returns to our member.
    let original = group.add_jvm_member();
    let _unread = join.join().unwrap();
    patient.shutdown();
    drop(release);
    connector.shutdown();
    call.join().unwrap().unwrap();
    let ours = results.lock().unwrap().clone();
    let theirs = group.finish(original, &ours);
    let is_repeated = |it: &&String| it.starts_with("0/") && theirs.contains(it);
    assert_eq!(ours.iter().find(is_repeated), None);
}

/// A group whose topic gets messages all the time. Our member is `b`, and the JVM member is `a`.
struct PoolGroup {
    flow: NumberedProducer,
    guard: Watch,
    shell: ZooKeeperShell,
    cluster: RealCluster,
}

impl PoolGroup {
    fn start() -> Self {
        let cluster = RealCluster::start(KafkaVersion::V0_8_2_2, 1);
        cluster.create_topic(TOPIC, PARTITIONS, 1);
        Self {
            flow: NumberedProducer::start(&cluster, TOPIC, PARTITIONS, Duration::from_millis(20)),
            guard: watch_offsets(&cluster.connect_string(), GROUP, TOPIC, PARTITIONS),
            shell: cluster.shell(),
            cluster,
        }
    }

    fn config(&self) -> ConsumerConfigBuilder {
        zookeeper_config(&self.cluster.connect_string(), GROUP)
            .properties(properties(GROUP, &[("consumer.id", "b")]))
    }

    /// Starts the JVM member, and waits until it reads its share.
    fn add_jvm_member(&self) -> ConsoleConsumer {
        let cluster = &self.cluster;
        let properties = properties(GROUP, &[("consumer.id", "a")]);
        let original = theirs(cluster, cluster.version(), ["--topic", TOPIC], &properties);
        self.wait_for_threads(&["pool_a-0", "pool_b-0"]);
        wait_for_progress("the JVM member", || original.lines().len());
        original
    }

    /// Waits until the JVM member has taken over, and has read all values that are not `ours`. Returns its values.
    fn finish(self, mut original: ConsoleConsumer, ours: &[String]) -> Vec<String> {
        self.wait_for_threads(&["pool_a-0"]);
        let written = self.flow.stop();
        wait_until(LIMIT, "every message", || {
            missing(&[&numbers(ours), &numbers(original.lines())], &written).is_empty()
        });
        original.stop();
        self.guard.finish();
        original.lines()
    }

    fn wait_for_threads(&self, threads: &[&str]) {
        wait_for_range(&self.shell, GROUP, TOPIC, PARTITIONS, threads);
    }
}

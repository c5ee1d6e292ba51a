//! Members catch up with random logs, while producers write, leaders move, connections break and another member joins.
//!
//! Each member must catch up, and never before the group has handled all first messages of that member's partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::StreamError;
use crate::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};
use crate::embedded::TransactionId;
use crate::protocol::NewMessage;
use crate::runtime::spawn;
use crate::support::Random;
use crate::tests::kit::*;
use crate::tests::search::seeds;
use crate::tests::simulator::simulate_seed;

const PARTITIONS: i32 = 4;

/// The partition and the offset of each first message that no member has handled.
type Unhandled = Arc<Mutex<BTreeSet<(i32, i64)>>>;

#[test]
fn members_catch_up_and_never_too_early() {
    for seed in seeds(40) {
        println!("seed {seed}");
        simulate_seed(seed, move || run(&mut Random::new(!seed)));
    }
}

fn run(random: &mut Random) {
    let version = *random.choice(&[V0_8_2, V2_3, V4_4]).unwrap();
    let cluster = SimulatedCluster::start(
        modern()
            .version(version)
            .brokers(2)
            .topic(TOPIC, PARTITIONS, 2),
    );
    let unhandled = Unhandled::default();
    let mut open = Vec::new();
    for partition in 0..PARTITIONS {
        let (offsets, transaction) = write_log(&cluster, partition, version != V0_8_2, random);
        open.extend(transaction);
        unhandled
            .lock()
            .extend(offsets.iter().map(|it| (partition, *it)));
    }
    network(|it| it.round_trip = millis(4));
    let config = config(&cluster)
        .fetch_message_max_bytes(200)
        .max_poll_records(1 + random.below(3));
    let connectors = ["a", "b"].map(|name| connect(named(config.clone(), name)));
    let readers = connectors.clone().map(|connector| {
        let (delay, work) = (random.millis(0, 1500), random.millis(0, 100));
        let unhandled = Arc::clone(&unhandled);
        spawn(move || {
            sleep(delay);
            read(&connector, work, &unhandled);
        })
    });
    let (calm, deadline) = (now() + seconds(2), now() + seconds(60));
    while connectors.each_ref().map(|it| check(it, &unhandled)) != [true; 2] {
        assert!(now() < deadline, "{:#?}", connectors.map(|it| it.stats()));
        sleep(random.millis(1, 60));
        if random.is_one_in(3) {
            cluster.produce(TOPIC, 0, ["later"]).unwrap();
        }
        if now() < calm && random.is_one_in(15) {
            disturb(&cluster, random);
        }
        if now() > calm
            && random.is_one_in(15)
            && let Some(id) = open.pop()
        {
            cluster.commit_transaction(id).unwrap();
        }
    }
    assert_eq!(*unhandled.lock(), BTreeSet::new());
    connectors.iter().for_each(ConsumerConnector::shutdown);
    readers.into_iter().for_each(|it| it.join().unwrap());
}

/// Returns whether the member has caught up, and asserts that this is true.
fn check(connector: &ConsumerConnector, unhandled: &Unhandled) -> bool {
    let stats = connector.stats();
    if stats.has_caught_up() {
        let owned = Vec::from_iter(
            stats
                .partitions
                .iter()
                .map(|it| it.topic_partition.partition()),
        );
        assert!(owned.len() >= 2, "no assignment: {stats:#?}");
        let left = unhandled.lock().clone();
        assert!(
            !left.iter().any(|it| owned.contains(&it.0)),
            "{left:?} {stats:#?}"
        );
    }
    stats.has_caught_up()
}

fn read(connector: &ConsumerConnector, work: Duration, unhandled: &Unhandled) {
    let mut stream = connector.create_message_stream(TOPIC).unwrap();
    let handle = |batch: &[crate::Message]| -> Result<(), StreamError> {
        sleep(work);
        for message in batch {
            unhandled
                .lock()
                .remove(&(message.partition(), message.offset()));
        }
        Ok(())
    };
    while stream.process_batch(millis(100), handle).unwrap().is_some() {
        check(connector, unhandled);
    }
}

fn disturb(cluster: &EmbeddedCluster, random: &mut Random) {
    let broker = i32::from(random.is_one_in(2));
    if random.is_one_in(2) {
        cluster.cut_connections(broker).unwrap();
    } else {
        let partition = *random.choice(&Vec::from_iter(0..PARTITIONS)).unwrap();
        cluster.move_leader(TOPIC, partition, broker).unwrap();
    }
}

/// Writes a log that may be empty, shortened or compacted, and may end with any kind of transaction.
///
/// Returns the offsets of its messages, and a transaction that is open and must be committed.
fn write_log(
    cluster: &EmbeddedCluster,
    partition: i32,
    has_transactions: bool,
    random: &mut Random,
) -> (Vec<i64>, Option<TransactionId>) {
    let (mut offsets, mut end) = (Vec::new(), 0);
    let transaction = || {
        let id = cluster.begin_transaction().unwrap();
        cluster
            .produce_in_transaction(id, TOPIC, partition, [NewMessage::default()])
            .unwrap();
        id
    };
    for _ in 0..random.below(12) {
        match random.below(8) {
            0 if has_transactions => {
                cluster.commit_transaction(transaction()).unwrap();
                offsets.push(end);
                end += 2;
            }
            1 if has_transactions => {
                cluster.abort_transaction(transaction()).unwrap();
                end += 2;
            }
            2 => {
                cluster.set_log_start(TOPIC, partition, end).unwrap();
                offsets.clear();
            }
            3 | 4 => {
                cluster.produce(TOPIC, partition, ["replaced"]).unwrap();
                cluster.compact(TOPIC, partition, end..end + 1).unwrap();
                end += 1;
            }
            _ => {
                cluster.produce(TOPIC, partition, ["a", "b", "c"]).unwrap();
                offsets.extend(end..end + 3);
                end += 3;
            }
        }
    }
    if has_transactions && random.is_one_in(4) {
        offsets.push(end);
        return (offsets, Some(transaction()));
    }
    (offsets, None)
}

//! Sends through moved, killed, silent and missing leaders, lost responses and added partitions.
//!
//! Each acknowledged message must be in the log. A retry can repeat messages, but their first copies must be in order.
//! While a partition has no leader, only the first call without keys may fail.

use std::collections::BTreeSet;

use crate::protocol::Codec;
use crate::runtime::spawn;
use crate::support::{Random, search_depth};
use crate::tests::search::seeds;
use crate::tests::simulated::producer::harness::*;
use crate::tests::simulator::simulate_seed;

const SEEDS: u64 = 16;
const BROKERS: i32 = 3;
/// A further broker, which has the only replica of partition 3.
const SOLE_REPLICA: i32 = BROKERS;
const CALLS: usize = 20;
const MAX_PARTITIONS: i32 = 6;

#[test]
fn acknowledged_messages_are_in_the_log_and_in_order() {
    let (mut repeated, mut failed) = (0, 0);
    for seed in seeds(SEEDS) {
        println!("seed {seed}");
        let (repeats, failures) = simulate_seed(seed, move || run(Random::new(!seed)));
        repeated += repeats;
        failed += failures;
    }
    println!("{repeated} repeated messages, {failed} failed calls");
    // Fewer seeds can miss the calls by chance.
    if search_depth(SEEDS) >= SEEDS {
        assert!(
            repeated > 0 && failed > 0,
            "the faults have missed the calls"
        );
    }
}

/// Returns the numbers of repeated messages and of failed calls.
fn run(mut random: Random) -> (usize, usize) {
    let version = *random.choice(&[V0_8_2, V0_10_2, V2_3, V4_4]).unwrap();
    let builder = modern().version(version).brokers(BROKERS + 1);
    let builder = builder
        .message_max_bytes(1_000)
        .broker_session_timeout(seconds(2));
    let cluster = SimulatedCluster::start(builder.unclean_leader_election(false));
    let replicas = [
        vec![0, 1, 2],
        vec![1, 2, 0],
        vec![2, 0, 1],
        vec![SOLE_REPLICA],
    ];
    cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
    network(|it| it.round_trip = millis(20));
    let mut producer = producer(&cluster);
    producer.set_timeout(random.millis(1_000, 6_000));
    producer.set_compression(random.is_one_in(3).then_some(Codec::Snappy));

    let seed = random.number();
    let sending = spawn(move || (send_all(&mut producer, Random::new(seed)), producer));
    while !sending.is_finished() {
        sleep(random.millis(1, 400));
        disturb(&cluster, &mut random);
    }
    let (acknowledged, mut producer) = sending.join().unwrap();
    // The producer must recover from any history.
    producer.set_timeout(seconds(60));
    producer.send(numbered(10_000..10_010)).unwrap();
    let during_outage = send_without_one_leader(&cluster, &mut producer);

    let (mut stored, mut repeats) = (BTreeSet::new(), 0);
    for partition in 0..partitions(&cluster) {
        let log = log_of(&cluster, partition);
        let first_copies = Vec::from_iter(log.iter().filter(|it| stored.insert(**it)));
        assert!(first_copies.is_sorted(), "partition {partition}: {log:?}");
        repeats += log.len() - first_copies.len();
    }
    let lost = Vec::from_iter(
        acknowledged
            .iter()
            .flatten()
            .chain(&during_outage)
            .filter(|it| !stored.contains(*it)),
    );
    assert!(lost.is_empty(), "lost: {lost:?}");
    (repeats, CALLS - acknowledged.len())
}

/// Returns the numbers of each call that has succeeded.
fn send_all(producer: &mut TopicProducer, mut random: Random) -> Vec<Vec<usize>> {
    let mut acknowledged = Vec::new();
    for call in 0..CALLS {
        let numbers = call * 100..call * 100 + 1 + random.below(60);
        let first_keyless = if random.is_one_in(2) {
            numbers.start + random.below(numbers.len())
        } else {
            numbers.end
        };
        let messages = [
            padded(numbers.start..first_keyless, 60),
            keyless(first_keyless..numbers.end),
        ];
        match producer.send(messages.concat()) {
            Ok(()) => acknowledged.push(numbers.collect()),
            Err(error) => assert!(error.is_retriable(), "{error}"),
        }
        sleep(random.millis(0, 200));
    }
    acknowledged
}

/// Sends messages without keys while a partition has no leader, and returns the acknowledged numbers.
fn send_without_one_leader(cluster: &EmbeddedCluster, producer: &mut TopicProducer) -> Vec<usize> {
    cluster.stop(SOLE_REPLICA).unwrap();
    // Only the call that discovers the outage may fail.
    producer.set_timeout(seconds(2));
    if let Err(error) = producer.send(keyless(11_000..11_010)) {
        assert!(error.is_retriable(), "{error}");
    }
    producer.set_timeout(seconds(60));
    let numbers = 12_000..12_010;
    producer.send(keyless(numbers.clone())).unwrap();
    cluster.restart(SOLE_REPLICA).unwrap();
    numbers.collect()
}

/// Causes one fault. All brokers work again afterwards.
fn disturb(cluster: &EmbeddedCluster, random: &mut Random) {
    let [broker, partition] = [0; 2].map(|_| i32::try_from(random.below(3)).unwrap());
    let spoil = |fault| cluster.spoil_response(broker, Api::Produce, fault).unwrap();
    match random.below(11) {
        0 => spoil(ResponseFault::NoResponse),
        1 => spoil(ResponseFault::HalfFrame),
        2 => spoil(ResponseFault::Error(ErrorCode::NotEnoughReplicas)),
        3 => cluster.cut_connections(broker).unwrap(),
        4 => {
            cluster.disturb(broker, ConnectionFault::Silence).unwrap();
            sleep(random.millis(1, 5_000));
            cluster.heal(broker).unwrap();
        }
        5 | 6 => {
            // The broker dies with messages that no follower has.
            let replicate = |is_on| {
                for follower in (0..BROKERS).filter(|it| *it != broker) {
                    cluster.set_replicating(follower, is_on).unwrap();
                }
            };
            replicate(false);
            sleep(random.millis(1, 300));
            cluster.kill(broker).unwrap();
            sleep(seconds(3));
            replicate(true);
            cluster.restart(broker).unwrap();
        }
        7 if partitions(cluster) < MAX_PARTITIONS => {
            cluster
                .add_partitions(TOPIC, partitions(cluster) + 1)
                .unwrap();
        }
        8 => {
            cluster.stop(SOLE_REPLICA).unwrap();
            sleep(random.millis(1, 8_000));
            cluster.restart(SOLE_REPLICA).unwrap();
        }
        _ => cluster.move_leader(TOPIC, partition, broker).unwrap(),
    }
}

fn partitions(cluster: &EmbeddedCluster) -> i32 {
    let description = cluster.describe();
    (0..=MAX_PARTITIONS)
        .find(|it| description.partition(TOPIC, *it).is_none())
        .unwrap()
}

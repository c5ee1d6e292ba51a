//! Partitions without a leader.

use crate::runtime::spawn;
use crate::tests::simulated::producer::harness::*;

#[test]
fn only_messages_without_keys_avoid_the_partition() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = three_partitions(version);
            cluster.stop(2).unwrap();
            let mut producer = producer(&cluster);
            producer.send(keyless(0..3)).unwrap();
            producer.send(keyless(3..6)).unwrap();
            let error = producer.send(numbered(6..9)).unwrap_err();
            assert!(
                error.to_string().contains("orders/1 has no leader"),
                "{error}"
            );
            cluster.restart(2).unwrap();
            assert_eq!(logs(&cluster), [&[0, 2, 4, 6][..], &[], &[1, 3, 5, 8]]);
        });
    }
}

#[test]
fn an_assigned_message_waits_and_the_next_call_succeeds() {
    simulate(|| {
        let cluster = three_partitions(V4_4);
        let mut producer = producer(&cluster);
        cluster.stop(2).unwrap();
        assert!(producer.send(keyless(0..3)).unwrap_err().is_retriable());
        producer.send(keyless(3..5)).unwrap();
        cluster.restart(2).unwrap();
        assert_eq!(logs(&cluster), [&[0, 4][..], &[], &[2, 3]]);
    });
}

#[test]
fn a_returned_leader_is_used_within_10_seconds() {
    for (max_age, wait) in [(300, 10), (3, 3)] {
        simulate(move || {
            let cluster = three_partitions(V4_4);
            cluster.stop(2).unwrap();
            let config = config(&cluster).metadata_max_age(seconds(max_age));
            let mut producer = try_producer(config).unwrap();
            cluster.restart(2).unwrap();
            // A lookup before each call would slow down the producer for the whole outage.
            producer.send(keyless(0..3)).unwrap();
            sleep(seconds(wait));
            producer.send(keyless(3..6)).unwrap();
            assert_eq!(log_of(&cluster, 1), [4]);
        });
    }
}

#[test]
fn a_producer_of_keys_keeps_its_metadata() {
    simulate(|| {
        let cluster = three_partitions(V4_4);
        cluster.stop(2).unwrap();
        let mut producer = producer(&cluster);
        producer.send(numbered(6..7)).unwrap();
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        for _ in 0..4 {
            sleep(seconds(11));
            let (_, took) = timed(|| producer.send(numbered(6..7)).unwrap());
            assert!(took < millis(100), "{took:?}");
        }
    });
}

#[test]
fn without_any_leader_messages_wait_for_all_partitions() {
    simulate(|| {
        let cluster = three_partitions(V4_4);
        (1..=2).for_each(|broker| cluster.stop(broker).unwrap());
        let mut producer = producer(&cluster);
        let sending = spawn(move || producer.send(keyless(0..3)));
        for broker in 1..=2 {
            sleep(seconds(2));
            cluster.restart(broker).unwrap();
        }
        sending.join().unwrap().unwrap();
        assert_eq!(logs(&cluster), [[0], [1], [2]]);
    });
}

/// Starts three brokers. Broker 2 has the only replica of partition 1, and broker 1 has the other partitions.
fn three_partitions(version: BrokerVersion) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(version).brokers(3));
    cluster
        .create_assigned_topic(TOPIC, &[vec![1], vec![2], vec![1]])
        .unwrap();
    cluster
}

fn logs(cluster: &EmbeddedCluster) -> [Vec<usize>; 3] {
    [0, 1, 2].map(|partition| log_of(cluster, partition))
}

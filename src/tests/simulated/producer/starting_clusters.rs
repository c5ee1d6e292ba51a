//! Keys while the brokers list fewer partitions, because they start, or because the topic was created again.

use crate::producer::LONGEST_DOUBT;
use crate::protocol::MetadataResponse;
use crate::support::Random;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::search::seeds;
use crate::tests::simulated::producer::harness::*;
use crate::tests::simulator::{StartPhase, simulate_seed};

const SEEDS: u64 = 16;

/// Broker 0 alone lists the partitions 0 and 1.
const SHORT_LIST: [i32; 4] = [0, 0, 1, 2];

/// Broker 0 alone lists the partitions 0 and 2.
const SKIPPING_LIST: [i32; 4] = [0, 1, 0, 2];

/// Each key is in the partition that it has among all four.
const RIGHT_LOGS: [[usize; 2]; 4] = [[0, 4], [1, 5], [2, 6], [3, 7]];

#[test]
fn keys_keep_their_partitions_during_a_start() {
    // A topic id proves for any time that the topic is the same.
    for (version, time) in [(V4_4, seconds(25)), (V2_3, LONGEST_DOUBT - seconds(1))] {
        for brokers in [SHORT_LIST, SKIPPING_LIST] {
            println!("{version:?}, {brokers:?}");
            simulate(move || {
                let cluster = cluster(version, &brokers);
                let mut producer = without_zookeeper(&cluster);
                producer.set_timeout(seconds(60));
                producer.send(numbered(0..4)).unwrap();
                begin_start(&cluster);
                let sending = spawn(move || producer.send(numbered(4..8)));
                sleep(time);
                cluster.finish_start();
                sending.join().unwrap().unwrap();
                assert_eq!(logs(&cluster), RIGHT_LOGS);
            });
        }
    }
}

#[test]
fn no_key_moves_during_random_power_cuts() {
    for seed in seeds(SEEDS) {
        println!("seed {seed}");
        simulate_seed(seed, move || cut_power_while_sending(Random::new(!seed)));
    }
}

#[test]
fn keys_follow_a_smaller_topic_even_with_a_short_timeout() {
    let at_once = seconds(0)..seconds(2);
    let after_doubt = LONGEST_DOUBT..LONGEST_DOUBT + seconds(2);
    for (label, version, dead, right) in [
        ("another id", V4_4, &[1, 2][..], &at_once),
        (
            "a removed partition had a live broker",
            V2_3,
            &[2],
            &at_once,
        ),
        ("their brokers are dead", V2_3, &[1, 2], &after_doubt),
    ] {
        println!("{label}");
        let right = right.clone();
        simulate(move || {
            let cluster = cluster(version, &SHORT_LIST);
            let mut producer = without_zookeeper(&cluster);
            producer.set_timeout(seconds(2));
            producer.send(numbered(0..4)).unwrap();
            cluster.delete_topic(TOPIC).unwrap();
            dead.iter().for_each(|it| cluster.stop(*it).unwrap());
            let replicas = [vec![0], vec![0]];
            cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
            let ((), took) = timed(|| producer.send(numbered(6..8)).unwrap());
            assert!(right.contains(&took), "{took:?}");
            assert_eq!([0, 1].map(|it| log_of(&cluster, it)), [[6], [7]]);
        });
    }
}

#[test]
fn the_first_keys_wait_for_an_omitted_partition() {
    simulate(|| {
        let cluster = cluster(V4_4, &SKIPPING_LIST);
        begin_start(&cluster);
        let mut producer = without_zookeeper(&cluster);
        let sending = spawn(move || producer.send(numbered(0..8)));
        sleep(seconds(12));
        cluster.finish_start();
        sending.join().unwrap().unwrap();
        assert_eq!(logs(&cluster), RIGHT_LOGS);
    });
}

#[test]
fn the_first_keys_wait_if_their_refresh_omits_a_partition() {
    simulate(|| {
        let cluster = cluster(V4_4, &[0, 2, 1, 2]);
        begin_start(&cluster);
        let mut producer = without_zookeeper(&cluster);
        cluster.finish_start();
        let omitting = edit_responses(|response: &mut MetadataResponse| {
            for topic in &mut response.topics {
                topic.partitions.retain(|it| it.partition % 2 == 0);
            }
        });
        sleep(seconds(301));
        let sending = spawn(move || producer.send(numbered(0..8)));
        sleep(seconds(12));
        drop(omitting);
        sending.join().unwrap().unwrap();
        assert_eq!(logs(&cluster), RIGHT_LOGS);
    });
}

#[test]
fn keys_fail_at_the_timeout_while_a_partition_is_omitted() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = cluster(V4_4, &SKIPPING_LIST);
            begin_start(&cluster);
            let mut producer = without_zookeeper(&cluster);
            producer.set_timeout(seconds(5));
            for _ in 0..2 {
                let (error, took) = timed(|| producer.send(numbered(0..4)).unwrap_err());
                assert!(error.is_retriable(), "{error}");
                assert!(error.to_string().contains("omit orders/1"), "{error}");
                assert!((seconds(5)..seconds(6)).contains(&took), "{took:?}");
            }
            cluster.finish_start();
            producer.send(numbered(0..8)).unwrap();
            assert_eq!(logs(&cluster), RIGHT_LOGS);
        });
    });
    assert!(log.contains("the brokers omit orders/1"), "{log}");
}

#[test]
fn a_new_producer_takes_the_partitions_from_zookeeper() {
    for brokers in [SHORT_LIST, SKIPPING_LIST] {
        println!("{brokers:?}");
        simulate(move || {
            let cluster = cluster(V2_3, &brokers);
            begin_start(&cluster);
            let mut producer = producer(&cluster);
            // The partition of these keys is listed, so they need not wait.
            producer.send(numbered(0..1)).unwrap();
            producer.set_timeout(seconds(60));
            let sending = spawn(move || producer.send(numbered(1..8)));
            sleep(LONGEST_DOUBT * 3);
            cluster.finish_start();
            sending.join().unwrap().unwrap();
            assert_eq!(logs(&cluster), RIGHT_LOGS);
        });
    }
}

#[test]
fn a_new_producer_sends_messages_without_keys_at_once() {
    for connect in [producer, without_zookeeper] {
        simulate(move || {
            let cluster = cluster(V2_3, &SKIPPING_LIST);
            begin_start(&cluster);
            let mut producer = connect(&cluster);
            let ((), took) = timed(|| producer.send(keyless(0..8)).unwrap());
            assert!(took < seconds(2), "{took:?}");
        });
    }
}

#[test]
fn messages_without_keys_follow_a_short_list_at_once() {
    for (version, has_sent_keys) in [(V4_4, false), (V4_4, true), (V2_3, false), (V2_3, true)] {
        println!("{version:?}, after keys: {has_sent_keys}");
        simulate(move || {
            let cluster = cluster(version, &SHORT_LIST);
            let mut producer = without_zookeeper(&cluster);
            if has_sent_keys {
                producer.send(numbered(0..4)).unwrap();
            }
            begin_start(&cluster);
            let ((), took) = timed(|| producer.send(keyless(10..18)).unwrap());
            assert!(took < seconds(2), "{took:?}");
        });
    }
}

#[test]
fn keys_cause_no_further_lookup_on_a_healthy_cluster() {
    simulate(|| {
        let cluster = cluster(V4_4, &SKIPPING_LIST);
        let [with_keys, without_keys] = [numbered(0..4), keyless(0..4)].map(|messages| {
            let mut producer = without_zookeeper(&cluster);
            cluster.take_requests();
            for _ in 0..3 {
                producer.send(messages.clone()).unwrap();
                sleep(seconds(11));
            }
            requests(&cluster, Api::Metadata)
        });
        assert_eq!(with_keys, without_keys);
    });
}

/// Sends the same keys with default timers through power cuts, whose starts end within the doubt.
fn cut_power_while_sending(mut random: Random) {
    let version = *random.choice(&[V2_3, V4_4]).unwrap();
    let brokers = [0; 4].map(|_| i32::try_from(random.below(3)).unwrap());
    let cluster = cluster(version, &brokers);
    let mut producer = if version == V2_3 && random.is_one_in(2) {
        // Only ZooKeeper shows a new producer that a list lacks its last partitions.
        cluster.cut_power();
        cluster.start_alone(brokers[0], StartPhase::OwnPartitions);
        producer(&cluster)
    } else {
        let mut producer = without_zookeeper(&cluster);
        producer.send(numbered(0..8)).unwrap();
        producer
    };
    let pause = random.millis(100, 2_000);
    let sending = spawn(move || {
        for _ in 0..20 {
            if let Err(error) = producer.send(numbered(0..8)) {
                assert!(error.is_retriable(), "{error}");
            }
            sleep(pause);
        }
        producer
    });
    for _ in 0..3 {
        sleep(random.millis(1, 5_000));
        cluster.cut_power();
        sleep(random.millis(1, 5_000));
        let first = i32::try_from(random.below(3)).unwrap();
        cluster.start_slowly(first, random.millis(1, 8_000));
        // The producer cannot distinguish two starts unless it has seen the whole list between them.
        sleep(LONGEST_DOUBT);
    }
    sending.join().unwrap().send(numbered(0..8)).unwrap();
    for (log, right) in logs(&cluster).iter().zip(RIGHT_LOGS) {
        assert!(log.iter().all(|it| right.contains(it)), "{log:?}");
    }
}

/// Starts three brokers. Each partition has its only replica on one of `brokers`.
fn cluster(version: BrokerVersion, brokers: &[i32; 4]) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(version).brokers(3));
    let replicas = brokers.map(|it| vec![it]);
    cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
    cluster
}

fn without_zookeeper(cluster: &EmbeddedCluster) -> TopicProducer {
    let servers = cluster.bootstrap()[0].to_string();
    let config = ConsumerConfigBuilder::default().group_id(GROUP);
    try_producer(config.set("bootstrap.servers", servers)).unwrap()
}

/// Cuts the power, and starts only broker 0.
fn begin_start(cluster: &SimulatedCluster) {
    cluster.cut_power();
    cluster.start_alone(0, StartPhase::OwnPartitions);
}

fn logs(cluster: &EmbeddedCluster) -> [Vec<usize>; 4] {
    [0, 1, 2, 3].map(|partition| log_of(cluster, partition))
}

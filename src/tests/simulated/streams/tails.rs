//! The tail of `kzc consume`: streams without a group that outlast their topics.

use crate::TopicFilter;
use crate::consumer::Topics;
use crate::embedded::AccessRight;
use crate::for_kzc::{Retries, unread_partitions};
use crate::protocol::MetadataResponse;
use crate::scan::{Plan, Source, Start, open};
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::search::seeds;
use crate::tests::simulator::{edit_responses, simulate_seed};
use crate::topics::TopicChange;
use BrokerVersion::{V0_8_2, V2_3, V4_4};

const MAX_AGE: Duration = seconds(20);

/// Long enough to notice any change of a topic.
const NOTICE: Duration = seconds(30);

#[test]
fn random_changes_of_topics_lose_and_repeat_nothing() {
    for seed in seeds(40) {
        simulate_seed(seed, move || {
            let random = &mut Random::new(!seed);
            let version = pick(random, &[V0_8_2, V2_3, V4_4]);
            let cluster = SimulatedCluster::start(modern().version(version));
            let names = ["o-a", "o-b"];
            let topics = if random.is_one_in(2) {
                filter()
            } else {
                names.into()
            };
            let (connector, mut streams) = tail_streams(reader(&cluster), topics);
            // The number of partitions of each topic, which is 0 while it does not exist.
            let mut sizes = [0; 2];
            for step in 0..8 {
                let index = pick(random, &[0, 1]);
                let (topic, size) = (names[index], &mut sizes[index]);
                let change = pick(random, &["delete", "recreate", "grow", "restart"]);
                println!("{version}, step {step}: {change} {topic}");
                match change {
                    "delete" | "recreate" if *size > 0 => {
                        cluster.delete_topic(topic).unwrap();
                        *size = 0;
                    }
                    "grow" if *size > 0 => {
                        *size += 1;
                        cluster.add_partitions(topic, *size).unwrap();
                    }
                    "restart" => {
                        cluster.kill(0).unwrap();
                        sleep(seconds(3));
                        cluster.restart(0).unwrap();
                    }
                    _ => {}
                }
                if *size == 0 && change != "delete" {
                    *size = pick(random, &[1, 2, 3]);
                    cluster.create_topic(topic, *size, 1).unwrap();
                }
                sleep(NOTICE);
                let mut written = Vec::new();
                for (topic, size) in names.into_iter().zip(sizes) {
                    for partition in 0..size {
                        let value = format!("{topic}/{partition} {step}");
                        cluster.produce(topic, partition, [&value]).unwrap();
                        written.push(value);
                    }
                }
                // A filter has one stream, and each named topic has its own.
                let mut read = Vec::new();
                for (index, size) in sizes.into_iter().enumerate() {
                    let number = index % streams.len();
                    read.extend(take(&mut streams[number], size.try_into().unwrap()));
                }
                read.sort();
                assert_eq!(read, written);
                streams.iter_mut().for_each(assert_silent);
                assert_eq!(unread_partitions(&connector), []);
            }
        });
    }
}

#[test]
fn topics_come_and_go_without_a_restart_of_the_fetchers() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = tail(reader(&cluster), filter());
        take(&mut stream, 2);
        cluster.create_topic("other", 1, 1).unwrap();
        cluster.produce("other", 0, ["new"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["new"]);
        let mut announced = Vec::new();
        for event in events(&connector) {
            if let Event::FetchingFrom { partitions, .. } = event {
                announced.extend(partitions);
            }
        }
        assert_eq!(announced, [orders(0), TopicPartition::new("other", 0)]);

        // The tail does not revoke the partitions of a deleted topic, and must still stop looking for their leaders.
        cluster.delete_topic("other").unwrap();
        sleep(NOTICE);
        let lookups = connector.stats().leader_lookups;
        sleep(NOTICE);
        assert_eq!(connector.stats().leader_lookups, lookups);
    });
}

#[test]
fn waits_for_a_topic_and_reads_its_first_message() {
    for version in [V0_8_2, V4_4] {
        for (topics, warning) in [
            (
                Topics::from(TOPIC),
                "waiting for topic orders, which does not exist",
            ),
            (filter(), "no topic passes the filter"),
        ] {
            println!("{version}, {topics:?}");
            let log = warnings_of(|| {
                simulate(move || {
                    let cluster = SimulatedCluster::start(modern().version(version));
                    let config = reader(&cluster).set("auto.offset.reset", "largest");
                    let (_connector, mut stream) = tail(config, topics.clone());
                    sleep(NOTICE);
                    cluster.create_topic(TOPIC, 1, 1).unwrap();
                    cluster.produce(TOPIC, 0, ["a"]).unwrap();
                    assert_eq!(take(&mut stream, 1), ["a"]);
                });
            });
            assert!(log.contains(warning), "{log}");
        }
    }
}

#[test]
fn a_topic_that_was_denied_starts_at_the_reset() {
    for (reset, first) in [("smallest", "0"), ("largest", "new")] {
        println!("{reset}");
        simulate(move || {
            let cluster = start(modern(), 1);
            cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
            let log = warnings_of(|| {
                let config = reader(&cluster).set("auto.offset.reset", reset);
                let (connector, mut stream) = tail(config, TOPIC.into());
                sleep(NOTICE);
                assert!(!connector.stats().is_consuming);
                cluster.set_denied(AccessRight::DescribeTopic, TOPIC, false);
                sleep(seconds(5));
                cluster.produce(TOPIC, 0, ["new"]).unwrap();
                assert_eq!(take(&mut stream, 1), [first]);
                assert!(connector.stats().is_consuming);
            });
            assert_eq!(log.matches("deny access").count(), 1, "{log}");
        });
    }
}

#[test]
fn a_deleted_topic_is_dropped_and_its_successor_is_reported() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 2);
            // The tail must not need this timer.
            let config = reader(&cluster).metadata_max_age(seconds(300));
            let log = warnings_of(|| {
                let (connector, mut stream) = tail(config, TOPIC.into());
                take(&mut stream, 4);
                cluster.delete_topic(TOPIC).unwrap();
                sleep(seconds(5));
                assert_eq!(connector.owned_partitions(), []);
                cluster.create_topic(TOPIC, 1, 1).unwrap();
                cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();
                let (values, took) = timed(|| take(&mut stream, 3));
                assert_eq!(values, ["a", "b", "c"]);
                assert!(took < seconds(5), "{took:?}");
            });
            assert_eq!(
                log.matches("created again: reading orders/0").count(),
                1,
                "{log}"
            );
        });
    }
}

#[test]
fn a_filter_without_a_topic_soon_finds_its_first_match() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().version(version).topic("bills", 1, 1));
            let (connector, mut stream) = tail(config(&cluster), filter());
            sleep(NOTICE);
            cluster.create_topic(TOPIC, 1, 1).unwrap();
            cluster.produce(TOPIC, 0, ["first"]).unwrap();
            sleep(seconds(5));
            assert_eq!(connector.owned_partitions(), [orders(0)]);
            assert_eq!(take(&mut stream, 1), ["first"]);
        });
    }
}

#[test]
fn a_group_without_a_topic_soon_finds_its_first_match() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic("bills", 1, 1));
        let connector = connect(config(&cluster));
        let _stream = connector.create_message_stream(filter()).unwrap();
        sleep(NOTICE);
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        sleep(seconds(10));
        assert_eq!(connector.owned_partitions(), [orders(0)]);
    });
}

#[test]
fn a_topic_that_only_looked_deleted_repeats_nothing() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = tail(reader(&cluster), TOPIC.into());
        take(&mut stream, 2);
        let hidden = edit_responses(|response: &mut MetadataResponse| response.topics.clear());
        sleep(NOTICE);
        assert_eq!(connector.owned_partitions(), []);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        drop(hidden);
        assert_eq!(take(&mut stream, 1), ["2"]);
    });
}

#[test]
fn a_topic_whose_partition_has_stopped_returns_as_a_new_one() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = tail(reader(&cluster), TOPIC.into());
        take(&mut stream, 2);
        let owned = connector.core.delivery.owned();
        let hidden = edit_responses(|response: &mut MetadataResponse| response.topics.clear());
        sleep(NOTICE);
        assert_eq!(connector.owned_partitions(), []);
        // A late response of the leader makes a fetcher stop the dropped partition.
        for info in owned.infos() {
            info.with_state(|state| state.end_topic(TopicChange::Recreated));
        }
        drop(hidden);
        while connector.owned_partitions().is_empty() {
            sleep(millis(1));
        }
        // The warning is already there. A restored partition would cause it only at a later check.
        let partitions = vec![orders(0)];
        assert!(events(&connector).contains(&Event::TopicRecreated { partitions }));
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
    });
}

#[test]
fn the_checks_for_an_absent_topic_have_a_pause() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic("bills", 1, 1));
        let backoff = seconds(3);
        let (_connector, _stream) = tail(config(&cluster).rebalance_backoff(backoff), TOPIC.into());
        sleep(NOTICE);
        cluster.take_requests();
        sleep(10 * backoff);
        let requests = cluster.take_requests();
        let checks = requests.iter().filter(|it| it.0 == Api::Metadata).count();
        assert!((8..=11).contains(&checks), "{checks}");
    });
}

fn reader(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).metadata_max_age(MAX_AGE)
}

fn filter() -> Topics {
    TopicFilter::whitelist("o.*").unwrap().into()
}

fn tail(config: ConsumerConfigBuilder, topics: Topics) -> (ConsumerConnector, MessageStream) {
    let (connector, mut streams) = tail_streams(config, topics);
    (connector, streams.remove(0))
}

fn tail_streams(
    config: ConsumerConfigBuilder,
    topics: Topics,
) -> (ConsumerConnector, Vec<MessageStream>) {
    let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
    let plan = Plan {
        source: Source::Tail(topics),
        start: Start::Reset,
        streams: 1,
        is_sample: false,
        needs_exact_starts: false,
    };
    let streams = open(
        &connector,
        &plan,
        &Retries::new(Duration::ZERO, None, |_| false),
    );
    (connector, streams.unwrap().0)
}

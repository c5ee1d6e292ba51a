//! Members of ours and of Kafka's consumer with topic filters and several streams.
//! They must agree on the owners, even for a new topic, and lose no message.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_zk_consumer::TopicFilter;
use kafka_zk_consumer::configuration::RoundRobinVersion;
use kafka_zk_consumer::embedded::EmbeddedCluster;

use super::members::*;
use super::mixed_round_robin::{round_robin_owners, store_offsets};
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "filtered";
/// Topics with their partitions. The last one is created while the group consumes.
const TOPICS: [(&str, i32); 3] = [("orders-eu", 4), ("orders-us", 3), ("orders-asia", 5)];
const WHITELIST: &str = r"orders-(eu|us|a\w++)";
/// From 1.0.1 on, members register filters with doubled backslashes, which then no member reads correctly. So `\w` is
/// avoided.
const WHITELIST_OF_LATER_ONES: &str = "orders-(eu|us|a[a-z]++)";
/// The comma means `|`.
const BLACKLIST: &str = "bills,returns.*";
const PACE: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    Range,
    RoundRobin(RoundRobinVersion),
}

#[test]
fn filters_of_0_8_2_2_and_ours_share_topics_by_range() {
    share(KafkaVersion::V0_8_2_2, Strategy::Range);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn filters_of_0_8_2_2_and_ours_share_topics_by_round_robin() {
    let rule = Strategy::RoundRobin(RoundRobinVersion::V0_8_2);
    share(KafkaVersion::V0_8_2_2, rule);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn filters_of_0_9_0_1_and_ours_share_topics_by_range() {
    share(KafkaVersion::V0_9_0_1, Strategy::Range);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn filters_of_0_9_0_1_and_ours_share_topics_by_round_robin() {
    let rule = Strategy::RoundRobin(RoundRobinVersion::V0_8_2);
    share(KafkaVersion::V0_9_0_1, rule);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn filters_of_0_10_2_2_and_ours_share_topics_by_round_robin() {
    let rule = Strategy::RoundRobin(RoundRobinVersion::V0_10_2);
    share(KafkaVersion::V0_10_2_2, rule);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn filters_of_1_1_1_and_ours_share_topics_by_round_robin() {
    // Kafka 1.0 changed the order of round robin.
    let rule = Strategy::RoundRobin(RoundRobinVersion::V1_0);
    share(KafkaVersion::V1_1_1, rule);
}

fn share(version: KafkaVersion, strategy: Strategy) {
    let cluster = RealCluster::start(version, 1);
    let shell = cluster.shell();
    for (topic, partitions) in TOPICS {
        store_offsets(&shell, GROUP, topic, partitions);
    }
    cluster.create_topic("bills", 2, 1);
    cluster.create_topic("returns-us", 2, 1);
    let mirrored = EmbeddedCluster::builder()
        .version(embedded_version(version))
        .start()
        .unwrap();
    for (topic, _) in TOPICS {
        mirrored.create_topic(topic, 1, 1).unwrap();
    }
    let mut present = TOPICS[..2].to_vec();
    let mut flows = Vec::new();
    let mut first = 0;
    for (topic, partitions) in present.clone() {
        cluster.create_topic(topic, partitions, 1);
        flows.push(NumberedProducer::start_from(
            &cluster, topic, partitions, first, PACE,
        ));
        first += partitions;
    }
    let guards = TOPICS.map(|(topic, partitions)| {
        watch_offsets(&cluster.connect_string(), GROUP, topic, partitions)
    });

    // A mirror of 1.1.1 releases partitions only after its stream has waited ten seconds for a message.
    let retries = ("rebalance.max.retries", "60");
    let (name, rule) = match strategy {
        Strategy::Range => ("range", RoundRobinVersion::V0_8_2),
        Strategy::RoundRobin(rule) => ("roundrobin", rule),
    };
    let (name, rule) = (("partition.assignment.strategy", name), rule.to_string());
    let properties = properties(GROUP, &[retries, name, ("roundrobin.version", &rule)]);
    let join = |id, filter: [&str; 2], streams| {
        let selector = [filter[0], filter[1], "--streams", streams];
        let id = [("consumer.id", id)];
        ours(&cluster, &selector, &[&properties[..], &id].concat())
    };
    let whitelist = whitelist(version);
    let mut members = vec![join("b", ["--whitelist", whitelist], "2")];
    wait_for_assignment(&shell, strategy, &present, 2);
    wait_for_progress("our first member", || members[0].lines().len());

    let mut of_mirror = properties.clone();
    let zookeeper = cluster.connect_string();
    of_mirror.push(("zookeeper.connect", &zookeeper));
    let target = mirrored.broker_list();
    let mut mirror = MirrorMaker::start(version, whitelist, 2, &of_mirror, &target);
    // Reads the copies of the mirror.
    let connector = connect(zookeeper_config(&mirrored.connect_string(), "copies"));
    let filter = TopicFilter::whitelist("orders-.*").unwrap();
    let streams = connector.create_message_streams_by_filter(&filter, 1);
    let copies = Reader::start(streams.unwrap());
    wait_for_assignment(&shell, strategy, &present, 4);
    wait_for_progress("the mirror", || copies.all_values().len());
    wait_for_progress("our member with the mirror", || members[0].lines().len());

    // Both sides must notice a new topic.
    let (topic, partitions) = TOPICS[2];
    cluster.create_topic(topic, partitions, 1);
    flows.push(NumberedProducer::start_from(
        &cluster, topic, partitions, first, PACE,
    ));
    present.push(TOPICS[2]);
    wait_for_assignment(&shell, strategy, &present, 4);

    members.push(join("c", ["--blacklist", BLACKLIST], "1"));
    wait_for_assignment(&shell, strategy, &present, 5);
    wait_for_progress("our second member", || members[1].lines().len());
    wait_for_progress("the mirror with our two members", || {
        copies.all_values().len()
    });

    mirror.stop();
    wait_for_assignment(&shell, strategy, &present, 3);
    wait_for_progress("our member after the mirror", || members[0].lines().len());

    let mut original = theirs(&cluster, version, ["--blacklist", BLACKLIST], &properties);
    wait_for_assignment(&shell, strategy, &present, 4);
    for (number, member) in members.iter_mut().enumerate() {
        member.stop();
        wait_for_assignment(&shell, strategy, &present, 2 - number);
    }
    wait_for_progress("the JVM member after ours", || original.lines().len());

    let written: Vec<i64> = flows.into_iter().flat_map(NumberedProducer::stop).collect();
    let by_ours: Vec<Numbers> = members
        .iter()
        .map(|member| numbers(member.lines()))
        .collect();
    wait_until(LIMIT, "every message", || {
        let others = [numbers(copies.all_values()), numbers(original.lines())];
        let seen: Vec<&Numbers> = by_ours.iter().chain(&others).collect();
        missing(&seen, &written).is_empty()
    });
    original.stop();
    for guard in guards {
        guard.finish();
    }
    let by_ours: usize = members.iter().map(|member| member.lines().len()).sum();
    let sent = usize::try_from(written.iter().sum::<i64>()).unwrap();
    let total = by_ours + copies.all_values().len() + original.lines().len();
    println!("{sent} messages, {} repeats", total - sent);
}

fn whitelist(original: KafkaVersion) -> &'static str {
    if original >= KafkaVersion::V1_1_1 {
        WHITELIST_OF_LATER_ONES
    } else {
        WHITELIST
    }
}

/// Waits until `count` threads are registered and own the expected partitions.
#[track_caller]
fn wait_for_assignment(
    shell: &ZooKeeperShell,
    strategy: Strategy,
    topics: &[(&str, i32)],
    count: usize,
) {
    let mut last = (Vec::new(), BTreeMap::new());
    let begun = std::time::Instant::now();
    loop {
        let threads = threads(shell);
        let names: Vec<&str> = threads.iter().map(String::as_str).collect();
        let mut owned = BTreeMap::new();
        for (topic, _) in TOPICS.iter().chain(&[("bills", 2), ("returns-us", 2)]) {
            for (partition, thread) in owners(shell, GROUP, topic) {
                owned.insert(((*topic).to_owned(), partition), thread);
            }
        }
        let expected = match strategy {
            _ if threads.len() != count => BTreeMap::new(),
            Strategy::RoundRobin(version) => {
                round_robin_owners(version, topics, &names, |_, _| true)
            }
            Strategy::Range => topics
                .iter()
                .flat_map(|(topic, partitions)| {
                    let owners = range(*partitions, &names).into_iter();
                    owners.map(|(partition, thread)| (((*topic).to_owned(), partition), thread))
                })
                .collect(),
        };
        if threads.len() == count && owned == expected {
            return;
        }
        assert!(
            begun.elapsed() < LIMIT,
            "expected {count} threads, found {threads:?}, which own {owned:?}; before: {last:?}"
        );
        last = (threads, owned);
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Threads of all registered members.
fn threads(shell: &ZooKeeperShell) -> Vec<String> {
    let path = format!("/consumers/{GROUP}/ids");
    let mut threads = Vec::new();
    for id in shell.children(&path).unwrap_or_default() {
        let Ok(registration) = shell.get(&format!("{path}/{id}")) else {
            continue;
        };
        let json: serde_json::Value = serde_json::from_str(&registration).unwrap();
        let streams = json["subscription"].as_object().unwrap().values().next();
        let streams = streams.and_then(serde_json::Value::as_u64).unwrap();
        threads.extend((0..streams).map(|number| format!("{id}-{number}")));
    }
    threads
}

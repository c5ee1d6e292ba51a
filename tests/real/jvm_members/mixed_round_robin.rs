//! Members of ours and of Kafka's last consumers with different topics, which round robin allows from 0.10.2 on.
//! They must agree on the owners, and each message must be read once.

use std::collections::BTreeMap;

use kafka_zk_consumer::configuration::RoundRobinVersion;
use kafka_zk_consumer::net::java_hash;

use super::members::*;
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "round-robin";
const TOPICS: [(&str, i32); 3] = [("orders", 4), ("payments", 3), ("clicks", 12)];
/// Messages per partition between two changes.
const MESSAGES: usize = 20;

/// Owning thread by topic and partition.
type OwnersOfTopics = BTreeMap<(String, i32), String>;

/// Name, topics and number of streams of a member.
#[derive(Clone, Copy)]
struct MemberSpec {
    name: &'static str,
    topics: &'static [&'static str],
    streams: usize,
}

const A: MemberSpec = MemberSpec {
    name: "a",
    topics: &["orders", "clicks"],
    streams: 1,
};
const B: MemberSpec = MemberSpec {
    name: "b",
    topics: &["orders", "payments", "clicks"],
    streams: 2,
};
const C: MemberSpec = MemberSpec {
    name: "c",
    topics: &["payments", "clicks"],
    streams: 2,
};
const D: MemberSpec = MemberSpec {
    name: "d",
    topics: &["orders", "payments"],
    streams: 1,
};

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_10_2_2_and_ours_ask_for_different_topics() {
    share(KafkaVersion::V0_10_2_2, RoundRobinVersion::V0_10_2);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_1_1_1_and_ours_ask_for_different_topics() {
    share(KafkaVersion::V1_1_1, RoundRobinVersion::V1_0);
}

/// Members `b` and `c` are ours, `a` and `d` are JVM members.
/// All messages are read before each change, so none may be repeated.
fn share(original: KafkaVersion, rule: RoundRobinVersion) {
    let all = [A, B, C, D];
    let [before, since] = [RoundRobinVersion::V0_10_2, RoundRobinVersion::V1_0];
    assert_ne!(expected(before, &all), expected(since, &all));
    let cluster = RealCluster::start(original, 1);
    let shell = cluster.shell();
    for (topic, partitions) in TOPICS {
        cluster.create_topic(topic, partitions, 1);
        store_offsets(&shell, GROUP, topic, partitions);
    }
    let settled = |members: &[MemberSpec]| wait_for_assignment(&shell, rule, members);
    let mut written = Vec::new();

    let rule_name = rule.to_string();
    let settings = |member: MemberSpec| {
        let strategy = ("partition.assignment.strategy", "roundrobin");
        let version = ("roundrobin.version", rule_name.as_str());
        properties(GROUP, &[("consumer.id", member.name), strategy, version])
    };
    let our_member = |member: MemberSpec| {
        let topics = member.topics.join("|");
        let streams = member.streams.to_string();
        let selector = ["--whitelist", &topics, "--streams", &streams];
        ours(&cluster, &selector, &settings(member))
    };
    let their_member = |member: MemberSpec| {
        let selector = ["--whitelist", &member.topics.join("|")];
        theirs(&cluster, original, selector, &settings(member))
    };
    let mut b = our_member(B);
    settled(&[B]);
    let mut a = their_member(A);
    settled(&[A, B]);
    write(&cluster, &mut written);
    wait_until_read(&written, || [a.lines(), b.lines()].concat());

    let mut c = our_member(C);
    settled(&[A, B, C]);
    let mut d = their_member(D);
    settled(&all);
    write(&cluster, &mut written);
    let all = || [a.lines(), b.lines(), c.lines(), d.lines()].concat();
    wait_until_read(&written, all);

    a.stop();
    settled(&[B, C, D]);
    b.stop();
    settled(&[C, D]);
    write(&cluster, &mut written);
    let all = || [a.lines(), b.lines(), c.lines(), d.lines()].concat();
    wait_until_read(&written, all);

    c.stop();
    settled(&[D]);
    d.stop();
    let all = [a.lines(), b.lines(), c.lines(), d.lines()].concat();
    wait_until_read(&written, || all.clone());
}

/// Appends unique messages.
fn write(cluster: &RealCluster, written: &mut Vec<String>) {
    for (topic, partitions) in TOPICS {
        for partition in 0..partitions {
            let first = written.len();
            let numbers = first..first + MESSAGES;
            written.extend(numbers.map(|number| format!("{topic}-{partition}/{number}")));
            let values: Vec<&str> = written[first..].iter().map(String::as_str).collect();
            cluster.produce(topic, partition, &values);
        }
    }
}

/// Waits until every message was read once.
#[track_caller]
fn wait_until_read(written: &[String], read: impl Fn() -> Vec<String>) {
    wait_until(LIMIT, "every message", || read().len() >= written.len());
    let (mut read, mut written) = (read(), written.to_vec());
    read.sort();
    written.sort();
    assert_eq!(read, written);
}

/// Waits until exactly these members exist and own the expected partitions.
#[track_caller]
fn wait_for_assignment(shell: &ZooKeeperShell, rule: RoundRobinVersion, members: &[MemberSpec]) {
    let names: Vec<&str> = members.iter().map(|member| member.name).collect();
    let expected = expected(rule, members);
    let what = format!("{names:?} to own {expected:?}");
    wait_until(LIMIT, &what, || {
        let mut owned = OwnersOfTopics::new();
        for (topic, _) in TOPICS {
            for (partition, thread) in owners(shell, GROUP, topic) {
                owned.insert((topic.to_owned(), partition), thread);
            }
        }
        owned == expected
    });
    let ids = shell.children(&format!("/consumers/{GROUP}/ids"));
    assert_eq!(ids.unwrap().len(), members.len());
}

/// Expected owners for these members.
fn expected(rule: RoundRobinVersion, members: &[MemberSpec]) -> OwnersOfTopics {
    let mut threads = BTreeMap::new();
    for member in members {
        let names = (0..member.streams).map(|number| format!("{GROUP}_{}-{number}", member.name));
        threads.extend(names.map(|name| (name, member.topics)));
    }
    let names: Vec<&str> = threads.keys().map(String::as_str).collect();
    round_robin_owners(rule, &TOPICS, &names, |thread, topic| {
        threads[thread].contains(&topic)
    })
}

/// Computes the round-robin assignment independently of the library: partitions in the order of their hashes, to each
/// subscribed thread in turn.
pub(crate) fn round_robin_owners(
    rule: RoundRobinVersion,
    topics: &[(&str, i32)],
    threads: &[&str],
    asks: impl Fn(&str, &str) -> bool,
) -> OwnersOfTopics {
    let mut threads = threads.to_vec();
    threads.sort_unstable();
    let mut deck = Vec::new();
    for (topic, partitions) in topics {
        for partition in 0..*partitions {
            let text = match rule {
                RoundRobinVersion::V1_0 => format!("{topic}-{partition}"),
                _ => format!("[{topic},{partition}]"),
            };
            deck.push((java_hash(&text), *topic, partition));
        }
    }
    deck.sort_unstable();
    let mut turns = threads.iter().cycle();
    let mut owners = OwnersOfTopics::new();
    for (_, topic, partition) in deck {
        let mut round = turns.by_ref().take(threads.len());
        if let Some(thread) = round.find(|thread| asks(thread, topic)) {
            owners.insert((topic.to_owned(), partition), (*thread).to_owned());
        }
    }
    owners
}

/// Stores offset 0, because Kafka's tool would start at the end of a partition without an offset.
pub(crate) fn store_offsets(shell: &ZooKeeperShell, group: &str, topic: &str, partitions: i32) {
    for partition in 0..partitions {
        let path = offset_path(group, topic, partition);
        shell.put(&path, "0").unwrap();
    }
}

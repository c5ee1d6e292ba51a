//! Continues from the offsets that an earlier member committed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kafka_zk_consumer::ConsumerConfigBuilder;

use crate::kit::*;
use crate::support::*;

pub(crate) const GROUP: &str = "resuming";
pub(crate) const TOPIC: &str = "orders";
pub(crate) const PARTITIONS: i32 = 3;
const PACE: Duration = Duration::from_millis(10);

pub(crate) fn cluster<V: Version>(version: V, partitions: i32) -> V::Cluster {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, partitions, 1);
    cluster
}

pub(crate) fn stored(shell: &ZooKeeperShell) -> BTreeMap<i32, i64> {
    (0..PARTITIONS)
        .filter_map(|partition| Some((partition, stored_offset(shell, GROUP, TOPIC, partition)?)))
        .collect()
}

pub(crate) fn next_member_continues_after_a_shutdown(version: impl Version) {
    let cluster = cluster(version, PARTITIONS);
    let shell = cluster.shell();
    produce(&cluster, TOPIC, PARTITIONS, 0, 400);
    let mut seen = Numbers::new();
    for stop_after in [1, 77, 150, 333] {
        let config = zookeeper_config(&cluster.connect_string(), GROUP);
        for (partition, numbers) in read_some(config, stop_after) {
            seen.entry(partition).or_default().extend(numbers);
        }
        for (partition, offset) in stored(&shell) {
            let count = seen.get(&partition).map_or(0, Vec::len);
            assert_eq!(usize::try_from(offset).unwrap(), count, "{partition}");
        }
    }
    let last = InProcess::join(zookeeper_config(&cluster.connect_string(), GROUP), TOPIC, 2);
    let taken: usize = seen.values().map(Vec::len).sum();
    wait_until(LIMIT, "the rest", || last.count() + taken >= 1_200);
    for (partition, numbers) in numbers(last.leave()) {
        seen.entry(partition).or_default().extend(numbers);
    }
    assert_eq!(seen, each(PARTITIONS, 0, 400));
    assert_eq!(stored(&shell), (0..PARTITIONS).map(|p| (p, 400)).collect());
}

pub(crate) fn continues_from_kafka_offsets_after_coordinator_restart(version: impl Version) {
    // Kafka 0.8.2.2: an error of the coordinator was read as a missing offset.
    let mut cluster = cluster(version, PARTITIONS);
    produce(&cluster, TOPIC, PARTITIONS, 0, 200);
    let mut seen = Numbers::new();
    for stop_after in [1, 77, 150] {
        let config = config_in_kafka(&cluster.connect_string(), GROUP);
        for (partition, numbers) in read_some(config, stop_after) {
            seen.entry(partition).or_default().extend(numbers);
        }
        cluster.restart_broker(0);
    }
    let last = InProcess::join(config_in_kafka(&cluster.connect_string(), GROUP), TOPIC, 2);
    let taken: usize = seen.values().map(Vec::len).sum();
    wait_until(LIMIT, "the rest", || last.count() + taken >= 600);
    cluster.restart_broker(0);
    assert_eq!(last.connector.commit_offsets().unwrap().len(), 3);
    for (partition, numbers) in numbers(last.leave()) {
        seen.entry(partition).or_default().extend(numbers);
    }
    assert_eq!(seen, each(PARTITIONS, 0, 200));
    assert_eq!(stored(&cluster.shell()), BTreeMap::new());
}

/// Reads `count` messages from one of two streams, and leaves the group.
fn read_some(config: ConsumerConfigBuilder, count: usize) -> Numbers {
    let connector = connect(config);
    let mut streams = connector.create_message_streams([(TOPIC, 2)]).unwrap();
    let mut stream = streams.remove(TOPIC).unwrap().remove(0);
    let mut values = Vec::new();
    while values.len() < count {
        let message = stream.next().unwrap().unwrap();
        values.push(String::from_utf8(message.value().unwrap().to_vec()).unwrap());
    }
    stream.commit().unwrap();
    connector.shutdown();
    assert!(stream.next().is_none(), "a stream ends with its connector");
    numbers(values)
}

pub(crate) fn shutdown_repeats_at_most_one_message_per_stream(version: impl Version) {
    const MEMBERS: usize = 10;
    let cluster = cluster(version, PARTITIONS);
    let flow = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    let mut all = Vec::new();
    let mut sent = Vec::new();
    for number in 1..=MEMBERS {
        let config = zookeeper_config(&cluster.connect_string(), GROUP);
        let member = InProcess::join(config, TOPIC, 2);
        wait_until(LIMIT, "some messages", || member.count() >= 50);
        if number == MEMBERS {
            sent = flow.sent();
            let goal = numbers_up_to(&sent);
            wait_until(LIMIT, "the rest", || {
                let values = member.values();
                let seen: BTreeSet<&String> = all.iter().chain(&values).collect();
                goal.iter().all(|value| seen.contains(value))
            });
        }
        all.extend(member.leave());
    }
    flow.stop();
    let mut repeats = 0;
    for (partition, mut seen) in numbers(&all) {
        let count = seen.len();
        seen.dedup();
        repeats += count - seen.len();
        let end = i64::try_from(seen.len()).unwrap();
        let sent = sent[usize::try_from(partition).unwrap()];
        assert!(end >= sent, "partition {partition}");
        assert_eq!(seen, (0..end).collect::<Vec<_>>(), "a gap or a late repeat");
    }
    println!("{repeats} repeats");
    assert!(repeats <= 2 * MEMBERS);
}

fn numbers_up_to(ends: &[i64]) -> Vec<String> {
    (0..)
        .zip(ends)
        .flat_map(|(partition, end)| (0..*end).map(move |number| numbered(partition, number)))
        .collect()
}

pub(crate) fn repeats_only_uncommitted_messages_after_a_kill(version: impl Version) {
    let cluster = cluster(version, PARTITIONS);
    let shell = cluster.shell();
    produce(&cluster, TOPIC, PARTITIONS, 0, 100);
    let mut kzc = Process::start(
        kzc_consume(&cluster.connect_string(), GROUP, TOPIC)
            .args(["--property", "consumer.id=killed"]),
    );
    kzc.wait_for(300);

    // Joining and leaving makes the other member commit.
    let guest = join(&cluster, "guest");
    wait_for_range(
        &shell,
        GROUP,
        TOPIC,
        PARTITIONS,
        &["resuming_guest-0", "resuming_killed-0"],
    );
    assert_eq!(guest.leave(), Vec::<String>::new());
    wait_for_range(&shell, GROUP, TOPIC, PARTITIONS, &["resuming_killed-0"]);
    assert_eq!(stored(&shell), (0..PARTITIONS).map(|p| (p, 100)).collect());

    produce(&cluster, TOPIC, PARTITIONS, 100, 200);
    kzc.wait_for(600);
    kzc.kill();
    assert_eq!(numbers(kzc.lines()), each(PARTITIONS, 0, 200));
    assert_eq!(
        owners(&shell, GROUP, TOPIC).len(),
        3,
        "the nodes of the killed member"
    );

    let next = join(&cluster, "next");
    wait_for_range(&shell, GROUP, TOPIC, PARTITIONS, &["resuming_next-0"]);
    wait_until(LIMIT, "the uncommitted messages", || next.count() >= 300);
    assert_eq!(numbers(next.leave()), each(PARTITIONS, 100, 200));
}

pub(crate) fn join(cluster: &impl Cluster, name: &str) -> InProcess {
    let config = zookeeper_config(&cluster.connect_string(), GROUP).consumer_id(name);
    InProcess::join(config, TOPIC, 1)
}

//! Kills or suspends members while their ZooKeeper sessions are still open.

use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::kit::*;
use crate::support::*;

const PARTITIONS: i32 = 4;
const PACE: Duration = Duration::from_millis(10);
/// Equals the session timeout of [`kzc_consume`].
const SESSION: Duration = Duration::from_secs(4);

pub(crate) fn restarts_with_the_same_id_after_a_kill(version: impl Version) {
    restart_after_kill(version, "a");
}

pub(crate) fn restarts_with_another_id_after_a_kill(version: impl Version) {
    restart_after_kill(version, "b");
}

/// Kills member `a` twice. The next member must own all partitions soon after the old session ends.
fn restart_after_kill(version: impl Version, next: &str) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    let zookeeper = cluster.connect_string();
    let shell = cluster.shell();
    let journal = Journal::default();
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    let offsets = watch_offsets(&zookeeper, GROUP, TOPIC, PARTITIONS);
    for _ in 0..2 {
        let mut killed = start(&zookeeper, &journal);
        wait_for_owners(&shell, &["a"; 4]);
        journal.wait_for_flow(PARTITIONS);
        let old = shell.stat(&id_path("a")).unwrap().ephemeral_owner;
        killed.kill();
        assert_eq!(shell.stat(&owner_path(0)).unwrap().ephemeral_owner, old);

        let begun = Instant::now();
        let member = Member::join(member_config(&zookeeper, next, SESSION), &journal);
        wait_for_owners(&shell, &[next; 4]);
        let took = begun.elapsed();
        println!("member {next} owns all partitions after {took:?}");
        assert!(took < 5 * SESSION, "{took:?}");
        let new = shell.stat(&id_path(next)).unwrap().ephemeral_owner;
        assert!(new.is_some() && new != old);
        for partition in 0..PARTITIONS {
            let owner = shell.stat(&owner_path(partition)).unwrap();
            assert_eq!(owner.ephemeral_owner, new);
        }
        journal.wait_for_flow(PARTITIONS);
        member.leave();
    }
    let last = Member::join(member_config(&zookeeper, next, SESSION), &journal);
    let written = producer.stop();
    journal.wait_for_all(&written);
    last.leave();
    offsets.finish();
    journal.assert_without_gap(&written);
}

pub(crate) fn suspended_member_rejoins_after_its_session_expired(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    let zookeeper = cluster.connect_string();
    let shell = cluster.shell();
    let journal = Journal::default();
    let mut a = start(&zookeeper, &journal);
    wait_for_owners(&shell, &["a"; 4]);
    let b = Member::join(member_config(&zookeeper, "b", SESSION), &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    let offsets = watch_offsets(&zookeeper, GROUP, TOPIC, PARTITIONS);
    for _ in 0..3 {
        wait_for_owners(&shell, &["a", "a", "b", "b"]);
        journal.wait_for_flow(PARTITIONS);
        a.signal(Signal::STOP);
        wait_for_owners(&shell, &["b"; 4]);
        journal.wait_for_flow(PARTITIONS);
        // Still has queued messages and uncommitted offsets of partitions that it no longer owns.
        a.signal(Signal::CONT);
    }
    wait_for_owners(&shell, &["a", "a", "b", "b"]);
    journal.wait_for_flow(PARTITIONS);
    let written = producer.stop();
    journal.wait_for_all(&written);
    a.kill();
    b.leave();
    offsets.finish();
    journal.assert_without_gap(&written);
}

/// Starts `kzc consume` as member `a`, and records its messages in the journal.
fn start(zookeeper: &str, journal: &Journal) -> Process {
    let journal = journal.clone();
    let mut command = kzc_consume(zookeeper, GROUP, TOPIC);
    command
        .args(["--print", "partition,offset,value"])
        .args(["--property", "auto.commit.interval.ms=200"])
        .args(["--property", "consumer.id=a"]);
    Process::start_with(&mut command, move |line| journal.note(parse(line)))
}

fn parse(line: &str) -> Delivery {
    let fields: Vec<&str> = line.split('\t').collect();
    let (partition, number) = parse_numbered(fields[2]);
    assert_eq!(fields[0], partition.to_string());
    Delivery {
        member: String::from("killed"),
        partition,
        offset: fields[1].parse().unwrap(),
        number,
        at: Instant::now(),
    }
}

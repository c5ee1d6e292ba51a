//! Follows docs/migration.md with a group that consumes: from JVM members to ours and back, then with offsets from
//! ZooKeeper to Kafka and back.

use std::collections::BTreeMap;
use std::time::Duration;

use super::members::*;
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "moving";
const TOPIC: &str = "orders";
/// Partitions with a constant flow of messages.
const BUSY: i32 = 4;
/// The last partition, which gets few messages.
const QUIET: i32 = BUSY;
const PARTITIONS: i32 = BUSY + 1;
const PACE: Duration = Duration::from_millis(20);

/// Replaces the JVM members one by one, and back.
/// Then restarts the members with `offsets.storage=kafka`, which commits to both, then with
/// `dual.commit.enabled=false`, and back.
#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn live_group_migrates_in_both_directions() {
    // A busy machine can stall the broker for longer than its usual session of 2 s. The broker would then be missing
    // for the tools, and would load its offsets again, which the watch would report as their loss.
    let long_session = [("zookeeper.session.timeout.ms", "30000")];
    let cluster = RealCluster::start_with(KafkaVersion::V0_8_2_2, 1, &long_session);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    let flow = NumberedProducer::start(&cluster, TOPIC, BUSY, PACE);
    let shell = cluster.shell();
    for partition in 0..PARTITIONS {
        // Without offsets, Kafka's tool starts at the end of the log or fails.
        shell.put(&node(partition), "0").unwrap();
    }
    let zookeeper_watch = watch_offsets(&cluster.connect_string(), GROUP, TOPIC, PARTITIONS);
    let kafka_watch = watch_offsets_in_kafka(cluster.broker_list());
    let mut group = Migration {
        cluster: &cluster,
        shell,
        flow: &flow,
        quiet: 0,
        present: BTreeMap::new(),
        left: Vec::new(),
        changes: Vec::new(),
    };
    group.join("theirs-1", Storage::ZooKeeper);
    group.join("theirs-2", Storage::ZooKeeper);
    group.write_to_the_quiet_partition();

    replace_members_and_back(&mut group);
    group.join("ours-1", Storage::ZooKeeper);
    group.leave("theirs-2");
    move_offsets_and_back(&mut group);

    group.finish();
    flow.stop();
    zookeeper_watch.finish();
    kafka_watch.finish();
}

fn replace_members_and_back(group: &mut Migration<'_>) {
    for (ours, theirs) in [("ours-1", "theirs-1"), ("ours-2", "theirs-2")] {
        group.join(ours, Storage::ZooKeeper);
        group.leave(theirs);
    }
    group.check_with_kafkas_tool("ours");
    for (theirs, ours) in [("theirs-1", "ours-1"), ("theirs-2", "ours-2")] {
        group.join(theirs, Storage::ZooKeeper);
        group.leave(ours);
    }
    group.check_with_kafkas_tool("theirs");
}

fn move_offsets_and_back(group: &mut Migration<'_>) {
    for storage in [Storage::Dual, Storage::Kafka] {
        group.restart_all(storage);
        group.check_commits_in(storage);
    }
    group.write_to_the_quiet_partition();
    group.check_with_kafkas_tool("s-1");
    group.restart_all(Storage::Dual);
    group.check_commits_in(Storage::Dual);
    // Members of 0.8.2 write only changed offsets, so this node is outdated. A consumer with offsets in ZooKeeper
    // only would start there.
    let quiet = usize::try_from(QUIET).unwrap();
    let is = group.in_kafka()[quiet];
    assert_eq!((group.in_zookeeper()[quiet], is), (10, 20));
    Operator::of(group.cluster).groups(&format!(
        "reset-offsets {GROUP} --topic {TOPIC}:{QUIET} --from-storage kafka --force --execute"
    ));
    assert_eq!(group.in_zookeeper()[quiet], is);
    group.restart_all(Storage::ZooKeeper);
    group.check_commits_in(Storage::ZooKeeper);
}

fn node(partition: i32) -> String {
    format!("/consumers/{GROUP}/offsets/{TOPIC}/{partition}")
}

/// Next offset of each partition, from the only broker.
fn offsets_in_kafka(broker: &str) -> std::io::Result<Vec<Option<i64>>> {
    BrokerConnection::open(broker)?.offsets_in_kafka(GROUP, TOPIC, PARTITIONS)
}

/// Checks that offsets in Kafka neither decrease nor disappear.
fn watch_offsets_in_kafka(broker: String) -> Watch {
    let mut before = vec![None; usize::try_from(PARTITIONS).unwrap()];
    Watch::start(Duration::from_millis(50), move || {
        let now = offsets_in_kafka(&broker).map_err(|error| error.to_string())?;
        if now.iter().zip(&before).any(|(now, before)| now < before) {
            return Err(format!("decreased in Kafka from {before:?} to {now:?}"));
        }
        before = now;
        Ok(())
    })
}

/// Settings for the location of the offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Storage {
    ZooKeeper,
    Dual,
    Kafka,
}

impl Storage {
    fn properties(self) -> [(&'static str, &'static str); 2] {
        match self {
            Self::ZooKeeper => [
                ("offsets.storage", "zookeeper"),
                ("dual.commit.enabled", "false"),
            ],
            Self::Dual => [
                ("offsets.storage", "kafka"),
                ("dual.commit.enabled", "true"),
            ],
            Self::Kafka => [
                ("offsets.storage", "kafka"),
                ("dual.commit.enabled", "false"),
            ],
        }
    }
}

/// A present or former member, with its output.
enum MigratingMember {
    Theirs(ConsoleConsumer),
    Ours(Process),
}

impl MigratingMember {
    fn lines(&self) -> Vec<String> {
        match self {
            Self::Theirs(member) => member.lines(),
            Self::Ours(member) => member.lines(),
        }
    }

    fn stop(&mut self) {
        match self {
            Self::Theirs(member) => member.stop(),
            Self::Ours(member) => member.stop(),
        }
    }
}

/// A change of the group. It may cause repeats, but only of messages that were not yet committed.
struct MigrationChange {
    what: String,
    /// Stored offset of each partition before the change.
    stored_before: Vec<i64>,
    /// End of each log once the owners had settled.
    end: Vec<i64>,
}

impl MigrationChange {
    fn may_repeat(&self, partition: i32, number: i64) -> bool {
        let index = usize::try_from(partition).unwrap();
        (self.stored_before[index]..self.end[index]).contains(&number)
    }
}

/// The group during the migration.
struct Migration<'a> {
    cluster: &'a RealCluster,
    shell: ZooKeeperShell,
    flow: &'a NumberedProducer,
    /// Number of messages in the quiet partition.
    quiet: i64,
    present: BTreeMap<String, MigratingMember>,
    left: Vec<MigratingMember>,
    changes: Vec<MigrationChange>,
}

impl Migration<'_> {
    fn start_member(&mut self, id: &str, storage: Storage) {
        let topic = ["--topic", TOPIC];
        let mut properties = properties(GROUP, &storage.properties());
        properties.push(("consumer.id", id));
        let member = if id.starts_with("ours") {
            MigratingMember::Ours(ours(self.cluster, &topic, &properties))
        } else {
            let version = self.cluster.version();
            MigratingMember::Theirs(theirs(self.cluster, version, topic, &properties))
        };
        self.present.insert(id.to_owned(), member);
    }

    fn stop_member(&mut self, id: &str) {
        let mut member = self.present.remove(id).unwrap();
        member.stop();
        self.left.push(member);
    }

    fn join(&mut self, id: &str, storage: Storage) {
        self.change(&format!("{id} joins ({storage:?})"), |group| {
            group.start_member(id, storage);
        });
    }

    fn leave(&mut self, id: &str) {
        self.change(&format!("{id} leaves"), |group| group.stop_member(id));
    }

    /// Changes the group. Then checks the owners, and waits until the stored offsets pass the ends of the logs, as
    /// the plan requires.
    fn change(&mut self, what: &str, act: impl FnOnce(&mut Self)) {
        println!("{what}");
        let stored_before = self.stored();
        if let Some(last) = self.changes.last() {
            let went_back = stored_before
                .iter()
                .zip(&last.stored_before)
                .any(|(now, before)| now < before);
            assert!(!went_back, "{stored_before:?} before {what}");
        }
        act(self);
        let threads: Vec<String> = self
            .present
            .keys()
            .map(|id| format!("{GROUP}_{id}-0"))
            .collect();
        let threads: Vec<&str> = threads.iter().map(String::as_str).collect();
        wait_for_range(&self.shell, GROUP, TOPIC, PARTITIONS, &threads);
        Operator::of(self.cluster).groups(&format!("check {GROUP} --wait 60"));
        let end = self.written();
        self.wait_until_stored(&end, what);
        self.changes.push(MigrationChange {
            what: what.to_owned(),
            stored_before,
            end,
        });
    }

    /// Restarts each member with other settings, the JVM members first.
    fn restart_all(&mut self, storage: Storage) {
        let ids: Vec<String> = self.present.keys().rev().cloned().collect();
        for id in ids {
            self.leave(&id);
            self.join(&id, storage);
        }
    }

    /// Number of messages by partition.
    fn written(&self) -> Vec<i64> {
        let mut written = self.flow.sent();
        written.push(self.quiet);
        written
    }

    fn in_zookeeper(&self) -> Vec<i64> {
        let offset = |partition| stored_offset(&self.shell, GROUP, TOPIC, partition).unwrap_or(-1);
        (0..PARTITIONS).map(offset).collect()
    }

    fn in_kafka(&self) -> Vec<i64> {
        let offsets = offsets_in_kafka(&self.cluster.broker_list()).unwrap();
        let offsets = offsets.into_iter();
        offsets.map(|offset| offset.unwrap_or(-1)).collect()
    }

    /// The larger of both stored offsets, by partition.
    fn stored(&self) -> Vec<i64> {
        let both = self.in_zookeeper().into_iter().zip(self.in_kafka());
        both.map(|(left, right)| left.max(right)).collect()
    }

    fn wait_until_stored(&self, offsets: &[i64], why: &str) {
        let what = format!("offsets beyond {offsets:?} after: {why}");
        wait_until(LIMIT, &what, || reach(&self.stored(), offsets));
    }

    /// Checks that commits arrive in `storage` only.
    fn check_commits_in(&self, storage: Storage) {
        let (zookeeper, kafka) = (self.in_zookeeper(), self.in_kafka());
        let busy = usize::try_from(BUSY).unwrap();
        let end = &self.written()[..busy];
        self.wait_until_stored(end, "the restart of all members");
        match storage {
            Storage::ZooKeeper => assert_eq!(self.in_kafka(), kafka, "a commit in Kafka"),
            Storage::Kafka => assert_eq!(self.in_zookeeper(), zookeeper, "znodes move"),
            Storage::Dual => wait_until(LIMIT, "offsets in both places", || {
                reach(&self.in_zookeeper(), end) && reach(&self.in_kafka(), end)
            }),
        }
    }

    /// Writes to the quiet partition and waits for the commit.
    fn write_to_the_quiet_partition(&mut self) {
        let numbers = self.quiet..self.quiet + 10;
        self.quiet = numbers.end;
        let values: Vec<String> = numbers.map(|number| numbered(QUIET, number)).collect();
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        self.cluster.produce(TOPIC, QUIET, &values);
        self.wait_until_stored(&self.written(), "messages of the quiet partition");
    }

    /// Checks that Kafka's tool shows an owner and an offset for each partition.
    fn check_with_kafkas_tool(&self, owner: &str) {
        let least = self.stored();
        let zookeeper = self.cluster.connect_string();
        let lines = ConsumerOffsetChecker::check(self.cluster.version(), &zookeeper, GROUP, TOPIC);
        assert_eq!(lines.len(), least.len());
        for (line, least) in lines.iter().zip(least) {
            assert!(line.offset.unwrap() >= least, "{line:?}, {least}");
            assert!(line.log_size >= line.offset, "{line:?}");
            let owned_by = line.owner.as_deref().unwrap_or_default();
            assert!(owned_by.contains(owner), "{line:?}");
        }
    }

    /// Checks that every message was read, and that only uncommitted messages were repeated.
    fn finish(mut self) {
        let written = self.written();
        wait_until(LIMIT, "every message", || {
            let members = self.left.iter().chain(self.present.values());
            let seen: Vec<_> = members.map(|member| numbers(member.lines())).collect();
            missing(&seen.iter().collect::<Vec<_>>(), &written).is_empty()
        });
        let ids: Vec<String> = self.present.keys().cloned().collect();
        let (last, others) = ids.split_last().unwrap();
        for id in others {
            self.leave(id);
        }
        self.stop_member(last);
        let mut times: BTreeMap<(i32, i64), usize> = BTreeMap::new();
        for member in &self.left {
            for (partition, numbers) in numbers(member.lines()) {
                for number in numbers {
                    *times.entry((partition, number)).or_default() += 1;
                }
            }
        }
        let mut repeats = vec![0; self.changes.len()];
        for ((partition, number), times) in times.iter().filter(|(_, times)| **times > 1) {
            let cause = self
                .changes
                .iter()
                .position(|change| change.may_repeat(*partition, *number));
            let cause = cause.unwrap_or_else(|| {
                panic!("{partition}/{number} was committed and read {times} times")
            });
            repeats[cause] += times - 1;
        }
        for (change, repeats) in self.changes.iter().zip(&repeats) {
            println!("{repeats:>4} repeats when {}", change.what);
        }
        let repeats: usize = repeats.iter().sum();
        println!("{} messages, {repeats} repeats", times.len());
    }
}

/// Returns whether each partition has reached its offset in `wanted`.
fn reach(offsets: &[i64], wanted: &[i64]) -> bool {
    offsets
        .iter()
        .zip(wanted)
        .all(|(offset, wanted)| offset >= wanted)
}

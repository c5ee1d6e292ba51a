//! Duration of a rebalance after a second member has joined.

use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::KZC;
use crate::arguments::Arguments;
use crate::report::Report;
use crate::support::{
    Cluster, JavaCommand, JavaProcess, KafkaVersion, RealCluster, ZooKeeperShell,
};

const TOPIC: &str = "rebalance";
const LIMIT: Duration = Duration::from_mins(2);

pub(crate) fn run(cluster: &RealCluster, arguments: &Arguments, report: &mut Report) {
    let partitions = arguments.scaled(1_000);
    cluster.create_topic(TOPIC, partitions, 1);
    for round in 0..arguments.rounds {
        let group = format!("original-{round}");
        let original = measure(cluster, partitions, &group, OriginalMember::start);
        let group = format!("ours-{round}");
        let ours = measure(cluster, partitions, &group, |zookeeper, group| {
            OurMember::start(zookeeper, group, TOPIC, &[])
        });
        report.add("rebalance", "s, ours", ours);
        report.add("rebalance", "time, ours / original", ours / original);
    }
}

/// Starts two members. Returns the seconds from the registration of the second until the assignment is complete.
fn measure<M>(
    cluster: &RealCluster,
    partitions: i32,
    group: &str,
    start: fn(&str, &str) -> M,
) -> f64 {
    let shell = cluster.shell();
    let owned = Group {
        shell: &shell,
        path: format!("/consumers/{group}"),
        partitions,
    };
    let _first = start(&cluster.connect_string(), group);
    poll(|| owned.members().len() == 1 && owned.is_settled());
    let _second = start(&cluster.connect_string(), group);
    poll(|| owned.members().len() == 2);
    let joined = Instant::now();
    let mut settled = joined;
    poll(|| {
        settled = Instant::now();
        owned.is_settled()
    });
    settled.duration_since(joined).as_secs_f64()
}

/// A group as stored in ZooKeeper.
struct Group<'a> {
    shell: &'a ZooKeeperShell,
    path: String,
    partitions: i32,
}

impl Group<'_> {
    /// Registered members, sorted.
    fn members(&self) -> Vec<String> {
        let ids = self.shell.children(&format!("{}/ids", self.path));
        ids.unwrap_or_default()
    }

    /// Returns whether both members own half of the partitions, by the range rule.
    fn is_settled(&self) -> bool {
        let members = self.members();
        let owners = format!("{}/owners/{TOPIC}", self.path);
        let count = self.shell.children(&owners).map_or(0, |names| names.len());
        let Ok(share) = i32::try_from(members.len()).map(|count| self.partitions / count) else {
            return false;
        };
        let is_right = |partition: i32| {
            let member = &members[usize::try_from(partition / share).expect("fits")];
            let owner = self.shell.get(&format!("{owners}/{partition}"));
            owner.is_ok_and(|owner| owner.strip_prefix(member.as_str()) == Some("-0"))
        };
        let last = self.partitions - 1;
        // Check the first and last partitions before all others, because reading all nodes takes longer than the
        // rebalance.
        i32::try_from(count) == Ok(self.partitions)
            && [0, last / 2, last / 2 + 1, last].into_iter().all(is_right)
            && (0..self.partitions).all(is_right)
    }
}

/// Polls more often than `wait_until`, because a rebalance may take milliseconds.
fn poll(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + LIMIT;
    while !condition() {
        assert!(Instant::now() < deadline, "the rebalance did not end");
        thread::sleep(Duration::from_millis(2));
    }
}

/// A `kafka.tools.ConsoleConsumer` with default settings.
struct OriginalMember {
    _process: JavaProcess,
    _folder: TempDir,
}

impl OriginalMember {
    fn start(zookeeper: &str, group: &str) -> Self {
        let folder = TempDir::new().expect("temporary folder");
        let properties = format!("group.id={group}\n");
        std::fs::write(folder.path().join("consumer.properties"), properties)
            .expect("write consumer.properties");
        let process = JavaCommand::new(
            "console-consumer",
            &KafkaVersion::V0_8_2_2.class_path(),
            "kafka.tools.ConsoleConsumer",
        )
        .arguments(["--zookeeper", zookeeper, "--topic", TOPIC])
        .arguments(["--consumer.config", "consumer.properties"])
        .heap("512m")
        .log_level("WARN")
        .full_speed()
        .start(folder.path());
        Self {
            _process: process,
            _folder: folder,
        }
    }
}

/// A `kzc consume` with default settings, except for some properties.
pub(crate) struct OurMember {
    process: Child,
}

impl OurMember {
    pub(crate) fn start(zookeeper: &str, group: &str, topic: &str, properties: &[&str]) -> Self {
        let process = Command::new(KZC)
            .args(["consume", "--zookeeper", zookeeper, "--topic", topic])
            .args(["--group", group, "--from-beginning"])
            .args(properties.iter().flat_map(|it| ["--property", it]))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("run kzc");
        Self { process }
    }
}

impl Drop for OurMember {
    fn drop(&mut self) {
        self.process.kill().expect("kill kzc");
        self.process.wait().expect("wait for kzc");
    }
}

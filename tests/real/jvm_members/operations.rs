//! Compares `kzc groups`, `kzc topics` and the metrics with Kafka's tools. Each version starts one cluster.

use std::fs;
use std::io::{BufRead, BufReader};

use jiff::Timestamp;
use kafka_zk_consumer::monitoring::prometheus_text;
use tempfile::TempDir;

use super::members::*;
use crate::kit::*;
use crate::scenarios::operations::*;
use crate::support::*;

const DUAL: &str = "--property offsets.storage=kafka";

mod on_0_8_2_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn agrees_with_kafkas_tools() {
        let it = Comparison::start(KafkaVersion::V0_8_2_2);
        it.running_group();
        it.offset_checker_with_offsets_in_kafka();
        it.export_and_import();
        it.earliest_and_latest();
        it.time_without_timestamps();
        it.rewind_with_dual_commit();
        it.move_offsets_and_back();
        it.topics();
        offsets_never_pass_the_log_end(&it.cluster, 1000);
    }
}

mod on_0_9_0_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn agrees_with_kafkas_tools() {
        let it = Comparison::start(KafkaVersion::V0_9_0_1);
        it.running_group();
        it.offset_checker_with_offsets_in_kafka();
        it.export_and_import();
        it.earliest_and_latest();
        it.name_shared_with_kafka_consumer();
        it.list_and_delete();
        deletion_keeps_a_joining_member(&it.cluster, 200);
    }
}

mod on_1_1_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn agrees_with_kafkas_tools() {
        let it = Comparison::start(KafkaVersion::V1_1_1);
        it.metrics();
        it.planned_offsets();
        it.running_group();
        it.export_and_import();
        it.name_shared_with_kafka_consumer();
        it.move_offsets_and_back();
        it.list_and_delete();
        it.topics();
        offsets_never_pass_the_log_end(&it.cluster, 1000);
        deletion_keeps_a_joining_member(&it.cluster, 200);
    }
}

const GROUP_COMMAND: &str = "admin.ConsumerGroupCommand --zookeeper $Z";

/// A cluster whose topic `orders` has two partitions with 80 messages each.
struct Comparison {
    kzc: Operator,
    shell: ZooKeeperShell,
    cluster: RealCluster,
    folder: TempDir,
}

impl Comparison {
    fn start(version: KafkaVersion) -> Self {
        let settings = [
            ("auto.create.topics.enable", "true"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("zookeeper.session.timeout.ms", "30000"),
        ];
        let cluster = version.start_with(1, &settings);
        cluster.create_topic(TOPIC, 2, 1);
        produce(&cluster, TOPIC, 2, 0, 80);
        reads_and_dry_runs_change_nothing(&cluster);
        Self {
            kzc: Operator::of(&cluster),
            shell: cluster.shell(),
            cluster,
            folder: TempDir::new().unwrap(),
        }
    }

    /// Describes, checks and resets a mixed group with more threads than partitions.
    fn running_group(&self) {
        let settings = |id| {
            properties(
                "g",
                &[
                    ("consumer.id", id),
                    ("zookeeper.session.timeout.ms", "8000"),
                ],
            )
        };
        self.kzc.import("g", "orders,0,80\norders,1,80");
        let mut jvm = self.jvm(TOPIC, &settings("a"));
        wait_for_range(&self.shell, "g", TOPIC, 2, &["g_a-0"]);
        let reset = "reset-offsets g --all-topics --to-earliest --execute";
        self.kzc.reports(reset, 1, "members: g_a;");
        let mut rust = ours(
            &self.cluster,
            &["--topic", TOPIC, "--streams", "2"],
            &settings("b"),
        );
        wait_for_range(&self.shell, "g", TOPIC, 2, &["g_a-0", "g_b-0"]);
        if self.cluster.version() < KafkaVersion::V1_1_1 {
            self.offset_checker("g");
        }
        if self.cluster.version() > KafkaVersion::V0_8_2_2 {
            self.describe();
        }
        self.check(0);
        self.shell.delete(&owner_path(0)).unwrap();
        self.check(3);
        jvm.kill();
        let (_, error) = self.kzc.run(&format!("groups {reset}"), "", 1);
        // On a loaded machine, the session can expire before the command runs.
        assert!(
            error.contains("g_a") || !self.shell.exists("/consumers/g/ids/g_a"),
            "{error}"
        );
        wait_for_range(&self.shell, "g", TOPIC, 2, &["g_b-0", "g_b-1"]);
        self.check(0);
        self.kzc.reports(reset, 1, "members: g_b;");
        rust.stop();
        assert_eq!(self.kzc.offsets("g"), ["80", "80"]);
        self.kzc.groups(reset);
        assert_eq!(self.kzc.offsets("g"), ["0", "0"]);
    }

    fn describe(&self) {
        let theirs = self
            .tool(&format!("{GROUP_COMMAND} --describe --group g"))
            .replace(',', "");
        let theirs = Vec::from_iter(theirs.split_whitespace()).join(" ");
        let rows = columns(&self.kzc.groups("describe g"), &[1, 2, 3, 4, 5, 6]);
        assert_eq!(rows, ["orders 0 80 80 0 g_a-0", "orders 1 80 80 0 g_b-0"]);
        // Kafka 1.1 omits the thread.
        assert!(
            rows.iter()
                .all(|it| theirs.contains(it.trim_end_matches("-0"))),
            "{theirs}"
        );
    }

    fn check(&self, status: i32) {
        self.kzc.run("groups check g", "", status);
        // KAFKA-3952: the tool of older versions always reports a failure.
        if self.cluster.version() == KafkaVersion::V1_1_1 {
            let folder = TempDir::new().unwrap();
            let mut tool = self
                .java("tools.VerifyConsumerRebalance --zookeeper.connect $Z --group g")
                .start(folder.path());
            tool.wait_for_exit(LIMIT);
            let verdict = if status == 0 { "successful" } else { "failed" };
            assert!(
                tool.log()
                    .contains(&format!("Rebalance operation {verdict}")),
                "{}",
                tool.log_tail()
            );
        }
    }

    fn offset_checker(&self, group: &str) {
        let theirs = self.tool(&format!(
            "tools.ConsumerOffsetChecker --zookeeper $Z --topic orders --group {group}"
        ));
        assert_eq!(
            self.kzc
                .groups(&format!("describe {group} --offset-checker {DUAL}")),
            theirs
        );
    }

    fn offset_checker_with_offsets_in_kafka(&self) {
        self.store_in_both("checked", 70, "40");
        self.offset_checker("checked");
    }

    fn export_and_import(&self) {
        self.kzc.import("source", "orders,0,12\norders,1,34");
        self.tool("tools.ExportZkOffsets --zkconnect $Z --group source --output-file exported");
        let theirs = fs::read_to_string(self.folder.path().join("exported")).unwrap();
        let ours = self.kzc.groups("export-offsets source");
        assert_eq!(Vec::from_iter(ours.lines()), sorted(&theirs));
        self.write("imported", &ours.replace("source", "left"));
        self.tool("tools.ImportZkOffsets --zkconnect $Z --input-file imported");
        self.kzc.import("", &theirs.replace("source", "right"));
        self.assert_same_trees();
    }

    fn earliest_and_latest(&self) {
        self.write(
            "left",
            &format!(
                "group.id=left\nzookeeper.connect={}",
                self.cluster.connect_string()
            ),
        );
        for end in ["earliest", "latest"] {
            self.tool(&format!("tools.UpdateOffsetsInZK {end} left orders"));
            self.kzc.groups(&format!(
                "reset-offsets right --topic orders --to-{end} --execute"
            ));
            self.assert_same_trees();
        }
    }

    fn list_and_delete(&self) {
        assert_eq!(
            sorted(&self.kzc.groups("list --names")),
            sorted(&self.tool(&format!("{GROUP_COMMAND} --list")))
        );
        self.kzc.import("left right", "dry,0,1");
        for group in ["left", "right"] {
            // Kafka's tool needs the nodes that members leave.
            for node in ["ids", "owners/dry", "owners/orders"] {
                self.shell
                    .put(&format!("/consumers/{group}/{node}"), "")
                    .unwrap();
            }
        }
        let delete = |topic| {
            self.tool(&format!("{GROUP_COMMAND} --delete --group left {topic}"));
            self.kzc.groups(&format!("delete right {topic} --execute"));
        };
        delete("--topic dry");
        self.assert_same_trees();
        assert_eq!(self.kzc.offsets("right").len(), 2);
        delete("");
        assert!(!self.shell.exists("/consumers/left") && !self.shell.exists("/consumers/right"));
    }

    fn time_without_timestamps(&self) {
        let time = self.timed_topic(&[("segment.bytes", "200")]);
        let table = self.kzc.reports(
            &format!("reset-offsets timed --all-topics --to-datetime {time}"),
            0,
            "a whole segment too early",
        );
        assert!(
            columns(&table, &[3])[0].parse::<i64>().unwrap() <= 5,
            "{table}"
        );
    }

    fn planned_offsets(&self) {
        let time = self.timed_topic(&[("message.timestamp.type", "LogAppendTime")]);
        for (target, offset) in [
            (&*format!("--to-datetime {time}"), "5"),
            ("--by-duration PT1H", "0"),
            ("--shift-by -2", "7"),
        ] {
            let words = format!("reset-offsets --group timed --topic timed {target}");
            let theirs = self.tool(&format!(
                "admin.ConsumerGroupCommand --bootstrap-server $B --{words} --dry-run"
            ));
            assert_eq!(columns(&theirs, &[2]), [offset]);
            assert_eq!(columns(&self.kzc.groups(&words), &[3]), [offset]);
        }
    }

    /// Writes ten messages, and returns a time between the offsets 4 and 5.
    fn timed_topic(&self, settings: &[(&str, &str)]) -> String {
        self.cluster.create_topic_with("timed", 1, 1, settings);
        produce(&self.cluster, "timed", 1, 0, 5);
        let time = Timestamp::now() + POLL;
        wait_until(LIMIT, "a later time", || Timestamp::now() > time);
        produce(&self.cluster, "timed", 1, 5, 10);
        self.kzc
            .import("timed --property offsets.storage=kafka", "timed,0,9");
        format!("{time:.3}")
    }

    fn rewind_with_dual_commit(&self) {
        self.store_in_both("dual", 70, "40");
        self.kzc
            .reports("describe dual", 0, "ZooKeeper has 40, and Kafka has 70");
        self.kzc
            .groups("reset-offsets dual --all-topics --to-offset 10 --execute");
        let mut jvm = self.jvm(
            TOPIC,
            &properties(
                "dual",
                &[
                    ("offsets.storage", "kafka"),
                    ("dual.commit.enabled", "true"),
                ],
            ),
        );
        assert_eq!(numbers(jvm.wait_for_lines(140, LIMIT)), each(2, 10, 80));
        jvm.stop();
    }

    fn name_shared_with_kafka_consumer(&self) {
        self.store_in_both("shared", 70, "40");
        self.write("shared", "group.id=shared\nauto.commit.interval.ms=100");
        let _jvm = self.java("tools.ConsoleConsumer --new-consumer --bootstrap-server $B --topic orders --consumer.config shared").start(self.folder.path());
        wait_until(LIMIT, "its commit", || {
            self.kzc.offsets(&format!("shared {DUAL}")) == ["80", "80"]
        });
        let table = self.kzc.reports(
            "reset-offsets shared --all-topics --to-earliest --execute",
            1,
            "KafkaConsumer",
        );
        assert_eq!(columns(&table, &[5]), ["failed"; 2]);
        assert_eq!(stored_offset(&self.shell, "shared", TOPIC, 0), Some(40));
    }

    /// Runs "Offsets of a stopped group" of docs/leaving_zookeeper.md.
    fn move_offsets_and_back(&self) {
        self.cluster.create_topic("moved", 2, 1);
        self.kzc.import("moved", "moved,0,0\nmoved,1,0");
        for (storage, from) in [("zookeeper", 0), ("kafka", 10), ("zookeeper", 20)] {
            produce(&self.cluster, "moved", 2, from, from + 10);
            let mut jvm = self.jvm(
                "moved",
                &properties(
                    "moved",
                    &[
                        ("offsets.storage", storage),
                        ("dual.commit.enabled", "false"),
                    ],
                ),
            );
            wait_until(LIMIT, "its commit", || {
                self.kzc.offsets(&format!("moved {DUAL}")) == vec![(from + 10).to_string(); 2]
            });
            jvm.stop();
            assert_eq!(numbers(jvm.lines()), each(2, from, from + 10));
            self.kzc.groups(&format!(
                "reset-offsets moved --all-topics --from-storage {storage} --execute"
            ));
        }
    }

    fn topics(&self) {
        let ours = self.kzc.run("topics orders", "", 0).0;
        for (time, column) in [(-2, 5), (-1, 6)] {
            let theirs = self.tool(&format!("tools.GetOffsetShell --broker-list $B --topic orders --max-wait-ms 60000 --time {time}"));
            assert_eq!(
                columns(&ours, &[0, 1, column]),
                sorted(&theirs.replace(':', " "))
            );
        }
        let theirs = self.tool("admin.TopicCommand --zookeeper $Z --describe --topic orders");
        assert_eq!(
            columns(&ours, &[0, 1, 2, 3, 4]),
            columns(&theirs, &[1, 3, 5, 7, 9])
        );
    }

    fn metrics(&self) {
        let members = ["x", "y"].map(|group| {
            InProcess::join(
                zookeeper_config(&self.cluster.connect_string(), group)
                    .zookeeper_session_timeout(LIMIT / 4),
                TOPIC,
                1,
            )
        });
        wait_until(LIMIT, "all messages", || {
            members
                .iter()
                .all(|it| it.connector.stats().messages == 160)
        });
        let [x, y] = members.each_ref().map(|it| it.connector.stats());
        let text = prometheus_text(&[(&[], &x), (&[("group", "y\"\\")], &y)]);
        assert_cmd::Command::new(Components::promtool())
            .args(["check", "metrics"])
            .write_stdin(text.clone())
            .assert()
            .success();
        for member in members {
            member.leave();
        }

        self.write("jmx", "group.id=jmx\nauto.commit.interval.ms=100");
        self.kzc.import("jmx", "orders,0,0\norders,1,0");
        let port = free_port();
        let _jvm = self
            .java("tools.ConsoleConsumer --zookeeper $Z --topic orders --consumer.config jmx")
            .jmx(port)
            .start(self.folder.path());
        wait_until(LIMIT, "its commit", || {
            self.kzc.offsets("jmx") == ["80", "80"]
        });
        for (ours, theirs) in [
            (
                "messages_total",
                "ConsumerTopicMetrics,name=MessagesPerSec,clientId=jmx --attributes Count",
            ),
            (
                "owned_partitions",
                "ZookeeperConsumerConnector,name=OwnedPartitionsCount,clientId=jmx,groupId=jmx",
            ),
        ] {
            let url = format!("service:jmx:rmi:///jndi/rmi://127.0.0.1:{port}/jmxrmi");
            let mut tool = self
                .java(&format!(
                    "tools.JmxTool --jmx-url {url} --object-name kafka.consumer:type={theirs}"
                ))
                .piped()
                .start(self.folder.path());
            let row = BufReader::new(tool.take_stdout().unwrap())
                .lines()
                .nth(1)
                .unwrap()
                .unwrap();
            let (_, value) = row.split_once(',').unwrap();
            assert!(
                text.contains(&format!("kzc_{ours}{{}} {value}\n")),
                "{ours}: {row}"
            );
        }
    }

    fn store_in_both(&self, group: &str, kafka: i64, zookeeper: &str) {
        self.kzc.import(
            &format!("{group} --property offsets.storage=kafka"),
            &format!("orders,0,{kafka}\norders,1,{kafka}"),
        );
        for partition in 0..2 {
            self.shell
                .set(&offset_path(group, TOPIC, partition), zookeeper)
                .unwrap();
        }
    }

    /// Kafka's tools change the group `left`, and `kzc` changes `right`.
    #[track_caller]
    fn assert_same_trees(&self) {
        assert_eq!(
            znodes(&self.shell, "/consumers/left"),
            znodes(&self.shell, "/consumers/right")
        );
    }

    fn jvm(&self, topic: &str, properties: &Properties) -> ConsoleConsumer {
        theirs(
            &self.cluster,
            self.cluster.version(),
            ["--topic", topic],
            properties,
        )
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.folder.path().join(file), text).unwrap();
    }

    fn tool(&self, line: &str) -> String {
        self.java(line).run(self.folder.path(), LIMIT)
    }

    /// `line` has a class and its arguments. `$Z` is ZooKeeper, and `$B` the broker.
    fn java(&self, line: &str) -> JavaCommand {
        println!("{:.1} {line}", Timestamp::now());
        let line = line
            .replace("$Z", &self.cluster.connect_string())
            .replace("$B", &self.cluster.broker_list());
        let (class, words) = line.split_once(' ').unwrap();
        JavaCommand::new(
            class,
            &self.cluster.version().class_path(),
            &format!("kafka.{class}"),
        )
        .arguments(words.split_whitespace())
    }
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines = Vec::from_iter(text.lines());
    lines.sort_unstable();
    lines
}

//! Copying the offsets in ZooKeeper to a broker group.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster, EmbeddedZooKeeper};
use serde_json::json;

use crate::kit::*;
use crate::support::*;

const COPY: &str = "reset-offsets g --from-storage zookeeper";

#[test]
fn copy_needs_no_broker_in_zookeeper() {
    let moved = Moved::start();
    moved.store("orders", Some(moved.id_of("orders")), &[4, 5]);
    moved.store("bills", None, &[6]);
    moved.store("deleted", Some(7), &[1]);
    let before = znodes(&moved.shell, "/");
    let plan = moved.kzc.groups(&format!("{COPY} --topic orders:1"));
    assert_eq!(columns(&plan, &[1, 2, 3, 4]), ["orders 1 5 -"]);
    assert_eq!(moved.kzc.groups("list --names"), "");
    moved.kzc.groups(&format!("{COPY} --all-topics --execute"));
    assert_eq!(moved.offsets(), ["bills 0 6", "orders 0 4", "orders 1 5"]);
    assert_eq!(znodes(&moved.shell, "/"), before);
}

// The brokers lack the group, but a stray word would not have offsets in ZooKeeper.
#[test]
fn copy_accepts_the_group_after_its_options() {
    let moved = Moved::start();
    moved.store("orders", None, &[4, 5]);
    let reset = "reset-offsets --from-storage zookeeper --all-topics --execute";
    moved
        .kzc
        .reports(&format!("{reset} g typo"), 1, "typo does not exist");
    moved.kzc.groups(&format!("{reset} g"));
    assert_eq!(moved.offsets(), ["orders 0 4", "orders 1 5"]);
}

#[test]
fn commands_without_a_broker_name_the_page_on_kraft() {
    let moved = Moved::start();
    moved.store("orders", None, &[4, 5]);
    let kzc = Operator {
        options: format!("--zookeeper {}", moved.zookeeper.connect_string()),
    };
    let (_, stderr) = kzc.run(&format!("groups {COPY} --all-topics"), "", 1);
    let advice = "moved to KRaft, see docs/leaving_zookeeper.md#after-the-move-to-kraft";
    let lines = stderr.lines().map(|it| it.ends_with(advice));
    assert_eq!(Vec::from_iter(lines), [true; 2], "{stderr}");
    let page = include_str!("../../../docs/leaving_zookeeper.md");
    assert!(page.contains("\n## After the move to KRaft\n"));
}

#[test]
fn copy_starts_only_added_partitions_at_the_beginning() {
    let moved = Moved::start();
    moved.store("orders", None, &[4, -1]);
    moved.cluster.add_partitions("orders", 3).unwrap();
    moved.cluster.produce("orders", 2, ["added"]).unwrap();
    let words = format!("{COPY} --all-topics --execute");
    moved.kzc.reports(&words, 0, "orders/1: skipped");
    assert_eq!(moved.offsets(), ["orders 0 4", "orders 1 -", "orders 2 0"]);
}

#[test]
fn a_reset_names_the_content_of_an_invalid_node() {
    let moved = Moved::start();
    moved.store("orders", None, &[4, 5]);
    let node = offset_path("g", "orders", 1);
    moved.shell.put(&node, "4x").unwrap();
    let classic = cluster_with_orders(2, 9);
    let in_zookeeper = Operator::of(&classic);
    in_zookeeper.import("g", "orders,0,4");
    classic.shell().put(&node, "4x").unwrap();
    for (kzc, words, status) in [
        (&moved.kzc, "--from-storage zookeeper --all-topics", 0),
        (&moved.kzc, "--from-storage zookeeper --topic orders:1", 2),
        (&in_zookeeper, "--from-storage zookeeper --all-topics", 0),
        (&in_zookeeper, "--shift-by 1 --all-topics", 0),
        (&in_zookeeper, "--to-current --topic orders", 2),
    ] {
        println!("{words}");
        let words = format!("reset-offsets g {words}");
        kzc.reports(&words, status, "its znode contains `4x`");
    }
    let repair = "groups reset-offsets g --to-earliest --all-topics";
    let (_, stderr) = in_zookeeper.run(repair, "", 0);
    assert!(!stderr.contains("4x"), "{stderr}");
}

#[test]
fn copy_omits_a_recreated_topic_and_fails() {
    let moved = Moved::start();
    moved.store("orders", Some(moved.id_of("orders") ^ 1), &[4, 5]);
    moved.store("bills", Some(moved.id_of("bills")), &[6]);
    let fails = |words| {
        let cause = "group g: the offsets of orders are not copied";
        moved.kzc.reports(&format!("{COPY} {words}"), 1, cause)
    };
    assert_eq!(fails("--topic orders --execute"), "");
    assert_eq!(fails("--all-topics --export"), "");
    assert_eq!(columns(&fails("--all-topics"), &[1]), ["bills"]);
    moved.kzc.groups(&format!("{COPY} --topic bills"));
    assert_eq!(moved.kzc.groups("list --names"), "");
    fails("--all-topics --execute");
    assert_eq!(moved.offsets(), ["bills 0 6"]);

    // The topic was deleted before the move, and created again after it.
    moved.store("gone", None, &[]);
    let offset = "/consumers/g/offsets/gone/0";
    moved.shell.put(offset, "1").unwrap();
    moved.shell.delete("/brokers/topics/gone").unwrap();
    moved.cluster.create_topic("gone", 1, 1).unwrap();
    let words = format!("{COPY} --topic gone");
    moved.kzc.reports(&words, 1, "gone are not copied");
}

#[test]
fn a_copy_omits_offsets_after_the_log_end_and_fails() {
    for (words, file) in [
        ("--from-storage zookeeper --all-topics", ""),
        (
            "--from-file -",
            "orders,0,10\norders,1,9\nbills,0,6\nempty,0,3",
        ),
    ] {
        println!("{words}");
        let moved = Moved::start();
        moved.cluster.create_topic("empty", 1, 1).unwrap();
        moved.store("orders", None, &[10, 9]);
        moved.store("bills", None, &[6]);
        moved.store("empty", None, &[3]);
        let words = format!("groups reset-offsets g {words} --execute");
        let (_, stderr) = moved.kzc.run(&words, file, 1);
        assert!(
            stderr.contains("--topic orders:0 --to-earliest"),
            "{stderr}"
        );
        assert!(!stderr.contains("--to-latest"), "{stderr}");
        let stored = ["bills 0 6", "empty 0 0", "orders 0 -", "orders 1 9"];
        assert_eq!(moved.offsets(), stored);

        // An offset that the user has chosen still moves to the end.
        let reset = "reset-offsets g --topic orders:0 --to-offset 10";
        assert_eq!(columns(&moved.kzc.groups(reset), &[3]), ["9"]);
    }
}

#[test]
fn doubtful_copies_are_refused() {
    let moved = Moved::start();
    moved.store("orders", None, &[4, 5]);
    moved.kzc.import("g", "orders,0,8");
    let refuses = |kzc: &Operator, words, status, part| {
        let words = format!("reset-offsets {words} --all-topics --execute");
        kzc.reports(&words, status, part);
    };
    let (kzc, copy) = (&moved.kzc, "g --from-storage zookeeper");
    let without = Operator::of_brokers(&moved.cluster.servers());
    refuses(&without, copy, 2, "set zookeeper.connect");
    refuses(kzc, "g --from-storage kafka", 2, "only one storage");
    refuses(kzc, "--all-groups --from-storage zookeeper", 2, "name each");
    refuses(kzc, "new --from-storage zookeeper", 1, "new does not exist");
    let member = "/consumers/g/ids/g_web";
    moved.shell.put("/consumers/g/ids", "").unwrap();
    moved.shell.create_ephemeral(member, "{}").unwrap();
    refuses(kzc, copy, 1, "g_web");
    moved.shell.delete(member).unwrap();
    moved.shell.put("/cluster/id", r#"{"id":"old"}"#).unwrap();
    refuses(kzc, copy, 2, "offsets of cluster old");
    assert_eq!(moved.offsets(), ["orders 0 8", "orders 1 -"]);
}

/// Brokers, and a ZooKeeper that they do not use.
struct Moved {
    cluster: EmbeddedCluster,
    kzc: Operator,
    shell: ZooKeeperShell,
    zookeeper: EmbeddedZooKeeper,
}

impl Moved {
    fn start() -> Self {
        let cluster = quick_cluster().version(BrokerVersion::V4_4);
        let cluster = cluster.topic("orders", 2, 1).topic("bills", 1, 1);
        let cluster = cluster.start().unwrap();
        for (topic, partition) in [("orders", 0), ("orders", 1), ("bills", 0)] {
            cluster.produce(topic, partition, ["a"; 9]).unwrap();
        }
        let zookeeper = EmbeddedZooKeeper::start(Default::default()).unwrap();
        let address = zookeeper.connect_string();
        let mut kzc = Operator::of_brokers(&cluster.servers());
        kzc.options += &format!(" --property zookeeper.connect={address}");
        Self {
            cluster,
            kzc,
            shell: ZooKeeperShell::connect(&address),
            zookeeper,
        }
    }

    fn id_of(&self, topic: &str) -> u128 {
        let connector = connect(broker_config(&self.cluster.servers(), "other"));
        let described = connector.describe_topics(vec![topic.to_owned()]).unwrap();
        described[topic].id.unwrap()
    }

    /// Writes the nodes of a topic, and then the offsets of the group `g`.
    fn store(&self, topic: &str, id: Option<u128>, offsets: &[i64]) {
        let (path, mut node) = (format!("/brokers/topics/{topic}"), json!({"version": 3}));
        if let Some(id) = id {
            node["topic_id"] = BASE64_URL_SAFE_NO_PAD.encode(id.to_be_bytes()).into();
        }
        for number in 0..offsets.len() {
            node["partitions"][number.to_string()] = json!([0]);
            let partition = format!("{path}/partitions/{number}");
            self.shell.put(&partition, "").unwrap();
        }
        self.shell.put(&path, &node.to_string()).unwrap();
        for (number, offset) in (0..).zip(offsets) {
            let path = offset_path("g", topic, number);
            self.shell.put(&path, &offset.to_string()).unwrap();
        }
    }

    fn offsets(&self) -> Vec<String> {
        columns(&self.kzc.groups("describe g"), &[1, 2, 3])
    }
}

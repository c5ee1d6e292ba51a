//! The script of docs/copying.md moves a topic and its groups to another cluster.

use std::assert_matches;
use std::path::Path;
use std::{env, fs, iter, thread};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::*;
use crate::support::*;

const GROUPS: [&str; 2] = ["slow", "quick"];

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn groups_of_0_8_2_2_read_their_rest_on_4_4() {
    let settings = [
        ("log.retention.check.interval.ms", "300"),
        ("log.segment.bytes", "2000"),
        ("log.retention.bytes", "4000"),
    ];
    let old = RealCluster::start_with(KafkaVersion::V0_8_2_2, 1, &settings);
    old.create_topic("orders", 2, 1);
    for from in (0..300).step_by(20) {
        produce_to(&old, "orders", 0, from..from + 20);
    }
    produce_to(&old, "orders", 1, 1000..1010);
    let (new, of_old) = (KRaftNode::start("4.4.0"), Operator::of(&old));
    new.create("orders", 2);
    // Each segment has 60 messages, and three stay.
    wait_until(LIMIT, "the last deletion", || {
        columns(&of_old.run("topics orders", "", 0).0, &[5]) == ["120", "0"]
    });
    of_old.import("slow", "orders,0,130\norders,1,10\n");
    of_old.import("quick", "orders,0,295\norders,1,0\n");

    move_topic(&old, &new.address()).unwrap();
    let rest = rest_of_groups(&new.address());
    assert_eq!(rest[0], Vec::from_iter(130..300));
    assert_eq!(rest[1], Vec::from_iter((295..300).chain(1000..1010)));
}

#[test]
fn a_gap_is_translated_and_an_unnamed_group_reported() {
    let (old, new) = clusters(1);
    old.compact("orders", 0, 3..8).unwrap();
    Operator::of(&old).import("forgotten", "orders,0,1\n");
    let log = move_topic(&old, &new.address(0).to_string()).unwrap();
    let warnings = Vec::from_iter(log.lines().filter(|it| it.contains("is not named")));
    assert_matches!(warnings[..], [it] if it.contains("forgotten"), "{log}");
    let rest = rest_of_groups(&new.address(0).to_string());
    assert_eq!(rest, [vec![2, 8, 9], vec![8, 9]]);
}

#[test]
fn nothing_is_copied_if_the_result_would_be_wrong() {
    let refuse = |old: &EmbeddedCluster, new: &EmbeddedCluster, part| {
        let logs = || Operator::of_brokers(&new.servers()).run("topics", "", 0).0;
        let before = logs();
        let error = move_topic(old, &new.address(0).to_string()).unwrap_err();
        assert!(error.contains(part), "no {part:?} in {error}");
        assert_eq!(logs(), before);
    };
    let (old, new) = clusters(2);
    refuse(&old, &new, "as many partitions");
    old.add_partitions("orders", 2).unwrap();
    produce_numbers(&old, "orders", 2, 0..1);
    refuse(&old, &new, "no offset in a partition");

    let (old, new) = clusters(1);
    for (config, part) in [
        (steady_config(&old, "quick"), "group quick is running"),
        (broker_config(&new.servers(), "quick"), "running members"),
    ] {
        let member = connect(config);
        let _stream = only_stream(&member, "orders");
        refuse(&old, &new, part);
        shut_down(&member);
    }
    old.set_log_start("orders", 0, 3).unwrap();
    refuse(&old, &new, "outside the old log");
    new.produce("orders", 0, ["other"]).unwrap();
    refuse(&old, &new, "is not empty");
}

#[test]
fn a_partition_is_copied_after_its_broker_has_died() {
    let new = three_brokers();
    move_during_outage(&new, || {}).unwrap();
    let rest = rest_of_groups(&new.address(0).to_string());
    assert_eq!(rest[0], Vec::from_iter((2..10).chain(13..20)));
    assert_eq!(rest[1], Vec::from_iter((5..10).chain(16..20)));
}

#[test]
fn the_move_fails_if_a_finished_partition_loses_copies() {
    let new = three_brokers();
    let error = move_during_outage(&new, || new.truncate("orders", 0, 7).unwrap()).unwrap_err();
    assert!(error.contains("is incomplete or has changed"), "{error}");
}

/// Returns a cluster in which broker 2 follows partition 0, and only broker 1 has partition 1.
fn three_brokers() -> EmbeddedCluster {
    let new = quick_cluster().version(BrokerVersion::V4_4).brokers(3);
    let new = new.offsets_topic(1, 3).start().unwrap();
    new.create_assigned_topic("orders", &[vec![0, 2], vec![1]])
        .unwrap();
    new
}

/// Runs the script, and kills broker 1 during the copy of partition 0.
///
/// When the copy of partition 1 has begun, calls `before_restart`, and restarts the broker.
fn move_during_outage(
    new: &EmbeddedCluster,
    before_restart: impl FnOnce(),
) -> Result<String, String> {
    let old = quick_cluster().topic("orders", 2, 1).start().unwrap();
    produce_to(&old, "orders", 0, 0..10);
    produce_to(&old, "orders", 1, 10..20);
    Operator::of(&old).import("slow", "orders,0,2\norders,1,3\n");
    Operator::of(&old).import("quick", "orders,0,5\norders,1,6\n");
    let folder = tempfile::tempdir().unwrap();
    let wait_for = |text| {
        wait_until(LIMIT, text, || {
            fs::read_to_string(folder.path().join("log")).is_ok_and(|it| it.contains(text))
        });
    };
    // The first copy waits for this follower, so the script cannot reach partition 1 before the kill.
    new.set_replicating(2, false).unwrap();
    thread::scope(|scope| {
        let address = new.address(0).to_string();
        let (old, folder) = (&old, folder.path());
        let script = scope.spawn(move || move_topic_in(folder, old, &address));
        wait_for("copying orders/0");
        new.kill(1).unwrap();
        new.set_replicating(2, true).unwrap();
        wait_for("copying orders/1");
        before_restart();
        new.restart(1).unwrap();
        script.join().unwrap()
    })
}

/// Returns a cluster with ten messages and both groups, and one whose empty topic has these partitions.
fn clusters(partitions: i32) -> (EmbeddedCluster, EmbeddedCluster) {
    let old = quick_cluster().topic("orders", 1, 1).start().unwrap();
    produce_to(&old, "orders", 0, 0..10);
    Operator::of(&old).import("slow", "orders,0,2\n");
    Operator::of(&old).import("quick", "orders,0,5\n");
    let new = quick_cluster().version(BrokerVersion::V4_4);
    let new = new.offsets_topic(1, 1).topic("orders", partitions, 1);
    (old, new.start().unwrap())
}

/// Runs the script. Returns its standard error, as `Err` if it fails.
fn move_topic(old: &impl Cluster, new: &str) -> Result<String, String> {
    move_topic_in(tempfile::tempdir().unwrap().path(), old, new)
}

/// Like [`move_topic`]. While the script runs, the file `log` in `folder` has its standard error.
fn move_topic_in(folder: &Path, old: &impl Cluster, new: &str) -> Result<String, String> {
    let write = |name, text: String| fs::write(folder.join(name), text).unwrap();
    let zookeeper = old.connect_string();
    write(
        "the old",
        format!("zookeeper.connect={zookeeper}\nzookeeper.session.timeout.ms=30000"),
    );
    write("the new", format!("bootstrap.servers={new}"));
    let tools = Path::new(KZC).parent().unwrap();
    let path = env::var_os("PATH").unwrap();
    let path = iter::once(tools.to_owned()).chain(env::split_paths(&path));
    let output = assert_cmd::Command::new("bash")
        .args(["-c", r#"exec bash "$0" "$@" 2>log"#])
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/docs/examples/move_topic.sh"
        ))
        .args(["the old", "the new", "orders"])
        .args(GROUPS)
        .current_dir(folder)
        .env("PATH", env::join_paths(path).unwrap())
        .timeout(4 * LIMIT)
        .output()
        .unwrap();
    let stderr = fs::read_to_string(folder.join("log")).unwrap();
    if output.status.success() {
        Ok(stderr)
    } else {
        Err(stderr)
    }
}

/// Returns the sorted numbers that each group reads.
fn rest_of_groups(broker: &str) -> [Vec<i64>; 2] {
    GROUPS.map(|group| {
        let words = format!("consume --topic orders --group {group} --exit-at-end");
        let (lines, _) = Operator::of_brokers(&[broker.to_owned()]).run(&words, "", 0);
        let mut numbers = Vec::from_iter(lines.lines().map(|it| it.parse::<i64>().unwrap()));
        numbers.sort_unstable();
        numbers
    })
}

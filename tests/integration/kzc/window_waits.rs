//! Runs of `kzc consume` that need a missing leader to find their start.

use std::fs;
use std::process::{Command, Stdio};

use kafka_zk_consumer::embedded::{
    Api, BrokerVersion, ConnectionFault, EmbeddedCluster, ResponseFault,
};
use kafka_zk_consumer::protocol::ErrorCode;
use rustix::process::Signal;

use super::kzc;
use super::running::Running;
use crate::kit::old_logs::timed_message;
use crate::kit::{KZC, KilledOnDrop, TOPIC, quick_cluster};
use crate::support::{LIMIT, wait_until};

/// Longer than the limit of a test, so a run that waits for it fails its test.
const LONG_WAIT: &str = "--property stop.wait.ms=600000";

const RETRY: &str = "ms (stop.wait.ms)";

type Change = fn(&EmbeddedCluster);

#[test]
fn a_window_waits_for_a_leader() {
    for (selection, expected) in [
        ("--topic orders", &["0", "1"][..]),
        ("--include o.*", &["0", "1"]),
        ("--topic orders --max-messages -1", &["0", "1"]),
        ("--topic orders --timeout-ms -1", &["0", "1"]),
        ("--topic orders --partition 1", &["1"]),
    ] {
        let cluster = with_dead_partition();
        let mut run = start(&cluster, &format!("{selection} --from-time 1h {LONG_WAIT}"));
        run.wait_for_error("retrying");
        cluster.restart(1).unwrap();
        let mut lines = Vec::from_iter(run.lines().map(Result::unwrap));
        lines.sort();
        assert_eq!(lines, expected, "{selection}");
        assert_eq!(run.end(), 0, "{selection}");
    }
}

#[test]
fn a_window_fails_for_a_partition_that_appears_with_messages() {
    let unchanged = |_: &EmbeddedCluster| {};
    // A starting cluster completes its list in the same way.
    let grow = |it: &EmbeddedCluster| grow(it, Some(30));
    let grow_one = |it: &EmbeddedCluster| {
        it.add_partitions("one", 2).unwrap();
        write_aged(it, "one", 1, 30);
    };
    let add_topic = |it: &EmbeddedCluster| {
        it.create_assigned_topic("other", &[vec![0]]).unwrap();
        write_aged(it, "other", 0, 30);
    };
    let rows: [(&str, Change, Option<&str>); 6] = [
        ("--topic orders", unchanged, None),
        ("--topic orders --partition 1", grow, None),
        ("--topic orders", grow, Some("orders/2")),
        ("--topic one", grow_one, Some("one/1")),
        ("--include o.*", grow, Some("orders/2")),
        ("--include o.*", add_topic, Some("other/0")),
    ];
    for (selection, change, omitted) in rows {
        let (has_succeeded, _, stderr) = run_with_change(selection, change);
        assert_eq!(has_succeeded, omitted.is_none(), "{selection}: {stderr}");
        let error = stderr.split_once(" is incomplete: the brokers have listed");
        let named = error.and_then(|(before, _)| before.split_whitespace().last());
        assert_eq!(named, omitted, "{selection}: {stderr}");
    }
}

#[test]
fn a_window_fails_only_for_its_own_late_messages() {
    let window = "--topic orders";
    let earlier_end = "--topic orders --until-time 40m";
    let lenient = "--topic orders --fail-on-data-loss=false";
    // The label, the options, the change, and whether the window lacks a message.
    let rows: [(&str, &str, Change, bool); 6] = [
        ("in the window", window, |it| grow(it, Some(30)), true),
        ("before the window", window, |it| grow(it, Some(90)), false),
        (
            "after the window",
            earlier_end,
            |it| grow(it, Some(30)),
            false,
        ),
        // The timestamp can come from a clock that is ahead, and the window has no end time.
        (
            "after the run's start",
            window,
            |it| grow(it, Some(0)),
            true,
        ),
        ("no message", window, |it| grow(it, None), false),
        ("the way out", lenient, |it| grow(it, Some(30)), true),
    ];
    for (label, options, change, lacks) in rows {
        let (has_succeeded, stdout, stderr) = run_with_change(options, change);
        assert_eq!(
            has_succeeded,
            !lacks || options == lenient,
            "{label}: {stderr}"
        );
        assert_eq!(stderr.contains("orders/2"), lacks, "{label}: {stderr}");
        if options == window {
            assert_eq!(stdout.lines().count(), 2, "{label}");
        }
    }
}

#[test]
fn a_window_fails_if_a_late_partition_stays_down() {
    let options = "--include o.* --property stop.wait.ms=6000";
    let (has_succeeded, stdout, stderr) = run_with_change(options, |cluster| {
        cluster.create_assigned_topic("other", &[vec![2]]).unwrap();
        cluster.stop(2).unwrap();
    });
    assert!(!has_succeeded, "{stderr}");
    assert!(stderr.contains("no leader of other/0"), "{stderr}");
    assert_eq!(stdout.lines().count(), 2);
}

#[test]
fn only_a_dump_without_a_group_fails_for_an_added_partition() {
    for (group, status) in [("", 1), (" --group g", 0)] {
        let cluster = with_brokers(3);
        // The run blocks on its pipe until we read the rest.
        let value = "x".repeat(10_000);
        cluster.produce(TOPIC, 0, [&value; 50]).unwrap();
        let mut run = start(&cluster, &format!("--topic orders{group}"));
        let mut lines = run.lines();
        lines.next().unwrap().unwrap();
        grow(&cluster, Some(0));
        assert_eq!(lines.count(), 51, "{group}");
        assert_eq!(run.end(), status, "{group}");
    }
}

#[test]
fn a_window_fails_if_its_topic_is_deleted_during_its_wait() {
    let (has_succeeded, _, stderr) = run_with_change("--include o.*", |cluster| {
        cluster.create_topic("other", 3, 1).unwrap();
        cluster.delete_topic(TOPIC).unwrap();
    });
    assert!(!has_succeeded, "{stderr}");
    assert!(stderr.contains("orders/0 is incomplete"), "{stderr}");
}

#[test]
fn a_window_waits_for_a_topic_that_zookeeper_lists() {
    let builder = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = builder.topic(TOPIC, 2, 1).start().unwrap();
    cluster.produce(TOPIC, 1, ["1"]).unwrap();
    let fault = ResponseFault::Error(ErrorCode::UnknownTopicOrPartition);
    for _ in 0..12 {
        cluster.spoil_response(0, Api::Metadata, fault).unwrap();
    }
    cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    let words = format!(
        "consume --zookeeper {} --topic orders --exit-at-end --from-time 1h {LONG_WAIT}",
        cluster.connect_string()
    );
    let mut run = Running::start(&Vec::from_iter(words.split(' ')));
    run.wait_for_error(RETRY);
    cluster.heal(0).unwrap();
    assert_eq!(Vec::from_iter(run.lines().map(Result::unwrap)), ["1"]);
    assert_eq!(run.end(), 0);
}

#[test]
fn a_quiet_window_outlasts_refused_lookups_in_silence() {
    let cluster = cluster();
    let fault = ResponseFault::Error(ErrorCode::NotLeaderOrFollower);
    for _ in 0..8 {
        cluster.spoil_response(1, Api::ListOffsets, fault).unwrap();
    }
    let (status, stdout, stderr) = run(&cluster, "--topic orders --from-time 1h --quiet");
    assert_eq!((status, stdout.lines().count(), &*stderr), (0, 2, ""));
    assert_eq!(cluster.responses_to_spoil(1).unwrap(), 0);
}

#[test]
fn a_window_fails_after_its_wait_and_its_other_lines() {
    let words = "--topic orders --from-time 1h --property stop.wait.ms=3000";
    let (status, stdout, stderr) = run(&with_dead_partition(), words);
    assert_eq!((status, &*stdout), (1, "0\n"), "{stderr}");
    assert_eq!(stderr.matches(RETRY).count(), 1, "{stderr}");
    let last = stderr.lines().last().unwrap();
    assert!(last.contains("no leader of orders/1"), "{stderr}");
}

#[test]
fn a_window_without_any_leader_waits_only_once() {
    let words = "--topic dead --from-time 1h --property stop.wait.ms=3000";
    let (status, _, stderr) = run(&with_dead_topic(), words);
    assert_eq!(status, 1, "{stderr}");
    assert_eq!(stderr.matches("retrying").count(), 1, "{stderr}");
}

#[test]
fn a_window_without_any_leader_reads_one_that_returns() {
    let cluster = with_dead_topic();
    let mut run = start(
        &cluster,
        "--topic dead --from-time 1h --property stop.wait.ms=8000",
    );
    run.wait_for_error("retrying");
    cluster.restart(1).unwrap();
    assert_eq!(Vec::from_iter(run.lines().map(Result::unwrap)), ["back"]);
    assert_eq!(run.end(), 1);
}

#[test]
fn a_signal_ends_the_wait_and_fails_the_window() {
    let cluster = with_dead_partition();
    let words = format!("--topic orders --from-time 1h {LONG_WAIT}");
    let mut run = start(&cluster, &words);
    run.wait_for_error(RETRY);
    assert_eq!(run.signal(Signal::TERM), 1);
}

#[test]
fn a_recent_window_waits_for_a_late_message_or_a_signal() {
    let cluster = cluster();
    // The first messages must be before the end.
    let end = jiff::Timestamp::now().as_millisecond() + 1;
    wait_until(LIMIT, "the end", || {
        jiff::Timestamp::now().as_millisecond() > end
    });
    let words = format!("--topic orders --partition 0 --from-time 1h --until-time {end}");
    let [mut patient, mut stopped] = [0; 2].map(|_| start(&cluster, &words));
    for run in [&mut patient, &mut stopped] {
        run.wait_for_error("by --exit-at-end");
    }
    assert_eq!(stopped.signal(Signal::TERM), 1);
    let messages = [timed_message("late", end - 1), timed_message("next", end)];
    cluster.produce_messages(TOPIC, 0, messages).unwrap();
    assert_eq!(
        Vec::from_iter(patient.lines().map(Result::unwrap)),
        ["0", "late"]
    );
    assert_eq!(patient.end(), 0);
}

#[test]
fn a_sample_reads_the_live_partitions_at_once() {
    let cluster = with_dead_partition();
    for start in [
        "--offset -1",
        "--from-time 1h --timeout-ms 600000",
        "--from-time 1h --max-messages 1",
    ] {
        let (status, stdout, stderr) =
            run(&cluster, &format!("--topic orders {start} {LONG_WAIT}"));
        assert_eq!((status, &*stdout), (1, "0\n"), "{start}: {stderr}");
        assert!(!stderr.contains(RETRY), "{start}: {stderr}");
    }
}

#[test]
fn a_window_with_a_typo_fails_at_once() {
    let cluster = cluster();
    cluster.create_topic("small", 1, 1).unwrap();
    for (selection, expected, name) in [
        ("--topic ordres", 1, "ordres"),
        ("--include ordres.*", 1, "ordres.*"),
        ("--topic orders --partition 7", 2, "orders/7"),
        (
            "--topic orders --topic ordres --partition 1",
            1,
            "matches ordres",
        ),
        ("--topic orders --topic small --partition 1", 1, "small/1"),
    ] {
        let (status, _, stderr) = run(&cluster, &format!("{selection} --from-time 1h {LONG_WAIT}"));
        assert_eq!(status, expected, "{selection}: {stderr}");
        assert!(stderr.contains(name), "{selection}: {stderr}");
        assert!(!stderr.contains(RETRY), "{selection}: {stderr}");
    }
}

#[test]
fn a_missing_partition_is_not_blamed_on_its_leader() {
    let cluster = cluster();
    cluster.create_topic("few", 1, 1).unwrap();
    let selection = "--topic orders --topic few --partition 1";
    for start in ["--from-time 1h", "--offset -1"] {
        println!("{start}");
        let (status, stdout, stderr) = run(&cluster, &format!("{selection} {start}"));
        assert_eq!((status, &*stdout), (1, "1\n"), "{stderr}");
        assert!(stderr.contains("few/1 does not exist"), "{stderr}");
        assert!(!stderr.contains("no leader"), "{stderr}");
    }
    cluster.stop(1).unwrap();
    let words = format!("{selection} --from-time 1h --property stop.wait.ms=3000");
    let (_, _, stderr) = run(&cluster, &words);
    assert!(!stderr.contains("no leader of few/1"), "{stderr}");
}

fn cluster() -> EmbeddedCluster {
    with_brokers(2)
}

/// Starts a cluster whose first two brokers each have one partition. Its only message is its number.
fn with_brokers(count: i32) -> EmbeddedCluster {
    let builder = quick_cluster().version(BrokerVersion::V4_4).brokers(count);
    let cluster = builder.topic(TOPIC, 2, 1).start().unwrap();
    for partition in 0..2 {
        let value = partition.to_string();
        cluster.produce(TOPIC, partition, [value]).unwrap();
    }
    cluster
}

fn with_dead_partition() -> EmbeddedCluster {
    let cluster = cluster();
    cluster.stop(1).unwrap();
    cluster
}

/// Starts three brokers, and stops the two that have the topic `dead`.
fn with_dead_topic() -> EmbeddedCluster {
    let builder = quick_cluster().version(BrokerVersion::V4_4).brokers(3);
    let cluster = builder.start().unwrap();
    cluster
        .create_assigned_topic("dead", &[vec![1], vec![2]])
        .unwrap();
    cluster.produce("dead", 0, ["back"]).unwrap();
    (1..3).for_each(|broker| cluster.stop(broker).unwrap());
    cluster
}

/// Runs a window whose missing leader returns after `change`. Returns whether it has succeeded, and both outputs.
fn run_with_change(options: &str, change: Change) -> (bool, String, String) {
    let cluster = with_brokers(3);
    cluster.create_assigned_topic("one", &[vec![1]]).unwrap();
    cluster.stop(1).unwrap();
    let log = tempfile::NamedTempFile::new().unwrap();
    let stderr = || fs::read_to_string(&log).unwrap();
    let words = line(&cluster, &format!("--from-time 1h {LONG_WAIT} {options}"));
    let mut command = Command::new(KZC);
    command.args(words.split(' ')).env_remove("RUST_LOG");
    command.stdout(Stdio::piped()).stderr(log.reopen().unwrap());
    let mut run = Running(KilledOnDrop(command.spawn().unwrap()));
    wait_until(LIMIT, "the wait", || stderr().contains(RETRY));
    change(&cluster);
    cluster.restart(1).unwrap();
    let lines = Vec::from_iter(run.lines().map(Result::unwrap));
    (run.end() == 0, lines.join("\n"), stderr())
}

/// Adds partition 2, with one message if its age is given.
fn grow(cluster: &EmbeddedCluster, minutes: Option<i64>) {
    cluster.add_partitions(TOPIC, 3).unwrap();
    if let Some(minutes) = minutes {
        write_aged(cluster, TOPIC, 2, minutes);
    }
}

fn write_aged(cluster: &EmbeddedCluster, topic: &str, partition: i32, minutes: i64) {
    let time = jiff::Timestamp::now().as_millisecond() - minutes * 60_000;
    let message = timed_message("2", time);
    cluster
        .produce_messages(topic, partition, [message])
        .unwrap();
}

fn start(cluster: &EmbeddedCluster, more: &str) -> Running {
    Running::start(&Vec::from_iter(line(cluster, more).split(' ')))
}

fn run(cluster: &EmbeddedCluster, more: &str) -> (i32, String, String) {
    kzc(&Vec::from_iter(line(cluster, more).split(' ')), "")
}

fn line(cluster: &EmbeddedCluster, more: &str) -> String {
    let broker = &cluster.bootstrap()[0];
    format!("consume --bootstrap-server {broker} --exit-at-end {more}")
}

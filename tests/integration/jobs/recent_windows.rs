//! Time windows whose last messages can still be on their way to the broker.

use std::io::{BufRead, BufReader, read_to_string};
use std::process::{Command, Stdio};
use std::thread;
use std::time::SystemTime;

use jiff::Timestamp;
use kafka_zk_consumer::TopicScan;

use super::*;
use crate::kit::old_logs::{PRESENT, system_time, timed_message};

const WARNING: &str = "less than a minute ago";

#[test]
fn lenient_scans_up_to_now_warn_once_in_a_process() {
    in_own_process(thread::current().name().unwrap(), || {
        let cluster = with_old_message();
        let whole = || TopicScan::new(TOPIC).fail_on_data_loss(false);
        let since = || whole().since(system_time(PRESENT));
        let old_end = SystemTime::now() - seconds(61);
        assert_eq!(warnings(&cluster, &since().until(old_end)), 0);
        assert_eq!(warnings(&cluster, &since()), 0);
        assert_eq!(warnings(&cluster, &whole().until(SystemTime::now())), 0);
        assert_eq!(warnings(&cluster, &since().until(SystemTime::now())), 1);
        assert_eq!(warnings(&cluster, &since().until(SystemTime::now())), 0);
    });
}

#[test]
fn kzc_warns_only_of_a_recent_window_with_a_start() {
    let cluster = with_old_message();
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("g", "orders,0,0");
    for (words, expected) in [
        (
            "--from-time 2020-01-01 --until-time now --fail-on-data-loss=false",
            1,
        ),
        (
            "--from-time 2020-01-01 --until-time now --max-messages 5",
            1,
        ),
        (
            "--from-time 2020-01-01 --until-time now --timeout-ms 60000",
            1,
        ),
        ("--from-time 2020-01-01 --until-time 2m", 0),
        ("--from-time 2020-01-01 --exit-at-end", 0),
        (
            "--from-time 2020-01-01 --until-time now --quiet --fail-on-data-loss=false",
            0,
        ),
        ("--group g --until-time now", 0),
        ("--partition 0 --offset 0 --until-time now", 0),
        ("--offset -1 --until-time now", 0),
    ] {
        println!("{words}");
        let (stdout, stderr) = kzc.run(&format!("consume --topic orders {words}"), "", 0);
        assert_eq!(stdout, "old\n");
        assert!(!stderr.contains("waiting up to"), "{stderr}");
        assert_eq!(stderr.matches(WARNING).count(), expected, "{stderr}");
    }
}

#[test]
fn a_window_that_ends_at_a_message_does_not_warn() {
    // A late message follows that one in the log, so the next window reads it.
    let cluster = with_old_message();
    let end = Timestamp::now().as_millisecond();
    cluster
        .produce_messages(TOPIC, 0, [timed_message("next", end)])
        .unwrap();
    let words = format!("consume --topic orders --from-time {PRESENT} --until-time {end}");
    let (stdout, stderr) = Operator::of_brokers(&cluster.servers()).run(&words, "", 0);
    assert_eq!(stdout, "old\n");
    assert!(!stderr.contains(WARNING), "{stderr}");
}

#[test]
fn a_topic_that_is_replaced_during_the_wait_fails_the_run() {
    for (version, words) in [
        (BrokerVersion::V4_4, "--topic orders"),
        (BrokerVersion::V4_4, "--topic orders --partition 0"),
        (BrokerVersion::V2_3, "--include o.*"),
    ] {
        let cluster = with_old_message_on(version);
        let (status, _, stderr) = during_wait(&cluster, version, words, |end| {
            cluster.delete_topic(TOPIC).unwrap();
            cluster.create_topic(TOPIC, 1, 1).unwrap();
            write(&cluster, TOPIC, 0, "next", end);
        });
        assert_eq!(status, Some(1), "{version} {words}: {stderr}");
        assert!(stderr.contains("the topic was deleted"), "{stderr}");
        assert!(!stderr.contains("from the first message"), "{stderr}");
    }
}

#[test]
fn a_window_has_the_partitions_that_appear_during_the_wait() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = with_old_message_on(version);
        let (status, stdout, stderr) = during_wait(&cluster, version, "--include o.*", |end| {
            cluster.add_partitions(TOPIC, 2).unwrap();
            cluster.create_topic("offers", 1, 1).unwrap();
            write(&cluster, TOPIC, 1, "added", end - 1);
            write(&cluster, TOPIC, 1, "next", end);
            write(&cluster, TOPIC, 0, "next", end);
            // The new topic has no later message, so the run must still wait.
            thread::sleep(seconds(3));
            write(&cluster, "offers", 0, "offer", end - 1);
            write(&cluster, "offers", 0, "next", end);
        });
        let mut lines = Vec::from_iter(stdout.lines());
        lines.sort_unstable();
        assert_eq!(lines, ["added", "offer", "old"], "{version}: {stderr}");
        assert_eq!(status, Some(0), "{stderr}");
    }
}

#[test]
fn the_timeout_of_a_file_neither_skips_nor_ends_the_wait() {
    let cluster = with_old_message();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "consumer.timeout.ms=5000\n").unwrap();
    let words = format!("--topic orders --config {}", file.path().display());
    let (status, stdout, stderr) = during_wait(&cluster, BrokerVersion::V4_4, &words, |end| {
        thread::sleep(seconds(6));
        write(&cluster, TOPIC, 0, "late", end - 1);
        write(&cluster, TOPIC, 0, "next", end);
    });
    assert_eq!((status, &*stdout), (Some(0), "old\nlate\n"), "{stderr}");
}

#[test]
fn a_leader_that_stops_during_the_wait_fails_only_its_partition() {
    let builder = quick_cluster().version(BrokerVersion::V4_4).brokers(2);
    let cluster = builder.topic(TOPIC, 2, 1).start().unwrap();
    write(&cluster, TOPIC, 0, "old", PRESENT);
    // With this later message, the run waits only for partition 0.
    let later = Timestamp::now().as_millisecond() + 600_000;
    write(&cluster, TOPIC, 1, "later", later);
    let words = "--topic orders --property stop.wait.ms=3000";
    let (status, stdout, stderr) = during_wait(&cluster, BrokerVersion::V4_4, words, |end| {
        cluster.stop(1).unwrap();
        write(&cluster, TOPIC, 0, "next", end);
    });
    assert_eq!((status, &*stdout), (Some(1), "old\n"), "{stderr}");
    assert!(stderr.contains("orders/1 is incomplete"), "{stderr}");
}

/// Runs a window up to now, and calls `change` with its end once it waits. Uses ZooKeeper on Kafka 2.3.
fn during_wait(
    cluster: &EmbeddedCluster,
    version: BrokerVersion,
    words: &str,
    change: impl FnOnce(i64),
) -> (Option<i32>, String, String) {
    let address = match version {
        BrokerVersion::V2_3 => format!("--zookeeper {}", cluster.connect_string()),
        _ => format!("--bootstrap-server {}", cluster.bootstrap()[0]),
    };
    let end = Timestamp::now().as_millisecond();
    let line = format!("consume {address} {words} --from-time {PRESENT} --until-time {end}");
    let mut command = Command::new(KZC);
    let command = command.args(line.split(' ')).stdout(Stdio::piped());
    let mut run = KilledOnDrop(command.stderr(Stdio::piped()).spawn().unwrap());
    let mut stderr = BufReader::new(run.0.stderr.take().unwrap());
    let mut first = String::new();
    stderr.read_line(&mut first).unwrap();
    assert!(first.contains("waiting up to"), "{first}");
    change(end);
    let stdout = read_to_string(run.0.stdout.take().unwrap()).unwrap();
    let stderr = read_to_string(stderr).unwrap();
    (run.0.wait().unwrap().code(), stdout, stderr)
}

fn write(cluster: &EmbeddedCluster, topic: &str, partition: i32, value: &str, time: i64) {
    let messages = [timed_message(value, time)];
    cluster
        .produce_messages(topic, partition, messages)
        .unwrap();
}

fn with_old_message() -> EmbeddedCluster {
    with_old_message_on(BrokerVersion::V4_4)
}

fn with_old_message_on(version: BrokerVersion) -> EmbeddedCluster {
    let builder = quick_cluster().version(version);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    cluster
        .produce_messages(TOPIC, 0, [timed_message("old", PRESENT)])
        .unwrap();
    cluster
}

/// Runs a scan that must return one message, and counts its warnings of a recent end.
fn warnings(cluster: &EmbeddedCluster, scan: &TopicScan) -> usize {
    let (sender, lines) = crossbeam_channel::unbounded();
    let record_line = move |it: &log::Record<'_>| sender.send(it.args().to_string()).unwrap();
    observe_log(record_line, || {
        let stream = scan.open(config(cluster)).unwrap();
        assert_eq!(stream.map(Result::unwrap).count(), 1);
    });
    lines.try_iter().filter(|it| it.contains(WARNING)).count()
}

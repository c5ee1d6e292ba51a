//! A quiet job reports all that it has left out, and nothing else.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster, TransactionId};
use kafka_zk_consumer::protocol::NewMessage;

use super::running::words;
use crate::kit::*;
use crate::support::{LIMIT, epoch_millis};

const GROUP_JOB: &str = "--group g --property stop.wait.ms=4000";
const STRICT: &str = "--fail-on-data-loss";
const LAX: &str = "--fail-on-data-loss=false";
const LARGEST: &str = "--property auto.offset.reset=largest";

/// The timestamp of a transaction that hangs, in November 2023.
const LONG_AGO: i64 = 1_700_000_000_000;

#[test]
fn a_wrong_timestamp_is_reported_if_it_ends_a_window() {
    let cluster = empty_cluster(BrokerVersion::V2_3);
    // In September 2020, the same in microseconds, and in November 2023.
    for time in [1_600_000_000_000, 1_600_000_000_000_000, 1_700_000_000_000] {
        cluster
            .produce_messages(TOPIC, 0, [written_at(time)])
            .unwrap();
    }
    let kzc = Operator::of(&cluster);
    for (window, messages, warnings) in [
        ("--from-time 2020-01-01 --until-time 2021-01-01", 1, 1),
        ("--from-time 2023-01-01 --until-time 2024-01-01", 0, 1),
        ("--from-time 2023-01-01", 2, 0),
    ] {
        println!("window {window:?}");
        let (count, lines) = job(&kzc, &format!("{window} {LAX}"));
        assert_eq!((count, lines.len()), (messages, warnings), "{lines:?}");
        assert!(lines.iter().all(|it| it.contains("offset 1 of orders/0")));
        if warnings > 0 {
            let (count, stderr) = failed_job(&kzc, window);
            assert!(
                count == messages && stderr.contains("kzc archive --by-day"),
                "{stderr}"
            );
        }
    }
}

#[test]
fn a_refused_offset_reports_no_skipped_backlog() {
    let cluster = empty_cluster(BrokerVersion::V2_3);
    cluster.create_topic("bills", 1, 1).unwrap();
    for topic in [TOPIC, "bills"] {
        cluster.produce(topic, 0, ["m"; 9]).unwrap();
    }
    cluster.set_log_start(TOPIC, 0, 5).unwrap();
    let kzc = Operator::of(&cluster);
    let job = &format!("consume --topic orders --partition 0 --exit-at-end {LARGEST}");
    for start in [
        "--offset 2",
        "--offset 10",
        "--offset 2 --topic bills",
        "--offset 2 --fail-on-data-loss",
    ] {
        let (_, stderr) = kzc.run(&format!("{job} {start}"), "", 2);
        assert!(stderr.contains("which is 5 to 9"), "{start}: {stderr}");
        assert_eq!(stderr.lines().count(), 1, "{start}: {stderr}");
    }
    let (_, stderr) = kzc.run(job, "", 0);
    assert!(stderr.contains("passes over 4 messages"), "{stderr}");
}

#[test]
fn damaged_messages_make_one_line_and_a_count() {
    let cluster = cluster_with_orders(1, 7);
    for offset in [1, 3, 5] {
        cluster.corrupt(TOPIC, 0, offset).unwrap();
    }
    let options = format!("--from-beginning --skip-message-on-error {STRICT}");
    let (count, lines) = job(&Operator::of(&cluster), &options);
    assert_eq!((count, lines.len()), (4, 2), "{lines:?}");
    assert!(lines[0].contains("corrupt message"), "{lines:?}");
    assert!(lines[1].contains("skipped 3 bad messages"), "{lines:?}");
}

#[test]
fn unprintable_messages_make_a_few_lines_and_a_count() {
    let cluster = cluster_with_orders(1, 0);
    cluster.produce(TOPIC, 0, ["a"; 900]).unwrap();
    let kzc = Operator::of(&cluster);
    let options = "--from-beginning --skip-message-on-error \
                   --value-deserializer org.apache.kafka.common.serialization.LongDeserializer";
    let (count, lines) = job(&kzc, options);
    assert_eq!(job(&kzc, &format!("{options} {LAX}")).1, lines);
    assert_eq!((count, lines.len()), (0, 6), "{lines:?}");
    assert!(lines[0].contains("cannot print offset 0"), "{lines:?}");
    assert!(lines[5].contains("skipped 900 bad messages"), "{lines:?}");
}

#[test]
fn an_output_like_pythons_devnull_causes_no_mail() {
    let cluster = cluster_with_orders(1, 3);
    for (options, is_reported) in [(&[][..], true), (&["--quiet"], false)] {
        let output = assert_cmd::Command::new("sh")
            .args(["-c", r#"exec "$0" "$@" 1<>/dev/null"#, KZC])
            .args(words(&cluster, "consume", options))
            .args(["--from-beginning", "--exit-at-end", STRICT])
            .timeout(LIMIT)
            .unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(stderr.contains("are discarded"), is_reported, "{stderr}");
    }
}

#[test]
fn an_old_group_reports_a_partition_without_an_offset() {
    let cluster = cluster_with_orders(2, 3);
    let kzc = Operator::of(&cluster);
    kzc.import("g", "orders,1,1");
    for options in ["--group g --no-commit", "--group g"] {
        let (count, lines) = job(&kzc, &format!("{options} {LARGEST}"));
        assert_eq!((count, lines.len()), (2, 1), "{options}: {lines:?}");
        assert!(lines[0].contains("passes over 3 messages"), "{lines:?}");
    }
}

#[test]
fn a_new_group_in_zookeeper_can_choose_the_end_silently() {
    let cluster = cluster_with_orders(1, 3);
    for options in ["--group g --no-commit", "--group g"] {
        let options = format!("{options} {STRICT} --property auto.offset.reset=largest");
        assert_eq!(job(&Operator::of(&cluster), &options), (0, vec![]));
    }
}

#[test]
fn a_window_that_ends_at_its_start_is_reported() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = empty_cluster(version);
        let messages = [LONG_AGO - 10, LONG_AGO, LONG_AGO + 10].map(written_at);
        cluster.produce_messages(TOPIC, 0, messages).unwrap();
        let kzc = match version {
            BrokerVersion::V4_4 => Operator::of_brokers(&[cluster.bootstrap()[0].to_string()]),
            _ => Operator::of(&cluster),
        };
        for (end, name) in [
            ("--until-time ", "--until-time"),
            ("--property stop.at.time=", "stop.at.time"),
        ] {
            let window = |from: i64, until: i64| format!("--from-time {from} {end}{until}");
            let empty = window(LONG_AGO, LONG_AGO);
            let warning = format!(
                "warning: the window is empty, because --from-time and {name} are both \
                 2023-11-14T22:13:20Z; to read one day, set {name} to the next day"
            );
            let (stdout, stderr) = kzc.run(&format!("consume --topic orders {empty}"), "", 0);
            assert!(stdout.is_empty() && stderr.contains(&warning), "{stderr}");
            assert_eq!(job(&kzc, &empty), (0, vec![warning.clone()]));
            assert_eq!(job(&kzc, &format!("{empty} {LAX}")), (0, vec![warning]));
            let without_messages = window(LONG_AGO + 1, LONG_AGO + 2);
            let result = job(&kzc, &format!("{without_messages} {STRICT}"));
            assert_eq!(result, (0, vec![]));
        }
    }
}

#[test]
fn an_old_transaction_fails_once_the_group_reaches_it() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = empty_cluster(version);
        let kzc = match version {
            BrokerVersion::V4_4 => Operator::of_brokers(&[cluster.bootstrap()[0].to_string()]),
            _ => Operator::of(&cluster),
        };
        let strict = format!("{GROUP_JOB} {STRICT}");
        cluster
            .produce_messages(TOPIC, 0, [written_at(1_500_000_000_000)])
            .unwrap();
        assert_eq!(job(&kzc, &strict), (1, vec![]));
        cluster
            .produce_messages(TOPIC, 0, [written_at(1_500_000_000_000)])
            .unwrap();
        let first = open_transaction(&cluster, LONG_AGO);
        assert_eq!(job(&kzc, &strict), (1, vec![]));
        for option in [STRICT, LAX] {
            let (count, stderr) = failed_job(&kzc, &format!("{GROUP_JOB} {option}"));
            assert!(
                count == 0 && stderr.contains("offset 2 is still open"),
                "{stderr}"
            );
        }
        let window = "--until-time 2020-01-01 --property stop.await.transactions=true";
        assert_eq!(job(&kzc, &format!("{strict} {window}")), (0, vec![]));

        // A busy producer is in another transaction each night.
        cluster.commit_transaction(first).unwrap();
        open_transaction(&cluster, epoch_millis());
        assert_eq!(job(&kzc, &strict), (1, vec![]));
        // In a quiet partition, a healthy transaction begins at the offset of the group.
        assert_eq!(job(&kzc, &strict), (0, vec![]));
    }
}

#[test]
fn a_job_without_an_offset_fails_only_at_an_old_transaction() {
    for time in [epoch_millis(), LONG_AGO] {
        let cluster = empty_cluster(BrokerVersion::V2_3);
        cluster
            .produce_messages(TOPIC, 0, [written_at(1_500_000_000_000)])
            .unwrap();
        open_transaction(&cluster, time);
        let kzc = Operator::of(&cluster);
        assert_job_reads(&kzc, GROUP_JOB, 1, time == LONG_AGO);
        // No later run continues one without a group, so any transaction within it must end.
        let (count, stderr) = failed_job(&kzc, "--property stop.wait.ms=4000");
        assert!(
            count == 1 && stderr.contains("transaction at offset 1 is still open"),
            "{stderr}"
        );
        assert_eq!(job(&kzc, "--until-time 2020-01-01"), (1, vec![]));
    }
}

#[test]
fn a_second_worker_fails_only_at_an_old_transaction() {
    for time in [epoch_millis(), LONG_AGO] {
        let cluster = empty_cluster(BrokerVersion::V2_3);
        cluster.produce(TOPIC, 0, ["a"]).unwrap();
        open_transaction(&cluster, time);
        let kzc = Operator::of(&cluster);
        assert_job_reads(&kzc, GROUP_JOB, 1, time == LONG_AGO);
        let other = connect(steady_config(&cluster, "g").set("consumer.id", "a"));
        let _stream = only_stream(&other, TOPIC);
        // With commits, the job need not join.
        assert_job_reads(&kzc, GROUP_JOB, 0, time == LONG_AGO);
        // Without commits, it also fails for its share.
        let options = format!("{GROUP_JOB} --no-commit --property consumer.id=b");
        let (count, stderr) = failed_job(&kzc, &options);
        let hangs = stderr.contains("is still open");
        assert_eq!((count, hangs), (0, time == LONG_AGO), "{stderr}");
    }
}

/// Asserts that a job reads `count` messages, and then fails for a transaction that `hangs`, or succeeds in silence.
#[track_caller]
fn assert_job_reads(kzc: &Operator, options: &str, count: usize, hangs: bool) {
    if hangs {
        let (found, stderr) = failed_job(kzc, options);
        assert!(
            found == count && stderr.contains("is still open"),
            "{options}: {stderr}"
        );
    } else {
        assert_eq!(job(kzc, options), (count, vec![]), "{options}");
    }
}

fn open_transaction(cluster: &EmbeddedCluster, time: i64) -> TransactionId {
    let id = cluster.begin_transaction().unwrap();
    cluster
        .produce_in_transaction(id, TOPIC, 0, [written_at(time)])
        .unwrap();
    id
}

fn written_at(time: i64) -> NewMessage<'static> {
    NewMessage {
        timestamp: Some(time),
        ..NewMessage::default()
    }
}

fn empty_cluster(version: BrokerVersion) -> EmbeddedCluster {
    let builder = quick_cluster().version(version);
    builder.topic(TOPIC, 1, 1).start().unwrap()
}

/// Runs a quiet job that succeeds. Returns the number of messages, and the lines on standard error.
#[track_caller]
fn job(kzc: &Operator, options: &str) -> (usize, Vec<String>) {
    let words = format!("consume --topic orders --exit-at-end --quiet {options}");
    let (stdout, stderr) = kzc.run(&words, "", 0);
    (
        stdout.lines().count(),
        stderr.lines().map(String::from).collect(),
    )
}

/// Runs a job that fails. Returns the number of messages, and standard error.
#[track_caller]
fn failed_job(kzc: &Operator, options: &str) -> (usize, String) {
    let words = format!("consume --topic orders --exit-at-end --quiet {options}");
    let (stdout, stderr) = kzc.run(&words, "", 1);
    (stdout.lines().count(), stderr)
}

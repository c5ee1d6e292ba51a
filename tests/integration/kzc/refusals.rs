//! `kzc consume` refuses a run that would take a service's messages, or succeed with only a part of the messages.

use std::fs;

use jiff::{SignedDuration, Timestamp};
use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use tempfile::NamedTempFile;

use super::kzc;
use super::running::run;
use crate::kit::old_logs::timed_message;
use crate::kit::*;

#[test]
fn a_group_that_only_the_file_names_is_refused() {
    let (cluster, file) = service();
    for more in [
        "--max-messages 3",
        "--no-commit --exit-at-end",
        "--until-time now",
    ] {
        let (status, stdout, stderr) = with_file("consume --config", &file, more);
        assert_eq!((status, &*stdout), (2, ""), "{more}: {stderr}");
        for advice in ["--group g ", "--no-group"] {
            assert!(stderr.contains(advice), "{stderr}");
        }
        assert_eq!(stored(&cluster, 0), Some(4));
    }
}

#[test]
fn the_command_line_decides_whether_the_run_joins() {
    let (cluster, file) = service();
    for (option, more, first, committed) in [
        ("--config", "--no-group --from-beginning", "0", 4),
        ("--consumer.config", "--no-group --from-beginning", "0", 4),
        ("--config", "--partition 0 --from-beginning", "0", 4),
        ("--config", "--offset -2", "8", 4),
        ("--config", "--from-time 1d", "0", 4),
        ("--config", "--group other", "0", 4),
        ("--config", "--group g", "4", 5),
        ("--config", "--property group.id=g", "5", 6),
        ("--consumer.config", "", "6", 7),
        ("--command-config", "", "7", 8),
    ] {
        println!("{option} {more}");
        let more = format!("{more} --max-messages 1");
        let (status, stdout, stderr) = with_file(&format!("consume {option}"), &file, &more);
        assert_eq!((status, stdout.trim()), (0, first), "{stderr}");
        assert_eq!(stored(&cluster, 0), Some(committed));
    }
}

#[test]
fn no_group_contradicts_a_group_on_the_command_line() {
    let (_cluster, file) = service();
    for group in ["--group g", "--property group.id=g"] {
        let more = format!("--no-group --exit-at-end {group}");
        let (status, _, stderr) = with_file("consume --config", &file, &more);
        assert!(status == 2 && stderr.contains("--no-group"), "{stderr}");
    }
}

#[test]
fn perf_ignores_the_group_of_the_file() {
    let (_cluster, file) = service();
    for (option, more, messages) in [
        ("--config", "", 10),
        ("--consumer.config", "", 10),
        ("--config", "--group g", 6),
    ] {
        let more = format!("--json --property consumer.timeout.ms=60000 {more}");
        let (status, stdout, stderr) = with_file(&format!("perf {option}"), &file, &more);
        assert_eq!((status, &*stderr), (0, ""));
        let result: serde_json::Value = stdout.parse().unwrap();
        assert_eq!(result["messages"], messages, "{option} {more}");
    }
}

#[test]
fn a_future_time_is_refused_unless_a_later_run_continues() {
    let (cluster, _file) = service();
    let future = (Timestamp::now() + SignedDuration::from_mins(5)).as_millisecond();
    for (options, status, lines) in [
        ("--until-time FUTURE", 2, 0),
        ("--from-time 1d --until-time FUTURE", 2, 0),
        ("--partition 0 --until-time FUTURE", 2, 0),
        ("--property stop.at.time=FUTURE", 2, 0),
        ("--from-time FUTURE --exit-at-end", 2, 0),
        ("--from-time 1d --until-time now --max-messages 99", 0, 10),
        ("--from-time 1d --exit-at-end", 0, 10),
        ("--from-time FUTURE --timeout-ms 100", 2, 0),
        ("--group g --until-time FUTURE", 0, 6),
    ] {
        let options = options.replace("FUTURE", &future.to_string());
        let words = format!("consume --topic orders {options}");
        let (stdout, stderr) = Operator::of(&cluster).run(&words, "", status);
        assert_eq!(stdout.lines().count(), lines, "{options}");
        assert!(
            status == 0 || stderr.contains("is in the future"),
            "{stderr}"
        );
    }
}

#[test]
fn a_job_without_commits_fails_if_the_group_has_a_member() {
    let cluster = cluster_with_orders(2, 5);
    let preview = ["--group", "g", "--no-commit", "--exit-at-end"];
    let (status, stdout, _) = run(&cluster, "consume", &preview);
    assert_eq!((status, stdout.lines().count()), (0, 10));

    let config = steady_config(&cluster, "g").build().unwrap();
    let member = ConsumerConnector::connect(config).unwrap();
    let _stream = member.create_message_stream(TOPIC).unwrap();
    let (status, stdout, stderr) = run(&cluster, "consume", &preview);
    assert_eq!((status, stdout.lines().count()), (1, 5), "{stderr}");
    assert!(stderr.contains("kzc: printed only a share"), "{stderr}");
    // A sample is complete with its number of messages.
    let sample = [&preview[..], &["--max-messages", "2"]].concat();
    assert_eq!(run(&cluster, "consume", &sample).0, 0);
}

#[test]
fn a_partition_with_a_filter_is_a_usage_error() {
    let cluster = cluster_with_orders(2, 5);
    let kzc = Operator::of(&cluster);
    let consume = "consume --partition 1 --exit-at-end";
    for filter in ["--whitelist ord.*", "--include ord.*", "--blacklist other"] {
        let (stdout, stderr) = kzc.run(&format!("{consume} {filter}"), "", 2);
        assert!(
            stdout.is_empty() && stderr.contains("--partition"),
            "{stderr}"
        );
    }
    let (stdout, _) = kzc.run(&format!("{consume} --topic orders"), "", 0);
    assert_eq!(stdout.lines().count(), 5);
}

/// Returns a cluster with the messages "0" to "9", and the file of the group `g`, which has read four of them.
fn service() -> (EmbeddedCluster, NamedTempFile) {
    let builder = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    let time = (Timestamp::now() - SignedDuration::from_hours(1)).as_millisecond();
    for number in 0..10 {
        let value = number.to_string();
        let message = timed_message(&value, time);
        cluster.produce_messages(TOPIC, 0, [message]).unwrap();
    }
    Operator::of(&cluster).import("g", "orders,0,4");
    let file = NamedTempFile::new().unwrap();
    let address = cluster.connect_string();
    fs::write(&file, format!("zookeeper.connect={address}\ngroup.id=g\n")).unwrap();
    (cluster, file)
}

/// Runs `command`, which ends with the option for `file`.
fn with_file(command: &str, file: &NamedTempFile, more: &str) -> (i32, String, String) {
    let words = format!("{command} {} --topic orders {more}", file.path().display());
    kzc(&Vec::from_iter(words.split_whitespace()), "")
}

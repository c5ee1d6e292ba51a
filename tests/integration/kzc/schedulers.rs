//! What a scheduler learns of a run: `--quiet` and `--summary-json`.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion;
use kafka_zk_consumer::protocol::NewMessage;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::connecting::member;
use super::jobs::{JOB, ranges_file};
use super::running::{Running, cluster, run, words};
use crate::kit::*;

#[test]
fn quiet_prints_warnings_only_after_a_failure() {
    let cluster = cluster_with_orders(1, 3);
    cluster.corrupt("orders", 0, 1).unwrap();
    let (status, stdout, stderr) = run(&cluster, "consume", &[&JOB[..], &["--quiet"]].concat());
    assert_eq!((status, stdout.lines().count()), (1, 1));
    for part in [
        "corrupt message",
        "total of 1 messages",
        "kzc: orders/0 was read up to 1",
    ] {
        assert!(stderr.contains(part), "no {part:?} in {stderr}");
    }
    let more = [&JOB[..], &["-q", "-v", "--skip-message-on-error"]].concat();
    let (status, stdout, stderr) = run(&cluster, "consume", &more);
    assert_eq!((status, stdout.lines().count()), (0, 1));
    // Only the loss and its total pass, and no line of `-v`.
    let is_loss = |line: &str| line.contains("on.bad.message=skip");
    assert_eq!(
        Vec::from_iter(stderr.lines().map(is_loss)),
        [true; 2],
        "{stderr}"
    );
}

#[test]
fn a_quiet_poll_fails_with_the_cause_of_its_silence() {
    let cluster = quick_cluster().brokers(2).start().unwrap();
    cluster.create_assigned_topic("up", &[vec![0]]).unwrap();
    cluster.create_assigned_topic("down", &[vec![1]]).unwrap();
    cluster.stop(1).unwrap();
    let stopped = cluster_with_orders(1, 0);
    stopped.stop(0).unwrap();
    std::thread::scope(|scope| {
        for (cluster, topics, warning) in [
            (&cluster, "--quiet --topic down", "no leader of down/0"),
            (
                &stopped,
                "--quiet --topic orders",
                "no usable broker is registered",
            ),
            (
                &cluster,
                "--quiet --topic up --topic down",
                "no leader of down/0",
            ),
            (
                &cluster,
                "--quiet --topic missing",
                "no topic matches missing",
            ),
        ] {
            println!("topics {topics:?}, warning {warning:?}");
            let kzc = Operator::of(cluster);
            scope.spawn(move || {
                let (_, stderr) = kzc.run(&format!("consume {topics} --timeout-ms 4000"), "", 1);
                assert!(stderr.contains(warning), "{stderr}");
            });
        }
    });
}

#[test]
fn damage_before_a_window_is_a_possible_loss() {
    // The damaged message could lack a timestamp, and so belong to the window.
    let cluster = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = cluster.topic(TOPIC, 1, 1).start().unwrap();
    for time in [1_600_000_000_000, 1_700_000_000_000] {
        let message = NewMessage {
            value: Some(b"a"),
            timestamp: Some(time),
            ..NewMessage::default()
        };
        cluster.produce_messages(TOPIC, 0, [message]).unwrap();
    }
    cluster.corrupt(TOPIC, 0, 0).unwrap();
    for more in ["", "--fail-on-data-loss=false"] {
        let job = format!("--from-time 2022-01-01 --exit-at-end --quiet {more}");
        let (status, stdout, stderr) =
            run(&cluster, "consume", &Vec::from_iter(job.split_whitespace()));
        let count = stderr.matches("cannot check for messages without").count();
        assert_eq!((status, &*stdout, count), (0, "a\n", 1), "{stderr}");
    }
}

#[test]
fn a_quiet_job_warns_once_of_a_deleted_topic_and_succeeds() {
    let cluster = cluster_with_orders(1, 3);
    let mut job = Vec::from_iter(
        "consume --whitelist orders|old --group nightly --from-beginning".split(' '),
    );
    let address = cluster.connect_string();
    job.extend([
        "--zookeeper",
        &address,
        "--exit-at-end",
        "--fail-on-data-loss",
        "--quiet",
    ]);
    let warnings = || {
        let output = kzc_command().args(&job).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{stderr}");
        let warning = |it: &str| it.strip_prefix("warning: ").unwrap().to_owned();
        Vec::from_iter(stderr.lines().map(warning))
    };
    let create = || {
        cluster.create_topic("old", 1, 1).unwrap();
        cluster.produce("old", 0, ["a"]).unwrap();
    };
    create();
    assert_eq!(warnings(), [""; 0]);
    cluster.delete_topic("old").unwrap();
    create();
    assert_eq!(
        warnings(),
        ["topic was deleted and created again: reading old/0 from the first message"]
    );
    cluster.delete_topic("old").unwrap();
    assert_eq!(
        warnings(),
        ["topic old was deleted, with any messages since the last run"]
    );
    assert_eq!(warnings(), [""; 0]);
}

#[test]
fn a_quiet_job_reports_a_loss_before_its_commit() {
    // The limit ends the run without its error, as a kill does.
    let cluster = cluster_with_orders(1, 9);
    let job = [
        &JOB[..],
        &["--quiet", "--fail-on-data-loss", "--max-messages", "1"],
    ]
    .concat();
    assert_eq!(run(&cluster, "consume", &job).2, "");
    cluster.set_log_start("orders", 0, 5).unwrap();
    let (_, _, stderr) = run(&cluster, "consume", &job);
    assert!(
        stderr.starts_with("warning: offset 1 of orders/0 is outside the log; continuing at 5"),
        "{stderr}"
    );
}

#[test]
fn a_possible_loss_of_twenty_partitions_is_one_line() {
    let cluster = with_numbers(quick_cluster().brokers(3), 20, 3);
    let job = [&JOB[..], &["--quiet", "--fail-on-data-loss"]].concat();
    assert_eq!(run(&cluster, "consume", &job).2, "");
    for partition in 0..20 {
        cluster.truncate(TOPIC, partition, 1).unwrap();
    }
    let (status, _, stderr) = run(&cluster, "consume", &job);
    assert_eq!((status, stderr.lines().count()), (0, 1), "{stderr}");
    assert!(stderr.contains("is outside the log"), "{stderr}");
}

#[test]
fn the_summary_has_counts_ranges_reasons_and_warnings() {
    let cluster = cluster_with_orders(2, 10);
    cluster.corrupt("orders", 0, 6).unwrap();
    let (_folder, file) = ranges_file("");
    let job = [&JOB[..], &["--summary-json", &file]].concat();
    assert_eq!(run(&cluster, "consume", &job).0, 1);
    let text = "the message at offset 6 is damaged or too large";
    let expected = json!({
        "status": 1,
        "ended_by": "end",
        "error": format!("orders/0 was read up to 6 of 10: {text}"),
        "messages": 16,
        "skipped": 0,
        "remaining": 4,
        "ranges": [
            {"topic": "orders", "partition": 0, "start": 0, "end": 6},
            {"topic": "orders", "partition": 1, "start": 0, "end": 10},
        ],
        "incomplete": [
            {"topic": "orders", "partition": 0, "position": 6, "end": 10, "reason": "BadMessage", "text": text},
        ],
        "warnings": summary(&file)["warnings"],
        "warnings_omitted": 0,
    });
    assert_eq!(summary(&file), expected);

    let skipping = words(
        &cluster,
        "consume",
        &[&job[..], &["--skip-message-on-error"]].concat(),
    );
    let skipping = Vec::from_iter(skipping.iter().map(String::as_str));
    // `Running` removes RUST_LOG only from the environment of the shell.
    let shell = ["sh", "-c", r#"RUST_LOG=off exec "$0" "$@" >/dev/null"#];
    assert_eq!(Running::start_within(&shell, &skipping).end(), 0);
    let names = "status ended_by error messages skipped remaining";
    assert_eq!(fields(&file, names), json!([0, "end", null, 3, 1, 0]));
    assert!(
        fields(&file, "warnings")
            .to_string()
            .contains("corrupt message")
    );
}

#[test]
fn an_incomplete_partition_is_one_line_and_no_warning() {
    let cluster = cluster_with_orders(1, 10);
    cluster.corrupt("orders", 0, 6).unwrap();
    let (_folder, file) = ranges_file("");
    let job = [&JOB[..], &["--summary-json", &file]].concat();
    let (status, _, stderr) = run(&cluster, "consume", &job);
    let text = "orders/0 was read up to 6 of 10";
    assert_eq!((status, stderr.matches(text).count()), (1, 1), "{stderr}");
    let warnings = summary(&file)["warnings"].to_string();
    assert!(!warnings.contains(text), "{warnings}");
}

#[test]
fn the_summary_names_what_has_ended_the_run() {
    let cluster = cluster_with_orders(1, 3);
    let (_folder, file) = ranges_file("");
    for (more, expected) in [
        (
            "--from-beginning --exit-at-end --max-messages 2",
            json!([0, "limit", 2]),
        ),
        ("--timeout-ms 1", json!([0, "timeout", 0])),
        ("--topic missing --exit-at-end", json!([1, "error", 0])),
        ("--property consumed.on=never", json!([2, "error", 0])),
    ] {
        let words = Vec::from_iter(more.split(' ').chain(["--summary-json", &file]));
        run(&cluster, "consume", &words);
        assert_eq!(
            fields(&file, "status ended_by messages"),
            expected,
            "{more}"
        );
    }
}

#[test]
fn a_job_that_is_cut_short_leaves_no_proof_in_the_summary() {
    let cluster = cluster(1);
    let values = vec!["x".repeat(1_000); 2_000];
    cluster.produce("orders", 0, values).unwrap();
    for (signal, expected) in [
        (None, json!([0, "closed_output"])),
        (Some(Signal::TERM), json!([1, "signal"])),
        (Some(Signal::KILL), json!([null, null])),
    ] {
        let (_folder, file) = ranges_file(r#"{"status":0,"ended_by":"end"}"#);
        let job = ["--from-beginning", "--exit-at-end", "--summary-json", &file];
        let mut running = Running::on(&cluster, "consume", &job);
        let mut lines = running.lines();
        lines.next().unwrap().unwrap();
        if let Some(signal) = signal {
            running.0.signal(signal);
            // The handler has run once the writes have ended.
            lines.by_ref().for_each(drop);
        }
        drop(lines);
        running.end();
        assert_eq!(fields(&file, "status ended_by"), expected);
    }
}

#[test]
fn a_result_in_a_redirected_stream_outlasts_later_lines() {
    let cluster = cluster(1);
    cluster.produce(TOPIC, 0, ["message"]).unwrap();
    let results = "topic,partition,start,end\norders,0,0,1\n";
    for (path, redirection, next_line) in [
        ("/dev/stderr", "2>log", "echo last >&2"),
        ("/dev/stderr", "2>>log", "echo last >&2"),
        ("/dev/stdout", ">log", "echo last"),
        ("/dev/stdout", ">log 2>&1", "echo last"),
        ("/dev/stdout", ">>log 2>log", "echo last"),
        ("/dev/fd/3", "2>log 3>&2", "echo last >&2"),
    ] {
        println!("path {path:?}, redirection {redirection:?}, next_line {next_line:?}");
        let (_folder, file) = ranges_file("");
        let script = format!(r#"exec {redirection}; "$0" "$@" && {next_line}"#);
        let script = script.replace("log", &file);
        let job =
            format!("--from-beginning --exit-at-end --ranges-out {path} --summary-json {path}");
        let job = words(&cluster, "consume", &Vec::from_iter(job.split(' ')));
        let job = Vec::from_iter(job.iter().map(String::as_str));
        assert_eq!(Running::start_within(&["sh", "-c", &script], &job).end(), 0);
        let mut expected = String::from(results);
        if path == "/dev/stdout" {
            expected.insert_str(0, "message\n");
        }
        if redirection.contains("2>") {
            expected += "Processed a total of 1 messages\n";
        }
        expected += r#"{"status":0,"#;
        let log = fs::read_to_string(&file).unwrap();
        assert!(log.starts_with(&expected), "{script}: {log}");
        assert!(log.ends_with("}\nlast\n"), "{script}: {log}");
    }
}

#[test]
fn an_unusable_summary_file_fails_before_anything_is_read() {
    let cluster = cluster_with_orders(1, 3);
    let (folder, file) = ranges_file("earlier");
    let missing = format!("{}/no/summary.json", folder.path().display());
    for (path, reason) in [(&missing, "No such file"), (&file, "of --ranges-out")] {
        let more = ["--summary-json", path, "--ranges-out", &file];
        let (status, _, stderr) = run(&cluster, "consume", &[&JOB[..], &more].concat());
        assert!(status == 2 && stderr.contains(reason), "{stderr}");
    }
    assert_eq!(fs::read_to_string(&file).unwrap(), "earlier");
    assert_eq!(stored(&cluster, 0), None);
}

#[test]
fn a_job_without_commits_reports_that_it_has_read_a_share() {
    let cluster = cluster_with_orders(2, 3);
    let (_folder, file) = ranges_file("");
    let job = [&JOB[..], &["--no-commit", "--summary-json", &file]].concat();
    run(&cluster, "consume", &job);
    assert_eq!(fields(&file, "ended_by warnings"), json!(["end", []]));
    let _other = member(&cluster, "auto.commit.enable=false");
    let (_, _, text) = run(&cluster, "consume", &job);
    assert_eq!(
        fields(&file, "status ended_by messages"),
        json!([1, "share", 3])
    );
    assert_eq!(text.matches("only its share").count(), 1, "{text}");
}

fn summary(file: &str) -> Value {
    serde_json::from_str(&fs::read_to_string(file).unwrap()).unwrap()
}

/// Returns the values of some fields of the summary.
fn fields(file: &str, names: &str) -> Value {
    let summary = summary(file);
    names.split(' ').map(|name| summary[name].clone()).collect()
}

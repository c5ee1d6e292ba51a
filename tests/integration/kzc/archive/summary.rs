//! `--summary-json` and `--quiet` let a scheduler monitor an archive.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::V4_4;
use kafka_zk_consumer::protocol::NewMessage;
use serde_json::{Value, json};

use super::fixture::Archive;
use crate::kit::*;
use crate::support::epoch_millis;

#[test]
fn an_open_transaction_differs_from_an_idle_partition() {
    let archive = Archive::new(V4_4, 2, 0);
    archive.add_days(0, 2, 2);
    let id = archive.cluster.begin_transaction().unwrap();
    archive
        .cluster
        .produce_in_transaction(id, TOPIC, 0, [recent_message()])
        .unwrap();
    for messages in [2, 0] {
        let (summary, output) = run(&archive, &["--property", "isolation.level=read_committed"]);
        assert_eq!(summary["messages"], messages);
        assert_eq!(output, "");
        let keys = ["position", "stable_end", "log_end", "last_timestamp"];
        let found = [0, 1].map(|it| keys.map(|key| &summary["partitions"][it][key]));
        assert_eq!(
            json!(found),
            json!([[2, 2, 3, 86_400_000], [0, 0, 0, null]])
        );
        assert!(summary["warnings"].to_string().contains("transaction"));
    }
}

/// The first run has no receipt, the second passes only aborted messages, and the third stays at its position.
#[test]
fn only_the_summary_names_a_recent_transaction() {
    let archive = Archive::new(V4_4, 1, 0);
    let cluster = &archive.cluster;
    let begin = || {
        let id = cluster.begin_transaction().unwrap();
        let messages = [recent_message()];
        cluster
            .produce_in_transaction(id, TOPIC, 0, messages)
            .unwrap();
        id
    };
    let assert_held = |offsets: &str| {
        let (summary, output) = run(&archive, &[]);
        assert_eq!([&summary["status"], &summary["messages"]], [0, 0]);
        let warnings = summary["warnings"].to_string();
        assert_eq!(
            (warnings.matches(offsets).count(), &*output),
            (1, ""),
            "{warnings}"
        );
    };
    let first = begin();
    assert_held("up to offset 0 instead of 1");
    cluster.abort_transaction(first).unwrap();
    let second = begin();
    archive.add(0, 3..5);
    (0..2).for_each(|_| assert_held("up to offset 2 instead of 5"));
    cluster.commit_transaction(second).unwrap();
    let (summary, output) = run(&archive, &[]);
    assert_eq!((&summary["messages"], &*output), (&json!(3), ""));
}

#[test]
fn counts_the_values_in_base64() {
    for (form, count) in [("text", 1), ("json", 2), ("base64", 3)] {
        let archive = Archive::new(V4_4, 1, 0);
        archive.add_days(0, 1, 1);
        archive
            .cluster
            .produce(TOPIC, 0, [&b"{}"[..], b"{\n}", b"\xff"])
            .unwrap();
        let (summary, output) = run(&archive, &["--values", form]);
        assert_eq!((&summary["base64_values"], &*output), (&json!(count), ""));
        archive.cluster.produce(TOPIC, 0, ["{}\n"; 4]).unwrap();
        let (status, _, stderr) = archive.run(&["--values", form]);
        let warns = stderr.contains("stored 4 values in value_base64");
        assert_eq!((status, warns), (0, form == "json"), "{stderr}");
    }
}

#[test]
fn an_early_failure_replaces_the_summary() {
    let archive = Archive::new(V4_4, 1, 1);
    assert_eq!(run(&archive, &[]).0["ended_by"], "end");
    let (summary, output) = run(&archive, &["--property", "stop.wait.ms=x"]);
    assert_eq!(summary["ended_by"], "error");
    assert!(output.contains(summary["error"].as_str().unwrap()));
}

#[test]
fn each_deletion_of_a_topic_is_in_one_summary() {
    let (archive, filter) = (Archive::new(V4_4, 1, 0), ["--whitelist", "o.*"]);
    assert_eq!(run(&archive, &filter).0["new_topics"], json!([TOPIC]));
    let deleted = || run(&archive, &filter).0["deleted_topics"].take();
    for _ in 0..2 {
        archive.cluster.create_topic("others", 1, 1).unwrap();
        assert_eq!(deleted(), json!([]));
        archive.cluster.delete_topic("others").unwrap();
        assert_eq!([deleted(), deleted()], [json!(["others"]), json!([])]);
    }
}

/// Returns a message whose transaction does not seem to hang.
fn recent_message() -> NewMessage<'static> {
    NewMessage {
        timestamp: Some(epoch_millis()),
        ..NewMessage::default()
    }
}

/// Returns the summary, which must have the status of the run, and all output.
fn run(archive: &Archive, more: &[&str]) -> (Value, String) {
    let path = archive.root.with_file_name("summary.json");
    let options = ["--quiet", "--summary-json", path.to_str().unwrap()];
    let (status, stdout, stderr) = archive.run(&[&options, more].concat());
    let summary: Value = fs::read_to_string(path).unwrap().parse().unwrap();
    assert_eq!(summary["status"], status);
    (summary, stdout + &stderr)
}

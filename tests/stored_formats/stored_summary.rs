//! Repeats the runs that wrote the stored files of `--summary-json`. `tests/fixtures/README.md` describes them.

use std::fs;
use std::path::Path;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use serde_json::Value;

use crate::stored_data::{FIXTURES, WITH_IDS, command, copy, open, read};
use crate::wait::LIMIT;

#[test]
fn summary_of_a_complete_job_keeps_its_fields() {
    assert_repeated(include_str!("../fixtures/v0_3_0/summary.json"), "");
}

#[test]
fn summary_of_a_failed_job_keeps_its_fields() {
    let stored = include_str!("../fixtures/v0_3_0/summary-failed.json");
    assert_repeated(stored, "--property fetch.message.max.bytes=1000");
}

/// The first run needs the file `start`, reports the loss of `*.unreported`, and omits the topic with `deleted`.
#[test]
fn archive_of_3955cc92_continues_with_the_same_summaries() {
    let ((_data, cluster), folder) = (open(WITH_IDS), tempfile::tempdir().unwrap());
    let archive = folder.path().join("archive");
    copy(&Path::new(FIXTURES).join("v0_4_0/archive"), &archive);
    let run = |name: &str| {
        let words = "archive archive --whitelist .* --compression none";
        assert_summary(&read(name), &cluster, words, folder.path());
    };
    run("v0_4_0/summary-failed.json");
    fs::remove_file(archive.join("_kzc/refunds/deleted")).unwrap();
    run("v0_4_0/summary.json");
    let mut verify = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kzc"));
    verify.args(["archive", "--verify"]).arg(archive);
    verify.timeout(LIMIT).assert().success();
}

/// Runs the job with `options`.
fn assert_repeated(stored: &str, options: &str) {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V0_8_2);
    let cluster = builder.topic("orders", 1, 1).start().unwrap();
    let values = ["a", "b", &"0".repeat(2000), "c"];
    cluster.produce("orders", 0, values).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let words = format!("consume --topic orders --from-beginning --exit-at-end {options}");
    assert_summary(stored, &cluster, words.trim_end(), folder.path());
}

/// Runs `kzc` in `folder`, and compares its summary with the `stored` one.
fn assert_summary(stored: &str, cluster: &EmbeddedCluster, words: &str, folder: &Path) {
    let mut command = command(cluster, &format!("{words} --summary-json summary"));
    let status = command.current_dir(folder).output().unwrap().status;
    let text = fs::read_to_string(folder.join("summary")).unwrap();
    let [stored, present]: [Value; 2] = [stored, &text].map(|it| it.parse().unwrap());
    assert_eq!(stored["status"], status.code().unwrap());
    assert!(is_kept("", &stored, &present), "{stored}\n{present}");
}

/// Returns whether `present` has all values of `stored`. Fields may be added, and texts for people may change.
fn is_kept(field: &str, stored: &Value, present: &Value) -> bool {
    match (field, stored, present) {
        ("error" | "text", Value::String(_), Value::String(_)) => true,
        ("warnings", Value::Array(old), Value::Array(new)) => {
            new.len() >= old.len() && new.iter().all(Value::is_string)
        }
        (_, Value::Array(old), Value::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(a, b)| is_kept(field, a, b))
        }
        (_, Value::Object(old), Value::Object(new)) => old
            .iter()
            .all(|(key, old)| new.get(key).is_some_and(|new| is_kept(key, old, new))),
        _ => stored == present,
    }
}

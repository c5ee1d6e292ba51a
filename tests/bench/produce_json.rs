//! CPU time of `kzc produce --json`, compared with that of the same messages as lines with keys.
//!
//! The values are JSON of about 100 bytes, so each line has escapes. The broker is embedded, and its time is not counted.

use std::fs;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use tempfile::TempDir;

use crate::archive::shell;
use crate::arguments::Arguments;
use crate::report::Report;

pub(crate) const NAME: &str = "produce: JSON";

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let (cluster, folder) = (
        builder.topic("t", 8, 1).start().unwrap(),
        TempDir::new().unwrap(),
    );
    let topic = format!("--bootstrap-server {} --topic t", cluster.bootstrap()[0]);
    let lines = (0..arguments.scaled(300_000)).map(|id| {
        let (user, amount) = (i64::from(id) * 7919 % 100_000, id % 1000);
        let rest = r#""tags":["a","b"],"note":"pear order shipped north small ""#;
        format!("u{user}\t{{\"id\":{id},\"user\":\"u{user}\",\"amount\":{amount}.50,{rest}}}\n")
    });
    fs::write(folder.path().join("lines"), String::from_iter(lines)).unwrap();
    let keyed = format!("produce {topic} --key-separator $'\\t' --partitioner murmur2 < lines");
    cpu_seconds(&folder, &keyed);
    let dump = "--from-beginning --exit-at-end --json --values text";
    shell(&folder, &format!("\"$KZC\" consume {topic} {dump} > copy"));
    for _ in 0..arguments.rounds {
        let json = cpu_seconds(
            &folder,
            &format!("produce {topic} --json --keep-partitions < copy"),
        );
        report.add(NAME, "CPU s", json);
        report.add(
            NAME,
            "CPU, JSON / lines with keys",
            json / cpu_seconds(&folder, &keyed),
        );
    }
}

/// Runs `kzc` with `words` in a shell, and returns its CPU seconds.
pub(crate) fn cpu_seconds(folder: &TempDir, words: &str) -> f64 {
    // The shell measures milliseconds, and the program `time` only hundredths of a second.
    let script = format!("TIMEFORMAT='%3U %3S'; {{ time \"$KZC\" {words} >&3 2>&3; }} 3>&2 2>&1");
    let (_, times) = shell(folder, &script);
    times
        .split_whitespace()
        .map(|it| it.parse::<f64>().unwrap())
        .sum()
}

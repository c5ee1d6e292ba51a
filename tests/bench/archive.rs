//! Speed of `kzc archive` compared with kcat and zstd, its memory, and the time of a run with nothing to do.
//!
//! The JSON messages have about 300 bytes, a key and a header; the broker is Kafka 4.4.0, and the codec lz4. kcat 1.7.1
//! writes one file, and syncs it once. Its queue holds the whole topic, because its librdkafka 2.0.2 pauses for up to a
//! second whenever the queue is full.
//!
//! The files go to `TMPDIR`, which must be on a disk for the syncs to count. A run lists all receipts, but reads only a
//! bounded number.

use std::fs;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;
use tempfile::TempDir;

use crate::KZC;
use crate::arguments::Arguments;
use crate::report::Report;
use crate::support::KRaftNode;
use crate::topic::{JSON, LARGE, Topic, create};

const NARROW: Topic = Topic {
    label: "archive, 8 partitions",
    messages: 1_000_000,
    ..JSON
};

const WIDE: Topic = Topic {
    label: "archive, 1,000 partitions",
    partitions: 1000,
    messages: 2_500_000,
    ..LARGE
};

const SHORT: Topic = Topic {
    label: "archive, receipts",
    partitions: 1,
    messages: 5000,
    ..LARGE
};

/// Keeps the queue of librdkafka 2.0.2 from filling up, because it would then pause for up to a second.
pub(crate) const KCAT_QUEUE: &str =
    "-X queued.min.messages=10000000 -X queued.max.messages.kbytes=2000000";

pub(crate) fn run(node: &KRaftNode, arguments: &Arguments, report: &mut Report) {
    let broker = &node.address();
    compare_with_kcat(broker, arguments, report);
    many_partitions(broker, arguments, report);
    many_receipts(broker, arguments, report);
}

fn compare_with_kcat(broker: &str, arguments: &Arguments, report: &mut Report) {
    let (name, messages) = (NARROW.label, NARROW.fill(broker, arguments));
    let ours = || archive(&TempDir::new().unwrap(), broker, &NARROW, "", messages).0;
    // The broker compiles its code.
    ours();
    for _ in 0..arguments.rounds {
        let (seconds, folder) = (ours(), TempDir::new().unwrap());
        let kcat = format!("kcat -C -J -e -q -b {broker} -t {}", NARROW.name());
        let script = format!("{kcat} {KCAT_QUEUE} | zstd > lines.zst && sync lines.zst");
        let (theirs, _) = shell(&folder, &script);
        let (_, lines) = shell(&folder, "zstd -dc lines.zst | wc -l");
        assert_eq!(lines.trim(), messages.to_string(), "lines of kcat");
        let speed = f64::from(messages) / seconds;
        report.add(name, "million messages/s", speed / 1e6);
        report.add(name, "speed, kzc / kcat and zstd", theirs / seconds);
    }
}

/// The backlog is archived once, because more rounds would take too long.
fn many_partitions(broker: &str, arguments: &Arguments, report: &mut Report) {
    let topic = Topic {
        partitions: arguments.scaled(WIDE.partitions),
        ..WIDE
    };
    let (messages, folder) = (arguments.scaled(topic.messages), TempDir::new().unwrap());
    create(broker, &topic.name(), topic.partitions);
    // Java's producer needs minutes for 1,000 partitions.
    let lines = format!("head -n {messages} < <(yes $(printf %0{}d 0))", topic.value);
    let produce = format!("produce --broker {broker} --topic {}", topic.name());
    shell(
        &folder,
        &format!("{lines} | \"$KZC\" {produce} --compression lz4"),
    );
    let (seconds, mebibytes) = archive(&folder, broker, &topic, "", messages);
    report.add(topic.label, "million messages", f64::from(messages) / 1e6);
    report.add(topic.label, "s", seconds);
    report.add(topic.label, "MiB", mebibytes);
    for _ in 0..arguments.rounds {
        let (seconds, _) = archive(&folder, broker, &topic, "", 0);
        report.add(topic.label, "s with nothing to do", seconds);
    }
}

fn many_receipts(broker: &str, arguments: &Arguments, report: &mut Report) {
    let (name, messages) = (SHORT.label, SHORT.fill(broker, arguments));
    // A line has about 1,200 bytes, so a file gets ten messages or one.
    let folders = [("few", 11_500), ("many", 1000)].map(|(label, bytes)| {
        let (folder, options) = (TempDir::new().unwrap(), format!("--max-file-bytes {bytes}"));
        archive(&folder, broker, &SHORT, &options, messages);
        let (_, count) = shell(&folder, "find archive -name '*.receipt' | wc -l");
        report.add(name, label, count.trim().parse().unwrap());
        folder
    });
    // These runs are short, so more of them are needed against the noise.
    for _ in 0..7 * arguments.rounds {
        let [few, many] = [0, 1].map(|it| archive(&folders[it], broker, &SHORT, "", 0).0);
        report.add(name, "s with nothing to do, many", many);
        report.add(name, "time with nothing to do, many / few", many / few);
    }
}

/// Returns the seconds and the peak MiB of a run, which must archive this number of messages.
pub(crate) fn archive(
    folder: &TempDir,
    broker: &str,
    topic: &Topic,
    more: &str,
    messages: i32,
) -> (f64, f64) {
    let options = format!("--bootstrap-server {broker} --topic {}", topic.name());
    let script =
        format!("command time -f %M -o peak \"$KZC\" archive archive --json {options} {more}");
    let (seconds, summary) = shell(folder, &script);
    assert_eq!(summary.parse::<Value>().unwrap()["messages"], messages);
    let peak = fs::read_to_string(folder.path().join("peak")).unwrap();
    (seconds, peak.trim().parse::<f64>().unwrap() / 1024.0)
}

/// Runs a script successfully in a folder. Returns its seconds and its output.
pub(crate) fn shell(folder: &TempDir, script: &str) -> (f64, String) {
    let mut command = Command::new("bash");
    command.args(["-o", "pipefail", "-c", script]);
    let start = Instant::now();
    let output = command.env("KZC", KZC).current_dir(folder).output();
    let (seconds, output) = (start.elapsed(), output.expect("run bash"));
    assert!(output.status.success(), "{script}: {output:?}");
    (
        seconds.as_secs_f64(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

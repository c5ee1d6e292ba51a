//! The programs that read a workload, each in a new process.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use crate::FETCH_SIZE;
use crate::process_usage::{children_cpu_seconds, cpu_seconds, peak_resident_bytes};
use crate::support::{ConsumerPerformance, ConsumerPerformanceOptions, KafkaVersion};
use crate::workload::Workload;

/// Result of one reader in one round.
pub(crate) struct Reading {
    /// Messages per second.
    pub(crate) speed: f64,
    /// CPU seconds per message, after startup.
    pub(crate) cpu: f64,
    /// Largest resident set in bytes. `None` if not measured.
    pub(crate) memory: Option<f64>,
}

/// Runs `kzc perf`, which measures from joining the group to the last message.
pub(crate) fn kzc(
    kzc: &Path,
    zookeeper: &str,
    workload: &Workload,
    properties: &[&str],
) -> Reading {
    let output = Command::new(kzc)
        .args(["perf", "--json", "--zookeeper", zookeeper])
        .args(["--topic", &workload.topic])
        .args(["--messages", &workload.messages.to_string()])
        .args(
            properties
                .iter()
                .flat_map(|property| ["--property", property]),
        )
        // Same timeout as Kafka's tool, because a busy machine may pause for a second.
        .args(["--property", "consumer.timeout.ms=5000"])
        .output()
        .expect("run kzc");
    assert!(output.status.success(), "kzc perf failed: {output:?}");
    let outcome: Value = serde_json::from_slice(&output.stdout).expect("JSON from kzc perf");
    assert_eq!(outcome["messages"], workload.messages, "{outcome}");
    let number = |name: &str| outcome[name].as_f64().expect("a number");
    Reading {
        speed: number("messages_per_second"),
        cpu: number("cpu_seconds_consuming") / number("messages"),
        memory: outcome["peak_resident_bytes"].as_f64(),
    }
}

/// Runs Kafka's benchmark tool and measures the second half, after startup and compilation.
pub(crate) fn original(zookeeper: &str, workload: &Workload) -> Reading {
    let messages = workload.messages as u64;
    let options = ConsumerPerformanceOptions {
        threads: 1,
        fetch_threads: 1,
        messages,
        reporting_interval: messages / 10,
        fetch_size: FETCH_SIZE,
        // The default of kafka-consumer-perf-test.sh.
        heap: "512m".to_owned(),
    };
    let (mut usages, mut memory) = (Vec::new(), None);
    let (version, topic) = (KafkaVersion::V0_8_2_2, &workload.topic);
    let mut warmed =
        ConsumerPerformance::run_observed(version, zookeeper, topic, &options, |id, row| {
            usages.extend(cpu_seconds(id).map(|cpu| (row.messages, cpu)));
            memory = peak_resident_bytes(id).or(memory);
        });
    warmed.rows.retain(|row| row.messages >= messages / 2);
    usages.retain(|(read, _)| *read >= messages / 2);
    let (first, last) = (usages[0], usages[usages.len() - 1]);
    Reading {
        speed: warmed.messages_per_second(),
        cpu: (last.1 - first.1) / (last.0 - first.0) as f64,
        memory,
    }
}

/// Runs kcat without output and measures its whole run.
pub(crate) fn kcat(broker: &str, workload: &Workload, more: &[&str]) -> Reading {
    let properties = [
        "check.crcs=true",
        "fetch.wait.max.ms=10",
        // librdkafka pauses for up to a second whenever its queue is full.
        "queued.min.messages=10000000",
        "queued.max.messages.kbytes=2000000",
    ];
    let (start, cpu) = (Instant::now(), children_cpu_seconds());
    let status = Command::new("kcat")
        .args(["-C", "-q", "-b", broker, "-t", &workload.topic])
        .args(["-o", "0", "-f", "", "-c", &workload.messages.to_string()])
        .args(
            properties
                .iter()
                .chain(more)
                .flat_map(|property| ["-X", property]),
        )
        .stdout(Stdio::null())
        .status();
    assert!(status.expect("run kcat").success(), "kcat failed");
    Reading {
        speed: f64::from(workload.messages) / start.elapsed().as_secs_f64(),
        cpu: (children_cpu_seconds() - cpu) / f64::from(workload.messages),
        memory: None,
    }
}

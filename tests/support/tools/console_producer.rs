//! Kafka's console producer, for compressed messages and later formats.

use std::fs;
use std::time::Duration;

use crate::support::{JavaCommand, KafkaVersion};

const LIMIT: Duration = Duration::from_mins(3);

/// Runs `kafka.tools.ConsoleProducer`.
pub struct ConsoleProducer;

impl ConsoleProducer {
    /// Appends one message per line, without keys, to varying partitions.
    ///
    /// `compression` is `none`, `gzip`, `snappy` or `lz4`.
    /// The producer's version decides the message format.
    pub fn produce(
        version: KafkaVersion,
        broker_list: &str,
        topic: &str,
        compression: &str,
        lines: &[&str],
    ) {
        let folder = tempfile::Builder::new()
            .prefix("kzc-console-producer-")
            .tempdir()
            .expect("temporary folder");
        let input = folder.path().join("lines");
        fs::write(
            &input,
            lines
                .iter()
                .map(|line| format!("{line}\n"))
                .collect::<String>(),
        )
        .expect("write lines");
        JavaCommand::new(
            "console-producer",
            &version.class_path(),
            "kafka.tools.ConsoleProducer",
        )
        .arguments([
            "--broker-list",
            broker_list,
            "--topic",
            topic,
            "--compression-codec",
            compression,
        ])
        .arguments((version == KafkaVersion::V0_8_2_2).then_some("--new-producer"))
        // The defaults, no acknowledgement and a timeout of 1.5 s, lose messages on a busy machine.
        .arguments([
            "--request-required-acks",
            "-1",
            "--request-timeout-ms",
            "30000",
        ])
        .input(&input)
        .run(folder.path(), LIMIT);
        // The tool reports a lost message only in its log.
        let log =
            fs::read_to_string(folder.path().join("console-producer.log")).expect("read its log");
        assert!(
            !log.contains(" ERROR "),
            "the console producer lost messages:\n{log}"
        );
    }
}

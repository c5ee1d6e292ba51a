//! Kafka's MirrorMaker as a member of a group.

use std::fs;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::{JavaCommand, JavaProcess, KafkaVersion};

const STOP_LIMIT: Duration = Duration::from_mins(1);

/// A `kafka.tools.MirrorMaker` process that copies topics under the same names.
///
/// Up to 0.8.2, all streams belong to one member. From 0.9 on, each stream is a member.
pub struct MirrorMaker {
    process: JavaProcess,
    _folder: TempDir,
}

impl MirrorMaker {
    /// Copies all topics that match `whitelist` to the brokers `target`, such as `host:port,host:port`.
    ///
    /// `properties` are lines of the consumer's property file, such as `("group.id", "g")`.
    pub fn start(
        version: KafkaVersion,
        whitelist: &str,
        streams: usize,
        properties: &[(&str, &str)],
        target: &str,
    ) -> Self {
        let folder = tempfile::Builder::new()
            .prefix("kzc-mirror-maker-")
            .tempdir()
            .expect("temporary folder");
        let lines = properties
            .iter()
            .map(|(key, value)| format!("{key}={value}\n"));
        let producer = format!(
            "bootstrap.servers={target}\nmetadata.broker.list={target}\nproducer.type=sync\n\
             request.required.acks=1\nacks=1\n"
        );
        for (name, text) in [
            ("consumer", lines.collect::<String>()),
            ("producer", producer),
        ] {
            let file = folder.path().join(format!("{name}.properties"));
            fs::write(file, text).expect("write a property file");
        }
        let process = JavaCommand::new(
            "mirror-maker",
            &version.class_path(),
            "kafka.tools.MirrorMaker",
        )
        .arguments(["--consumer.config", "consumer.properties"])
        .arguments(["--producer.config", "producer.properties"])
        .arguments(["--num.streams", &streams.to_string()])
        .arguments(["--whitelist", whitelist])
        .start(folder.path());
        Self {
            process,
            _folder: folder,
        }
    }

    /// Sends SIGTERM and waits for the exit. The tool copies what it has read, commits, and leaves the group.
    pub fn stop(&mut self) {
        self.process.terminate();
        self.process.wait_for_exit(STOP_LIMIT);
    }

    pub fn process(&mut self) -> &mut JavaProcess {
        &mut self.process
    }
}

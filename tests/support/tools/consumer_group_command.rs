//! The tool `kafka-consumer-groups` of Kafka 4.4.

use std::fs;
use std::time::Duration;

use crate::support::{Components, JavaCommand};

const LIMIT: Duration = Duration::from_mins(3);

/// Runs `ConsumerGroupCommand`.
pub struct ConsumerGroupCommand;

impl ConsumerGroupCommand {
    /// Runs the tool in a folder whose file `offsets.csv` contains `csv`. Returns standard output.
    pub fn run(servers: &str, words: &str, csv: &str) -> String {
        let folder = tempfile::tempdir().expect("temporary folder");
        fs::write(folder.path().join("offsets.csv"), csv).expect("write offsets.csv");
        let tools = Components::kafka("tools-4.4.0");
        let class_path = format!("{tools}:{}", Components::logger());
        let class = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
        JavaCommand::new("consumer-groups", &class_path, class)
            .arguments(["--bootstrap-server", servers])
            .arguments(words.split(' '))
            .run(folder.path(), LIMIT)
    }
}

//! Kafka's tool that prints the offsets and owners of a group.

use std::time::Duration;

use crate::support::{JavaCommand, KafkaVersion};

const LIMIT: Duration = Duration::from_mins(3);

/// One line of output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetLine {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    /// Next offset to consume. `None` without a commit.
    pub offset: Option<i64>,
    pub log_size: Option<i64>,
    /// Consumer id and thread number of the owner. `None` without an owner.
    pub owner: Option<String>,
}

/// Runs `kafka.tools.ConsumerOffsetChecker`.
pub struct ConsumerOffsetChecker;

impl ConsumerOffsetChecker {
    /// Returns a line for each partition of a topic, in order.
    pub fn check(
        version: KafkaVersion,
        zookeeper: &str,
        group: &str,
        topic: &str,
    ) -> Vec<OffsetLine> {
        let folder = tempfile::Builder::new()
            .prefix("kzc-offset-checker-")
            .tempdir()
            .expect("temporary folder");
        let class = "kafka.tools.ConsumerOffsetChecker";
        let output = JavaCommand::new("consumer-offset-checker", &version.class_path(), class)
            .arguments(["--zookeeper", zookeeper, "--group", group, "--topic", topic])
            .run(folder.path(), LIMIT);
        let mut lines = output.lines().filter_map(parse).collect::<Vec<_>>();
        assert!(
            !lines.is_empty(),
            "ConsumerOffsetChecker printed no partition: {output}"
        );
        lines.sort_by_key(|line| line.partition);
        lines
    }
}

/// Parses `Group Topic Pid Offset logSize Lag Owner`. `None` for the header and other lines.
fn parse(line: &str) -> Option<OffsetLine> {
    let columns = line.split_whitespace().collect::<Vec<_>>();
    let [group, topic, partition, offset, log_size, _lag, owner] = columns.as_slice() else {
        return None;
    };
    Some(OffsetLine {
        group: (*group).to_owned(),
        topic: (*topic).to_owned(),
        partition: partition.parse().ok()?,
        offset: offset.parse().ok().filter(|offset| *offset >= 0),
        log_size: log_size.parse().ok(),
        owner: (*owner != "none").then(|| (*owner).to_owned()),
    })
}

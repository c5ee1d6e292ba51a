//! Lists the partitions that a job has not finished.

use kafka_zk_consumer::{StreamError, TopicPartition};

/// Maximum number of partitions that are listed for one kind of reason.
const LISTED: usize = 5;

/// Returns lines for errors of the kind `Incomplete`, sorted by partition and grouped by reason.
pub(super) fn incomplete_lines(errors: &[StreamError]) -> Vec<String> {
    let mut rest: Vec<&StreamError> = errors.iter().collect();
    rest.sort_by_key(|error| partition(error));
    let mut lines = Vec::new();
    while let Some(first) = rest.first().map(|it| it.incomplete_reason()) {
        let alike: Vec<&StreamError>;
        (alike, rest) = rest
            .into_iter()
            .partition(|it| it.incomplete_reason() == first);
        // A summary of one partition would be no shorter than its line.
        let listed = if alike.len() > LISTED + 1 {
            LISTED
        } else {
            alike.len()
        };
        lines.extend(alike.iter().take(listed).map(ToString::to_string));
        if alike.len() > listed {
            let more = alike.len() - listed;
            lines.push(format!(
                "{more} more partitions are incomplete for the same reason; -v lists them"
            ));
        }
    }
    lines
}

pub(super) fn partition(error: &StreamError) -> Option<&TopicPartition> {
    match error {
        StreamError::Incomplete {
            topic_partition, ..
        } => Some(topic_partition),
        _ => None,
    }
}

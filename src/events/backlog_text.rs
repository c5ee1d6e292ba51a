//! Describes the messages that a start at the end of a log skips.

use std::fmt;

use crate::cluster::TopicPartition;
use crate::error::Truncated;

/// Each partition with the number of its skipped offsets, or with `None` if the start of its log is unknown.
pub(crate) struct BacklogText<'a>(pub(crate) Vec<(&'a TopicPartition, Option<u64>)>);

impl fmt::Display for BacklogText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts = self.0.iter().map(|(_, count)| *count);
        match counts.try_fold(0_u64, |total, count| Some(total.saturating_add(count?))) {
            Some(total) => write!(f, "the consumer passes over {total} messages")?,
            None => f.write_str("the consumer passes over any existing messages")?,
        }
        let partitions = Vec::from_iter(self.0.iter().map(|(partition, count)| match count {
            Some(count) => format!("{partition} ({count})"),
            None => partition.to_string(),
        }));
        // A reset suits only a named group: `kzc` deletes a temporary one, and chosen partitions commit to none.
        write!(
            f,
            ", because its group has no offset for {}; to read them, set auto.offset.reset=smallest or pass \
             --from-beginning; a named group that has committed keeps this start, so also choose a new group; \
             to keep the name instead, stop the group, and reset these partitions with kzc groups reset-offsets and --to-earliest",
            Truncated(&partitions)
        )
    }
}

//! Describes a partition that has no usable offset.

use std::fmt;
use std::ops::Range;

use crate::cluster::TopicPartition;

/// Describes a partition that has no `offset`, or one outside its `log`.
pub(crate) fn no_offset_text(
    topic_partition: &TopicPartition,
    offset: Option<i64>,
    log: Option<&Range<i64>>,
) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        match offset {
            Some(offset) => write!(f, "offset {offset} of {topic_partition} is outside the log")?,
            None => write!(f, "no usable offset of {topic_partition} is stored")?,
        }
        if let Some(log) = log {
            write!(f, "; the log goes from {} to {}", log.start, log.end)?;
        }
        f.write_str("; seek, or correct the stored offset")
    })
}

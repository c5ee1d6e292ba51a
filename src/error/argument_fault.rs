//! The topic, partition or range that the library rejects.

use std::ops::Range;

use crate::cluster::TopicPartition;

/// A cause of [`InvalidArgument`](crate::Error::InvalidArgument), from which `kzc` finds the line of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArgumentFault {
    /// The name of this topic is illegal.
    TopicName(String),
    /// The topic lacks this partition.
    MissingPartition(TopicPartition),
    /// The log of the partition lacks offsets of this range.
    OutsideLog(TopicPartition, Range<i64>),
}

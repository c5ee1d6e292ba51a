//! Why the library rejects a topic, a partition or a range.

use std::fmt;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::error::Error;

/// A cause of [`Error::InvalidArgument`], from which `kzc` finds the line of a file.
///
/// The cause is a part of the reason, because a new field of the error would break programs. Only this type writes and
/// recognises that part.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum ArgumentFault<'a> {
    /// The name of this topic is illegal. `None` matches any topic.
    TopicName(Option<&'a str>),
    /// The topic lacks this partition.
    MissingPartition(&'a TopicPartition),
    /// The log of the partition lacks offsets of this range.
    OutsideLog(&'a Range<i64>, &'a TopicPartition),
}

impl ArgumentFault<'_> {
    /// Returns whether `error` has this cause.
    pub fn explains(self, error: &Error) -> bool {
        let Error::InvalidArgument { reason, .. } = error else {
            return false;
        };
        format!(" {reason}").contains(&format!(" {self}"))
    }
}

impl fmt::Display for ArgumentFault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TopicName(None) => f.write_str("invalid topic name"),
            Self::TopicName(Some(topic)) => write!(f, "{} `{topic}`:", Self::TopicName(None)),
            Self::MissingPartition(partition) => write!(f, "{partition} does not exist"),
            Self::OutsideLog(range, partition) => {
                write!(f, "{range:?} is outside the log of {partition},")
            }
        }
    }
}

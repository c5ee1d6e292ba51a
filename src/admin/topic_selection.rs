//! A topic or some of its partitions.

use std::str::FromStr;

use crate::cluster::TopicPartition;
use crate::coordination::check_topic;
use crate::error::Error;

/// A topic or some of its partitions, parsed from `orders` or `orders:0,1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSelection {
    /// The name of the topic.
    pub topic: String,
    /// The numbers of the partitions. Empty selects all.
    pub partitions: Vec<i32>,
}

impl TopicSelection {
    /// Returns whether one of `selections` contains the partition. An empty list contains all.
    pub(super) fn contains(selections: &[Self], partition: &TopicPartition) -> bool {
        let mut of_topic = selections.iter().filter(|it| it.topic == partition.topic());
        let number = partition.partition();
        selections.is_empty()
            || of_topic.any(|it| it.partitions.is_empty() || it.partitions.contains(&number))
    }
}

impl FromStr for TopicSelection {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut parts = text.splitn(2, ':');
        let topic = parts.next().unwrap_or_default().to_owned();
        check_topic(&topic)?;
        let numbers = parts.flat_map(|list| list.split(','));
        let partitions = numbers.map(|number| match number.parse() {
            Ok(partition @ 0..) => Ok(partition),
            _ => Err(Error::invalid_argument(
                "partition",
                format!("`{number}` is not a number from 0"),
            )),
        });
        Ok(Self {
            topic,
            partitions: partitions.collect::<Result<_, _>>()?,
        })
    }
}

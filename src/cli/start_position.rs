//! Start positions of `kzc consume` other than the offsets of the group.

use kafka_zk_consumer::{ConsumerConnector, Error, OffsetTime, TopicPartition};

use crate::cli::consume_arguments::ConsumeArguments;
use crate::cli::value_parsers::OffsetArgument;

/// Moves the partitions of `connector` to `--offset` or `--from-time`, before their streams are read.
pub(crate) fn seek(
    connector: &ConsumerConnector,
    arguments: &ConsumeArguments,
) -> Result<(), Error> {
    let partitions = connector.owned_partitions();
    let offsets = if let Some(time) = arguments.from_time {
        let time = OffsetTime::Timestamp(time);
        connector.offsets_for_times(partitions.into_iter().map(|partition| (partition, time)))?
    } else if let Some(OffsetArgument::Number(offset)) = arguments.offset {
        let of_partition = |partition| {
            check_range(connector, &partition, offset)?;
            Ok((partition, offset))
        };
        partitions
            .into_iter()
            .map(of_partition)
            .collect::<Result<_, Error>>()?
    } else {
        Vec::new()
    };
    offsets
        .iter()
        .try_for_each(|(partition, offset)| connector.seek(partition, *offset))
}

/// Fails for an offset outside the log, which `auto.offset.reset` would replace.
fn check_range(
    connector: &ConsumerConnector,
    partition: &TopicPartition,
    offset: i64,
) -> Result<(), Error> {
    let end_of_log = |time| -> Result<i64, Error> {
        let found = connector.offsets_for_times([(partition.clone(), time)])?;
        Ok(found.first().map_or(offset, |(_, end)| *end))
    };
    let log = end_of_log(OffsetTime::Earliest)?..=end_of_log(OffsetTime::Latest)?;
    if log.contains(&offset) {
        return Ok(());
    }
    let (start, end) = log.into_inner();
    Err(Error::InvalidArgument {
        name: "--offset",
        reason: format!("{offset} is outside the log of {partition}, which is {start} to {end}"),
    })
}

//! Start positions of `kzc consume` other than the offsets of the group.

use std::str::FromStr;

use jiff::Timestamp;
use kafka_zk_consumer::{ConsumerConnector, Error, OffsetTime, TopicPartition};

use crate::cli::arguments::ConsumeArguments;

/// The value of `--offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetArgument {
    Earliest,
    Latest,
    Number(i64),
}

impl FromStr for OffsetArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            number => match number.parse() {
                Ok(offset @ 0..) => Ok(Self::Number(offset)),
                _ => Err(String::from("not earliest, latest or a number from 0")),
            },
        }
    }
}

/// Parses `--from-time` into milliseconds since 1970.
pub(crate) fn time(text: &str) -> Result<i64, String> {
    let millis = text.parse().ok();
    let millis = millis.or_else(|| text.parse().ok().map(Timestamp::as_millisecond));
    millis.filter(|millis| *millis >= 0).ok_or_else(|| {
        String::from("not a time such as 2026-12-17T08:30:00Z, nor milliseconds since 1970")
    })
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_offsets_by_name_and_by_number() {
        assert_eq!("earliest".parse(), Ok(OffsetArgument::Earliest));
        assert_eq!("latest".parse(), Ok(OffsetArgument::Latest));
        assert_eq!("0".parse(), Ok(OffsetArgument::Number(0)));
        for text in ["", "-1", "end", "9223372036854775808"] {
            let error = text.parse::<OffsetArgument>().unwrap_err();
            assert!(error.contains("earliest, latest"), "{text}: {error}");
        }
    }

    #[test]
    fn parses_times_of_rfc_3339_and_milliseconds() {
        for (text, millis) in [
            ("1766000000123", 1_766_000_000_123),
            ("2025-12-17T19:33:20.123Z", 1_766_000_000_123),
            ("2025-12-17T20:33:20+01:00", 1_766_000_000_000),
            ("0", 0),
        ] {
            assert_eq!(time(text), Ok(millis), "{text}");
        }
        for text in [
            "",
            "-1",
            "yesterday",
            "2025-12-17",
            "2025-12-17T19:33:20",
            "1969-12-31T23:59:59Z",
        ] {
            assert!(time(text).unwrap_err().contains("T08:30:00Z"), "{text}");
        }
    }
}

//! Start positions of `kzc consume` other than the offsets of the group.

use std::collections::HashMap;

use kafka_zk_consumer::for_kzc::Retries;
use kafka_zk_consumer::monitoring::ConnectorState;
use kafka_zk_consumer::protocol::OffsetTime;
use kafka_zk_consumer::{ConsumerConnector, Error, Offsets, TopicPartition};

use crate::cli::exit_error::ExitError;
use crate::cli::options::consume_arguments::ConsumeArguments;
use crate::cli::options::value_parsers::OffsetArgument;
use crate::cli::printable::printable;

/// Moves the partitions of `connector` to `--offset` or `--from-time`, before their streams are read.
///
/// `until` is the time at which the run ends.
pub(crate) fn seek(
    connector: &ConsumerConnector,
    arguments: &ConsumeArguments,
    until: Option<i64>,
    retries: &Retries<'_>,
) -> Result<(), ExitError> {
    let starts = match (arguments.from_time, arguments.offset) {
        (Some(time), _) => {
            let partitions = partitions(connector)?.into_iter();
            let times = partitions.map(|it| (it, OffsetTime::Timestamp(time)));
            retries.run(|| connector.offsets_for_times(times.clone()))?
        }
        (_, Some(OffsetArgument::Last(count))) => before_the_ends(connector, count, until)?,
        (_, Some(OffsetArgument::Number(offset))) => {
            let mut starts = Vec::new();
            for partition in partitions(connector)? {
                check_range(connector, &partition, offset, until)
                    .inspect_err(|_| cancel_default_starts(connector))?;
                starts.push((partition, offset));
            }
            starts
        }
        _ => return Ok(()),
    };
    for (partition, offset) in starts {
        // After a lost session, the partition is an invalid argument for the library, but the command line is correct.
        connector.seek(&partition, offset).map_err(|error| {
            ExitError::Runtime(format!(
                "cannot move to the start offsets: {}; run the command again",
                printable(&error.chain())
            ))
        })?;
    }
    if !arguments.chooses_partitions() {
        // After a lost session, the temporary group would start at the oldest message.
        connector.commit_offsets()?;
    }
    Ok(())
}

/// Returns whether [`seek`] needs the leaders of all partitions.
pub(crate) fn seeks(arguments: &ConsumeArguments) -> bool {
    arguments.from_time.is_some() || matches!(arguments.offset, Some(OffsetArgument::Last(_)))
}

fn offsets_at(connector: &ConsumerConnector, time: OffsetTime) -> Result<Offsets, ExitError> {
    let times = partitions(connector)?.into_iter().map(|it| (it, time));
    Ok(connector.offsets_for_times(times)?)
}

/// Returns the offsets `count` before the end of the run in each partition, or the start of a shorter log.
fn before_the_ends(
    connector: &ConsumerConnector,
    count: i64,
    until: Option<i64>,
) -> Result<Offsets, ExitError> {
    let end = until.map_or(OffsetTime::Latest, OffsetTime::Timestamp);
    let mut ends = HashMap::<_, _>::from_iter(offsets_at(connector, end)?);
    // The logs may have grown since a job has noted its ends.
    let of_job = connector.stats().partitions.into_iter();
    ends.extend(of_job.filter_map(|it| Some((it.topic_partition, it.end?))));
    let mut starts = offsets_at(connector, OffsetTime::Earliest)?;
    for (partition, start) in &mut starts {
        let wanted = ends.get(partition).map(|end| end.saturating_sub(count));
        *start = wanted.unwrap_or(0).max(*start);
    }
    Ok(starts)
}

/// Returns the owned partitions. Makes a job join its group, even if it has nothing to do.
///
/// Fails if they are not assigned yet, because they would then start at the oldest message.
fn partitions(connector: &ConsumerConnector) -> Result<Vec<TopicPartition>, ExitError> {
    let partitions = connector.owned_partitions();
    match connector.state() {
        _ if !partitions.is_empty() => Ok(partitions),
        // The topics do not exist yet.
        ConnectorState::Consuming { partitions: 0, .. } => Ok(partitions),
        state => Err(ExitError::Runtime(format!(
            "cannot find the start offsets: no partition is assigned ({state}); \
             run the command again when the cluster is up"
        ))),
    }
}

/// Replaces the starts that `largest` has chosen. Otherwise the shutdown of a refused job reports a skipped backlog.
fn cancel_default_starts(connector: &ConsumerConnector) {
    let partitions = connector.owned_partitions();
    // Without the pause, a fetch could report that offset 0 has expired. The run fails anyway, so errors do not matter.
    let _ = connector.pause(&partitions);
    for partition in &partitions {
        let _ = connector.seek(partition, 0);
    }
}

/// Fails for an offset outside the log, which `auto.offset.reset` would replace, or after the end of the run.
fn check_range(
    connector: &ConsumerConnector,
    partition: &TopicPartition,
    offset: i64,
    until: Option<i64>,
) -> Result<(), ExitError> {
    let offset_at = |time| -> Result<i64, Error> {
        let found = connector.offsets_for_times([(partition.clone(), time)])?;
        Ok(found.first().map_or(offset, |(_, found)| *found))
    };
    let refused = |reason| Err(ExitError::Usage(format!("invalid --offset: {reason}")));
    let start = offset_at(OffsetTime::Earliest)?;
    let end = offset_at(OffsetTime::Latest)?;
    if !(start..=end).contains(&offset) {
        return refused(format!(
            "{offset} is outside the log of {partition}, which is {start} to {end}"
        ));
    }
    match until.map(|time| offset_at(OffsetTime::Timestamp(time))) {
        Some(Ok(end)) if end < offset => refused(format!(
            "{offset} is after --until-time, which is offset {end} of {partition}"
        )),
        Some(Err(error)) => Err(error.into()),
        _ => Ok(()),
    }
}

//! Finds the offsets at which a run without a group starts.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::consumer::ConsumerConnector;
use crate::error::Error;
use crate::offsets::Offsets;
use crate::protocol::OffsetTime;

/// Where each partition of a run starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// At the checkpoint of the connector, or else where `auto.offset.reset` chooses.
    Reset,
    /// At the first message of this time, in milliseconds since 1970.
    Time(i64),
    /// At this offset.
    Offset(i64),
    /// This many offsets before the end of the run.
    Last(i64),
}

/// Returns the offsets to which the partitions of `connector` must move.
pub(super) fn find_starts(
    connector: &ConsumerConnector,
    start: Start,
    needs_timestamps: bool,
) -> Result<Offsets, Error> {
    let partitions = || connector.owned_partitions().into_iter();
    match start {
        Start::Reset => Ok(Offsets::new()),
        Start::Time(time) => at_time(connector, time, needs_timestamps),
        Start::Offset(offset) => Ok(partitions().map(|it| (it, offset)).collect()),
        Start::Last(count) => before_the_ends(connector, count),
    }
}

fn at_time(
    connector: &ConsumerConnector,
    time: i64,
    needs_timestamps: bool,
) -> Result<Offsets, Error> {
    let partitions = connector.owned_partitions().into_iter();
    let times = partitions.map(|it| (it, OffsetTime::Timestamp(time)));
    let mut starts = Offsets::new();
    for (partition, found) in connector.find_starts(times)? {
        if found.is_by_file_times && needs_timestamps {
            let reason = format!(
                "{partition} cannot be searched by time, which needs Kafka 0.10.1 and message format 1; \
                 omit `since`, or read ranges of offsets instead"
            );
            return Err(Error::invalid_argument("since", reason));
        }
        starts.push((partition, found.offset));
    }
    Ok(starts)
}

/// Returns the offsets `count` before the end of the run in each partition, or the start of a shorter log.
fn before_the_ends(connector: &ConsumerConnector, count: i64) -> Result<Offsets, Error> {
    let partitions = connector.owned_partitions();
    let until = connector.core.config().stop_at_time();
    let end = until.map_or(OffsetTime::Latest, OffsetTime::Timestamp);
    let mut ends = BTreeMap::from_iter(offsets_at(connector, &partitions, end)?);
    // The logs may have grown since a job has noted its ends.
    let of_job = connector.stats().partitions.into_iter();
    ends.extend(of_job.filter_map(|it| Some((it.topic_partition, it.end?))));
    let mut starts = offsets_at(connector, &partitions, OffsetTime::Earliest)?;
    for (partition, start) in &mut starts {
        let wanted = ends.get(partition).map(|end| end.saturating_sub(count));
        *start = wanted.unwrap_or(0).max(*start);
    }
    Ok(starts)
}

/// Fails for an `offset` outside a log, which `auto.offset.reset` would replace, or after the end of the run.
///
/// Called before the streams exist. Otherwise the shutdown of a refused job could report a skipped backlog.
pub(super) fn check_offset(
    connector: &ConsumerConnector,
    partitions: &[TopicPartition],
    offset: i64,
) -> Result<(), Error> {
    let refused = |reason| Err(Error::invalid_argument("--offset", reason));
    let starts = offsets_at(connector, partitions, OffsetTime::Earliest)?;
    let ends = offsets_at(connector, partitions, OffsetTime::Latest)?;
    for ((partition, start), (_, end)) in starts.into_iter().zip(ends) {
        if !(start..=end).contains(&offset) {
            return refused(format!(
                "{offset} is outside the log of {partition}, which is {start} to {end}"
            ));
        }
    }
    if let Some(until) = connector.core.config().stop_at_time() {
        let ends = offsets_at(connector, partitions, OffsetTime::Timestamp(until))?;
        if let Some((partition, end)) = ends.iter().find(|(_, end)| *end < offset) {
            return refused(format!(
                "{offset} is after --until-time, which is offset {end} of {partition}"
            ));
        }
    }
    Ok(())
}

fn offsets_at(
    connector: &ConsumerConnector,
    partitions: &[TopicPartition],
    time: OffsetTime,
) -> Result<Offsets, Error> {
    connector.offsets_for_times(partitions.iter().map(|it| (it.clone(), time)))
}

//! Reports partitions without a usable offset if `auto.offset.reset` is `none`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use crate::config::IsolationLevel;
use crate::events::Event;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::net::{OffsetLookup, SimpleConsumer};
use crate::protocol::OffsetTime;
use crate::thread::StopSignal;

/// Stops these partitions, each with its position epoch. Their streams report the offset ranges of the logs.
///
/// Returns the partitions whose offset is within the log after all, with the reason for a retry.
pub(super) fn report(
    partitions: &[(Arc<PartitionTopicInfo>, u64)],
    consumer: &SimpleConsumer,
    context: &FetchContext,
    stop: &StopSignal,
) -> Vec<(Arc<PartitionTopicInfo>, FetchFailure)> {
    let starts = offsets(partitions, OffsetTime::Earliest, consumer);
    let ends = offsets(partitions, OffsetTime::Latest, consumer);
    if stop.is_stopped() {
        return Vec::new();
    }
    let mut failed = Vec::new();
    for ((info, epoch), ends) in partitions.iter().zip(starts.into_iter().zip(ends)) {
        let topic_partition = info.topic_partition();
        let log: Option<Range<i64>> = match ends {
            (Some(start), Some(end)) if start <= end => Some(start..end),
            _ => None,
        };
        let offset = info.fetched();
        let is_within = |log: &Range<i64>| {
            offset.is_some_and(|offset| log.start <= offset && offset <= log.end)
        };
        if log.as_ref().is_some_and(is_within) && !info.is_outdated(*epoch) {
            failed.push((Arc::clone(info), "out of range within the log".into()));
            continue;
        }
        if info.resets().enqueue_no_offset(*epoch, log.clone()) {
            let event = Event::NoOffset {
                topic_partition: topic_partition.clone(),
                offset,
                log,
            };
            info.reports().set_sent(&event, Instant::now());
            context.report(event);
        }
    }
    failed
}

/// Requests the start or end of each log. Ignores failures, since the offsets only complete the report.
fn offsets(
    partitions: &[(Arc<PartitionTopicInfo>, u64)],
    time: OffsetTime,
    consumer: &SimpleConsumer,
) -> Vec<Option<i64>> {
    let of = partitions.iter().map(|(info, _)| info.topic_partition());
    match OffsetLookup::new(consumer, IsolationLevel::default()).ends(of, time) {
        Ok(offsets) => offsets.into_iter().map(Result::ok).collect(),
        Err(error) => {
            log::debug!("cannot find the ends of logs: {}", error.chain());
            vec![None; partitions.len()]
        }
    }
}

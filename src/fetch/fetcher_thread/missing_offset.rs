//! Reports partitions without a usable offset if `auto.offset.reset` is `none`.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use crate::cluster::TopicPartition;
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
    let mut starts = offsets(partitions, OffsetTime::Earliest, consumer);
    let mut ends = offsets(partitions, OffsetTime::Latest, consumer);
    if stop.is_stopped() {
        return Vec::new();
    }
    let mut failed = Vec::new();
    for (info, epoch) in partitions {
        let topic_partition = info.topic_partition();
        let ends = (starts.remove(topic_partition), ends.remove(topic_partition));
        let log: Option<Range<i64>> = match ends {
            (Some(start), Some(end)) if start <= end => Some(start..end),
            _ => None,
        };
        let offset = info.fetched();
        let is_within = |log: &Range<i64>| {
            offset.is_some_and(|offset| log.start <= offset && offset <= log.end)
        };
        if log.as_ref().is_some_and(is_within) {
            failed.push((Arc::clone(info), "out of range within the log".into()));
            continue;
        }
        if info.enqueue_no_offset(*epoch, log.clone()) {
            let event = Event::NoOffset {
                topic_partition: topic_partition.clone(),
                offset,
                log,
            };
            info.set_reported(&event, Instant::now());
            context.report(event);
        }
    }
    failed
}

/// Requests the start or end of each log. Omits failures, since the offsets only complete the report.
fn offsets(
    partitions: &[(Arc<PartitionTopicInfo>, u64)],
    time: OffsetTime,
    consumer: &SimpleConsumer,
) -> HashMap<TopicPartition, i64> {
    let of = || partitions.iter().map(|(info, _)| info.topic_partition());
    let offsets = OffsetLookup::new(consumer, IsolationLevel::default()).ends(of(), time);
    let offsets = offsets.unwrap_or_else(|error| {
        log::debug!("ends of logs not known: {}", error.chain());
        Vec::new()
    });
    let found = of().cloned().zip(offsets);
    found
        .filter_map(|(of, offset)| Some((of, offset.ok()?)))
        .collect()
}

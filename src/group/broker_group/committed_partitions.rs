//! Finds the partitions that a group has committed, but that a starting cluster does not list.

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::group::broker_group::broker_rebalancer::JoinKind;
use crate::group::delivery::Delivery;
use crate::group::rebalance_schedule::SHORTEST_BACKOFF;
use crate::sync;
use crate::topics::Sightings;

/// How many partitions after the last listed one we search for commits. An idle one may have none.
const PROBED_PARTITIONS: i32 = 16;

/// Returns the partitions after the last listed ones of `topics` for which the group has an offset, sorted.
///
/// A job calls this before its first join. A starting cluster has no coordinator either, so we retry as that join would.
pub(crate) fn committed_after(
    topics: &Sightings,
    member: &str,
    delivery: &Delivery,
) -> Result<Vec<TopicPartition>, Error> {
    let (config, stop) = (&delivery.context.config, &delivery.shutdown_begun);
    let mut later = later_partitions(topics);
    if later.is_empty() {
        return Ok(later);
    }
    let began = sync::now();
    let mut attempts = 0_u32;
    let stored = loop {
        let error = match delivery.committer.peek(&later, stop) {
            Ok(stored) => break stored.offsets,
            Err(error) if error.is_retriable() => error,
            // The join needs the same rights, and reports such an error with its advice.
            Err(_) => return Ok(Vec::new()),
        };
        attempts = attempts.saturating_add(1);
        let at_least = JoinKind::FirstOfJob.least_retry_time(&error, config);
        if attempts > config.rebalance_max_retries() && sync::now() - began >= at_least {
            return Err(Error::RebalanceFailed {
                member: member.to_owned(),
                attempts,
                source: Box::new(error),
            });
        }
        // A new cluster creates its offsets topic at the first request, so one failure is normal.
        if attempts == 2 {
            warn!(
                "cannot read the offsets of the group, retrying: {}",
                error.chain()
            );
        }
        if !stop.wait(config.rebalance_backoff().max(SHORTEST_BACKOFF)) {
            return Err(Error::Closed);
        }
    };
    // The offset of a deleted topic has no number, so a smaller successor of that topic counts as whole.
    later.retain(|partition| {
        stored
            .get(partition)
            .is_some_and(|it| it.number().is_some())
    });
    Ok(later)
}

fn later_partitions(topics: &Sightings) -> Vec<TopicPartition> {
    let mut later = Vec::new();
    for (topic, sighting) in topics {
        if let Some(last) = sighting.partitions().last() {
            let numbers = (1..=PROBED_PARTITIONS).filter_map(|it| last.checked_add(it));
            later.extend(numbers.map(|it| TopicPartition::new(topic.as_str(), it)));
        }
    }
    later
}

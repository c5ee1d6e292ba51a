//! Chooses the stream that reads a partition outside a group.

use crate::cluster::{TopicPartition, topic_names};
use crate::coordination::{ConsumerThreadId, TopicCount};
use crate::error::Error;
use crate::group::delivery::{Delivery, ThreadPartition};

/// Assigns the partitions of each topic to its streams round-robin, so that a later partition moves no earlier one.
pub(crate) fn threads_of(
    partitions: Vec<TopicPartition>,
    topics: &TopicCount,
    member_id: &str,
    delivery: &Delivery,
) -> Result<Vec<ThreadPartition>, Error> {
    let by_name = resolve(topics, &topic_names(&partitions), delivery)?;
    let with_thread = |partition: TopicPartition| {
        let number = usize::try_from(partition.partition()).unwrap_or(0);
        let stream = number.checked_rem(by_name.streams(partition.topic()))?;
        Some((partition, ConsumerThreadId::new(member_id, stream)))
    };
    Ok(partitions.into_iter().filter_map(with_thread).collect())
}

/// Returns the `topics` by name. A filter selects them among the `existing` ones.
pub(super) fn resolve(
    topics: &TopicCount,
    existing: &[String],
    delivery: &Delivery,
) -> Result<TopicCount, Error> {
    let exclude_internal = delivery.context.config.exclude_internal_topics();
    topics.resolve_filter(existing, exclude_internal, &|| {
        delivery.shutdown_begun.is_stopped()
    })
}

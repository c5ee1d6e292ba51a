//! Reports the jumps of partitions.

use std::sync::Arc;

use crate::context::Context;
use crate::error::Truncated;
use crate::events::{Event, POSSIBLE_LOSS};
use crate::queue::partition_topic_info::PartitionTopicInfo;

/// Reports each jump once. A commit calls this too, because no later run could find a loss that it has passed.
pub(crate) fn report_jumps<'a>(
    infos: impl IntoIterator<Item = &'a Arc<PartitionTopicInfo>>,
    context: &Context,
) {
    let (mut partitions, mut others, mut unrecorded) = (Vec::new(), Vec::new(), Vec::new());
    for info in infos {
        for jump in info.update(|state| state.jumps.take_unreported()) {
            match jump.event(info.topic_partition().clone()) {
                Some(Event::TopicRecreated { partitions: more }) => partitions.extend(more),
                Some(event) => others.push(event),
                None => unrecorded.push(info.topic_partition()),
            }
        }
    }
    if !unrecorded.is_empty() {
        log::warn!(
            target: POSSIBLE_LOSS,
            "the group has run before, but has no offset for {}, so deleted messages may be unread; \
             its offsets may have expired, or the topic is new to it",
            Truncated(&unrecorded)
        );
    }
    partitions.sort();
    let recreated = (!partitions.is_empty()).then_some(Event::TopicRecreated { partitions });
    for event in recreated.into_iter().chain(others) {
        context.report_possible_loss(event);
    }
}

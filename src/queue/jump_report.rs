//! Reports the jumps of partitions.

use std::sync::Arc;

use crate::context::Context;
use crate::events::Event;
use crate::queue::partition_topic_info::PartitionTopicInfo;

/// Reports each jump once. A commit calls this too, because no later run could find a loss that it has passed.
pub(crate) fn report_jumps<'a>(
    infos: impl IntoIterator<Item = &'a Arc<PartitionTopicInfo>>,
    context: &Context,
) {
    let (mut partitions, mut others) = (Vec::new(), Vec::new());
    for info in infos {
        for jump in info.update(|state| state.jumps.take_unreported()) {
            match jump.event(info.topic_partition().clone()) {
                Event::TopicRecreated { partitions: more } => partitions.extend(more),
                event => others.push(event),
            }
        }
    }
    partitions.sort();
    let recreated = (!partitions.is_empty()).then_some(Event::TopicRecreated { partitions });
    for event in recreated.into_iter().chain(others) {
        context.report_possible_loss(event);
    }
}

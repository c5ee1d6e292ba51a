//! Reports the topics that the filter of a job has lost since an earlier run.

use crate::consumer::group_backend::GroupBackend;
use crate::coordination::{GroupRegistry, TopicCount, TopicRegistry, invalid_filter};
use crate::error::Error;
use crate::events::Event;
use crate::group::Delivery;

/// Reports each deleted topic once that passes the filter, and for which the group has offsets in ZooKeeper.
///
/// Offsets on a broker show nothing, because the broker hides or deletes them together with their topic.
pub(super) fn report_lost_topics(
    backend: &GroupBackend,
    filter: &TopicCount,
    delivery: &Delivery,
) -> Result<(), Error> {
    let (config, stop) = (&delivery.context.config, &delivery.stop);
    let (GroupBackend::ZooKeeper(zk, _), Some(_), true) =
        (backend, filter.regex(), config.fail_on_data_loss())
    else {
        return Ok(());
    };
    let offsets = GroupRegistry::new(zk.observing(stop), config.group_id()).offsets;
    let mut gone = offsets.topics()?;
    let existing = TopicRegistry::new(zk.observing(stop)).topics()?;
    gone.retain(|it| existing.binary_search(it).is_err());
    let passing = filter.resolve_filter(&gone, config.exclude_internal_topics(), &|| {
        stop.is_stopped()
    });
    for topic in passing.map_err(invalid_filter)?.topics() {
        if offsets.is_unmarked(topic)? {
            // Before the mark, because this run can be killed in between.
            let event = Event::TopicDeleted {
                topic: topic.to_owned(),
            };
            delivery.context.report_possible_loss(event);
            if let Err(error) = offsets.mark_deleted(topic) {
                log::warn!("the next run reports {topic} again: {}", error.chain());
            }
        }
    }
    Ok(())
}

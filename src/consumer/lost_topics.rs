//! Reports the topics that the filter of a job has lost since an earlier run.

use std::sync::Arc;

use crate::consumer::group_backend::GroupBackend;
use crate::coordination::{GroupRegistry, TopicCount, TopicRegistry};
use crate::error::Error;
use crate::events::Event;
use crate::group::Delivery;

/// Reports each deleted topic once that passes the filter, and for which the group has offsets in ZooKeeper.
///
/// With manual commits, only the first commit marks the topics, so that a dry run leaves the report to the real job.
/// So the warning repeats in each run of `kzc consume --no-commit`.
///
/// Offsets on a broker show nothing, because the broker hides or deletes them together with their topic.
pub(super) fn report_lost_topics(
    backend: &GroupBackend,
    filter: &TopicCount,
    delivery: &Delivery,
) -> Result<(), Error> {
    let (config, stop) = (&delivery.context.config, &delivery.shutdown_begun);
    let (GroupBackend::ZooKeeper(zk, _), Some(_), true) =
        (backend, filter.regex(), config.stop_at_end())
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
    let mut reported = Vec::new();
    for topic in passing?.topics() {
        if offsets.has_commit_since_deletion(topic)? {
            // Before the mark, because this run can be killed in between.
            let topic = topic.to_owned();
            reported.push(topic.clone());
            delivery.context.events.send(Event::TopicDeleted { topic });
        }
    }
    // Not ended by `stop`, because the first commit can be a part of the shutdown.
    let offsets = GroupRegistry::new(Arc::clone(zk), config.group_id()).offsets;
    let mark = move || {
        for topic in reported {
            if let Err(error) = offsets.mark_deleted(&topic) {
                warn!("the next run reports {topic} again: {}", error.chain());
            }
        }
    };
    if delivery.commits_automatically() {
        mark();
    } else {
        delivery.committer.defer(mark);
    }
    Ok(())
}

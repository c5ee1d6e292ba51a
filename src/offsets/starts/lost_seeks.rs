//! Warns if a job in a new group has lost the seek that chose its first start.
//!
//! The job stores its start before the application can seek. If the session ends before the next commit, that offset
//! applies again, and the job delivers messages that the application wanted to omit.

use std::sync::Arc;

use crate::error::Truncated;
use crate::offsets::owned_partitions::OwnedPartitions;
use crate::partition::PartitionState;
use crate::queue::PartitionTopicInfo;

/// Logs one warning for all partitions of `before` that continue before their first seek.
pub(super) fn report_lost_seeks(before: &OwnedPartitions, owned: &OwnedPartitions) {
    let lost = Vec::from_iter(before.released().filter_map(|released| {
        let partition = released.topic_partition();
        let target = released.with_state(|state| uncommitted_first_seek(state))?;
        let start = next_start(released, before, owned).filter(|it| *it < target)?;
        Some(format!("{partition} at {start} instead of {target}"))
    }));
    if !lost.is_empty() {
        log::warn!(
            "a rebalance has undone an uncommitted seek, so the job continues with earlier messages: {}; \
             to keep a first seek, commit it before you read",
            Truncated(&lost)
        );
    }
}

/// Returns the first start that a seek has chosen, unless a commit has reached it.
fn uncommitted_first_seek(state: &PartitionState) -> Option<i64> {
    let target = state.first_start?.seek_target()?;
    let is_uncommitted = state.commits.stored() < Some(target);
    (is_uncommitted && !state.commits.is_deleted()).then_some(target)
}

/// Returns where a `released` partition continues. `None` if that is unknown, or an earlier rebalance has decided it.
fn next_start(
    released: &Arc<PartitionTopicInfo>,
    before: &OwnedPartitions,
    owned: &OwnedPartitions,
) -> Option<i64> {
    let partition = released.topic_partition();
    match owned.info(partition) {
        Some(assigned) => assigned.with_state(|state| state.committable()),
        None if before.just_released.contains_key(partition) => {
            released.with_state(|state| state.commits.stored())
        }
        None => None,
    }
}

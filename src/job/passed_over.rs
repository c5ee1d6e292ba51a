//! Warns of the messages that a job skips because its group has no offset.

use crate::error::Truncated;
use crate::job::job_state::{JobState, Proof};

/// Returns one warning for the partitions that have started at their ends since the last one.
///
/// A worker in a group warns as soon as all its partitions have a position, because it can be killed after their
/// commit. Others wait for the end of their streams, because their applications usually seek first.
pub(super) fn take_warning(state: &mut JobState) -> Option<String> {
    let mut owned = state.partitions.values().filter(|it| it.stream.is_some());
    let has_started =
        state.proof() == Proof::GroupCommitted && owned.all(|it| it.progress.position.is_some());
    if !has_started && state.has_open_stream() {
        return None;
    }
    let all = state.partitions.iter_mut();
    let passed = all.filter_map(|(name, it)| Some((name.clone(), it.take_passed_over()?)));
    let (partitions, counts): (Vec<_>, Vec<_>) = passed.unzip();
    (!partitions.is_empty()).then(|| {
        format!(
            "the job passes over {} messages, because its group has no offset for {}; to read them, use a new \
             group or reset the offsets, and set auto.offset.reset=smallest or pass --from-beginning",
            counts.into_iter().fold(0, u64::saturating_add),
            Truncated(&partitions)
        )
    })
}

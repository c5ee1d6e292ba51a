//! Follows the assignments of a batch job's worker through its rebalances.
//!
//! Two assignments can matter at once. Suppose the worker had the partitions 0 and 1, and a rebalance leaves it only 1.
//! While the application's listener runs, {1} is *starting*: the listener can seek and commit there. But the rules of
//! the job still use {0, 1}, the *latest* assignment, until the job *adopts* the new one.

use std::sync::Arc;

use crate::job::job_state::JobPhase;
use crate::offsets::OwnedPartitions;

/// The latest assignment, and the next one while it starts.
#[derive(Default)]
pub(super) struct JobAssignments {
    /// Stays after its release, because the errors of a shutdown describe it. Empty before the first assignment.
    latest: Arc<OwnedPartitions>,
    /// While this is set, the `JobPhase` is still `Joining` or `Released`.
    starting: Option<Arc<OwnedPartitions>>,
    epoch: u64,
    has_old_limits: bool,
}

impl JobAssignments {
    /// Records that a rebalance is about to choose the positions of the next assignment.
    pub(super) fn on_begin(&mut self) {
        self.epoch += 1;
    }

    /// Records that `next` is starting, with the current limits.
    pub(super) fn on_prepare(&mut self, next: &Arc<OwnedPartitions>) {
        debug_assert!(self.starting.is_none(), "two assignments start at once");
        self.starting = Some(Arc::clone(next));
        self.has_old_limits = false;
    }

    /// Makes `owned` the latest assignment.
    pub(super) fn adopt(&mut self, owned: &Arc<OwnedPartitions>) {
        self.latest = Arc::clone(owned);
        self.epoch += 1;
        self.starting = None;
    }

    /// Forgets the starting assignment. Returns whether there was one.
    pub(super) fn cancel_start(&mut self) -> bool {
        self.starting.take().is_some()
    }

    pub(super) fn on_limit_raised(&mut self) {
        self.has_old_limits = true;
    }

    pub(super) fn latest(&self) -> &Arc<OwnedPartitions> {
        &self.latest
    }

    pub(super) fn starting(&self) -> Option<&Arc<OwnedPartitions>> {
        self.starting.as_ref()
    }

    /// Returns the partitions that the worker owns now, in `phase`. `None` between two assignments.
    pub(super) fn owned_in(&self, phase: JobPhase) -> Option<&Arc<OwnedPartitions>> {
        match self.starting() {
            None if phase == JobPhase::Assigned => Some(&self.latest),
            starting => starting,
        }
    }

    /// Returns the assignment that a commit of the application refers to.
    pub(super) fn for_commit(&self) -> &Arc<OwnedPartitions> {
        self.starting().unwrap_or(&self.latest)
    }

    /// Rises with each assignment and release. A poll or a commit is outdated if this number changes while it runs.
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Whether a limit has risen since the last assignment was prepared.
    pub(super) fn has_old_limits(&self) -> bool {
        self.has_old_limits
    }
}

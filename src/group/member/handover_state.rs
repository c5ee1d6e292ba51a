//! The rules of a [handover](super::handover), as plain state. Reads no clock.

use std::time::{Duration, Instant};

use crate::group::delivery::ThreadPartition;
use crate::offsets::{OwnedPartition, OwnedPartitions};

/// What a handover remembers between its attempts. The default is that of a new member.
#[derive(Default)]
pub(in crate::group) struct HandoverState {
    /// Whether a rebalance has given the member a whole assignment.
    has_joined: bool,
    /// The assignment of the last attempt, sorted. `None` between two handovers.
    assignment: Option<Vec<ThreadPartition>>,
    /// The owner nodes of other members that have blocked the last attempt.
    blocking_paths: Vec<String>,
    /// The commits of leaving partitions that have failed in a row, and when the next one is due.
    failed_commits: u32,
    next_commit: Option<Instant>,
}

/// How far a partition has come since its stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leaving {
    /// The application still has one of its messages.
    Busy,
    Finished,
    /// The application still has one of its messages, but the wait is over.
    Overdue,
}

impl Leaving {
    /// Whether the partition must be committed and released.
    pub(super) fn is_due(self) -> bool {
        self != Self::Busy
    }
}

impl HandoverState {
    /// Whether a handover has begun, and has not completed its assignment.
    ///
    /// Even a member that owns exactly its assignment may then have to restart a partition, or to begin the generation.
    pub(in crate::group) fn is_open(&self) -> bool {
        self.assignment.is_some()
    }

    /// Whether the member may hand over. The caller of its first rebalance expects all partitions, or an error.
    pub(super) fn is_allowed(&self) -> bool {
        self.has_joined
    }

    /// Records that a rebalance of either kind has completed the assignment.
    pub(super) fn on_complete(&mut self) {
        self.has_joined = true;
        self.close();
    }

    /// Ends the handover, if there is one.
    pub(super) fn close(&mut self) {
        self.assignment = None;
        self.blocking_paths.clear();
    }

    pub(super) fn begin_attempt(&mut self, assignment: Vec<ThreadPartition>) {
        debug_assert!(assignment.is_sorted(), "`must_leave` searches it");
        self.assignment = Some(assignment);
        self.blocking_paths.clear();
    }

    pub(super) fn assignment(&self) -> &[ThreadPartition] {
        self.assignment.as_deref().unwrap_or_default()
    }

    /// Whether the assignment lacks a partition, or gives it to another stream.
    pub(super) fn must_leave(&self, owned: &OwnedPartition) -> bool {
        !owned.is_in(self.assignment())
    }

    /// Returns the assigned partitions to claim.
    ///
    /// A stop is final. So a partition that is assigned again while it is leaving is missing only after its release.
    pub(super) fn missing(&self, owned: &OwnedPartitions) -> Vec<ThreadPartition> {
        let assigned = self.assignment().iter();
        Vec::from_iter(assigned.filter(|(it, _)| !owned.contains(it)).cloned())
    }

    /// Returns how far a partition has come that has `waited` since its own stop, and may `wait` that long in all.
    pub(super) fn leaving(waited: Duration, wait: Duration, is_in_flight: bool) -> Leaving {
        if !is_in_flight {
            Leaving::Finished
        } else if waited >= wait {
            Leaving::Overdue
        } else {
            Leaving::Busy
        }
    }

    pub(super) fn may_commit(&self, now: Instant) -> bool {
        self.next_commit.is_none_or(|due| due <= now)
    }

    /// Whether another one of these `attempts` would follow a failure of the next commit.
    pub(super) fn has_retry(&self, attempts: u32) -> bool {
        self.failed_commits.saturating_add(1) < attempts
    }

    pub(super) fn on_failed_commit(&mut self, retry_at: Instant) {
        self.failed_commits = self.failed_commits.saturating_add(1);
        self.next_commit = Some(retry_at);
    }

    pub(super) fn restart_retries(&mut self) {
        self.failed_commits = 0;
        self.next_commit = None;
    }

    pub(super) fn on_conflict(&mut self, path: &str) {
        self.blocking_paths.push(path.to_owned());
    }

    pub(in crate::group) fn blocking_paths(&self) -> &[String] {
        &self.blocking_paths
    }
}

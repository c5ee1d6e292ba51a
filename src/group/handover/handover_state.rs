//! The rules of a [handover](super), as plain state. Reads no clock.

use std::time::Instant;

use crate::group::delivery::ThreadPartition;
use crate::offsets::OwnedPartitions;

/// What a handover remembers between its attempts. The default is that of a new member.
#[derive(Default)]
pub(crate) struct HandoverState {
    /// Whether a rebalance has given the member a whole assignment.
    has_joined: bool,
    /// The assignment of the last attempt, sorted. `None` between two handovers.
    assignment: Option<Vec<ThreadPartition>>,
    /// The commits of leaving partitions that have failed in a row, and when the next one is due.
    failed_commits: u32,
    next_commit: Option<Instant>,
}

/// What to do with the leaving partitions whose wait for their messages is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    /// There is none, or the pause after a failed commit has not passed.
    Later,
    /// Commit them, and keep them for a retry if that fails.
    IfCommitted,
    /// Commit them, and release them even if that fails.
    Now,
}

/// The step that ends an attempt, after the member has released what it can.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Start the free partitions, if there are any. The member then owns exactly its assignment.
    Complete,
    /// Start the free partitions. The rest needs a later attempt.
    StartFree,
    /// Wait for a handler, or for another member.
    Wait,
}

impl HandoverState {
    /// Sets the assignment. Returns the running partitions that it lacks, or gives to another stream.
    pub(super) fn begin_attempt(
        &mut self,
        assignment: Vec<ThreadPartition>,
        owned: &OwnedPartitions,
    ) -> OwnedPartitions {
        debug_assert!(assignment.is_sorted(), "`is_in` searches it");
        let assignment = self.assignment.insert(assignment);
        owned.filtered(|it| !it.info.is_revoking() && !it.is_in(assignment))
    }

    /// Decides on the `due` partitions, whose commit has this many `attempts`.
    pub(super) fn plan_release(
        &mut self,
        due: &OwnedPartitions,
        attempts: u32,
        now: Instant,
    ) -> Release {
        // A partition is revoked at its first commit. One that becomes due later gets all its retries too.
        if due.infos().any(|it| !it.is_revoked()) {
            self.failed_commits = 0;
            self.next_commit = None;
        }
        if due.partitions.is_empty() || self.next_commit.is_some_and(|it| now < it) {
            Release::Later
        } else if self.failed_commits.saturating_add(1) < attempts {
            Release::IfCommitted
        } else {
            Release::Now
        }
    }

    pub(super) fn on_failed_commit(&mut self, retry_at: Instant) {
        self.failed_commits = self.failed_commits.saturating_add(1);
        self.next_commit = Some(retry_at);
    }

    /// Returns the assigned partitions that the member does not own.
    ///
    /// A stop is final. So a partition that is assigned again while it is leaving is missing only after its release.
    pub(crate) fn missing(&self, owned: &OwnedPartitions) -> Vec<ThreadPartition> {
        let assigned = self.assignment().iter();
        Vec::from_iter(assigned.filter(|(it, _)| !owned.contains(it)).cloned())
    }

    /// Decides how an attempt ends. `free` are the missing partitions that no other member owns.
    pub(crate) fn next_step(
        owned: &OwnedPartitions,
        free: &[ThreadPartition],
        awaits_others: bool,
    ) -> Step {
        if !awaits_others && !owned.has_leaving() {
            Step::Complete
        } else if free.is_empty() {
            Step::Wait
        } else {
            Step::StartFree
        }
    }

    /// Whether a handover has begun, and has not completed its assignment.
    ///
    /// Even a member that owns exactly its assignment may then have to restart a partition, or to begin the generation.
    pub(crate) fn is_open(&self) -> bool {
        self.assignment.is_some()
    }

    /// Whether the member may hand over. The caller of its first rebalance expects all partitions, or an error.
    pub(crate) fn is_allowed(&self) -> bool {
        self.has_joined
    }

    pub(crate) fn assignment(&self) -> &[ThreadPartition] {
        self.assignment.as_deref().unwrap_or_default()
    }

    /// Records that a rebalance of either kind has completed the assignment.
    pub(crate) fn on_complete(&mut self) {
        self.has_joined = true;
        self.close();
    }

    /// Ends the handover, if there is one.
    pub(crate) fn close(&mut self) {
        self.assignment = None;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::cluster::TopicPartition;
    use crate::coordination::ConsumerThreadId;
    use crate::offsets::OwnedPartition;
    use crate::queue::{ChunkQueue, PartitionTopicInfo};

    #[test]
    fn only_a_member_that_awaits_nothing_completes() {
        use Step::*;
        for (label, partitions, has_free, awaits_others, expected) in [
            ("nothing moves", "oo", false, false, Complete),
            ("the last ones are free", "oo", true, false, Complete),
            ("a spare member", "", false, false, Complete),
            ("a slow handler", "os", false, false, Wait),
            ("a failed commit", "or", false, false, Wait),
            ("a slow owner", "oo", false, true, Wait),
            ("free during our wait", "os", true, false, StartFree),
            ("free during theirs", "oo", true, true, StartFree),
        ] {
            let free = Vec::from_iter(has_free.then(|| assigned(9, 0)));
            let step = HandoverState::next_step(&owned(partitions), &free, awaits_others);
            assert_eq!(step, expected, "{label}");
        }
    }

    #[test]
    fn a_failed_commit_is_repeated_after_its_pause() {
        use Release::*;
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        for (label, due, failures, waited, expected) in [
            ("nothing is due", "", 0, 0, Later),
            ("the first attempt", "s", 0, 0, IfCommitted),
            ("within the pause", "r", 1, 0, Later),
            ("after the pause", "r", 1, 1, IfCommitted),
            ("the last attempt", "r", 2, 1, Now),
            ("a further partition", "rs", 2, 0, IfCommitted),
        ] {
            let mut state = HandoverState::default();
            (0..failures).for_each(|_| state.on_failed_commit(start + second));
            let release = state.plan_release(&owned(due), 3, start + waited * second);
            assert_eq!(release, expected, "{label}");
        }
    }

    #[test]
    fn a_partition_leaves_for_another_member_or_stream() {
        let (mut state, owned) = (HandoverState::default(), owned("ooos"));
        let assignment = [(0, 0), (1, 1), (3, 0), (4, 0)].map(|(it, stream)| assigned(it, stream));
        let leaving = state.begin_attempt(assignment.into(), &owned);
        assert_eq!(leaving.threads(), [assigned(1, 0), assigned(2, 0)]);
        assert_eq!(state.missing(&owned), [assigned(4, 0)]);
    }

    fn assigned(partition: i32, stream: usize) -> ThreadPartition {
        let thread = ConsumerThreadId::new("a", stream);
        (TopicPartition::new("orders", partition), thread)
    }

    /// Returns a partition for each letter: `o` is owned, `s` is stopped, and `r` is revoked.
    fn owned(states: &str) -> OwnedPartitions {
        let mut owned = OwnedPartitions::default();
        for (number, state) in (0..).zip(states.chars()) {
            let (partition, thread) = assigned(number, 0);
            let queue = ChunkQueue::without_acks(10, 1000);
            let info = PartitionTopicInfo::at(partition.clone(), queue, None);
            match state {
                's' => info.stop_delivery(),
                'r' => info.revoke(),
                _ => {}
            }
            let entry = OwnedPartition { info, thread };
            owned.partitions.insert(partition, entry);
        }
        owned
    }
}

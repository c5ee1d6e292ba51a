//! Decides what a stream must show for a partition, so that it can end without an error.
//!
//! Suppose our streams A and B read the partitions 0 and 1, and another worker reads 2. A ends first, and needs only
//! partition 0. B is the last, so it also checks 0, and 2 if the job waits for its group.

/// The moment at which a stream of a job ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndFacts {
    /// Whether the job succeeds only once the group has committed all partitions.
    pub(crate) awaits_group: bool,
    /// Whether no other stream of its topics is open.
    pub(crate) is_last: bool,
    pub(crate) assignment: AssignmentStatus,
}

/// What the worker knows of its assignment at that moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AssignmentStatus {
    /// It has had no assignment.
    Joining,
    /// It owns its last assignment, or did until its shutdown.
    Assigned,
    /// It has given up waiting for its next assignment.
    TimedOut,
    /// It has no partitions, and needs none.
    NotNeeded,
}

/// The reader of a partition in the last assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Assignee {
    ThisStream,
    OtherStream,
    OtherMember,
}

/// What must hold for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// Another stream or member is responsible.
    None,
    /// This worker has read it, and committed it unless the application does.
    OwnWorkDone,
    /// The group's offset has reached its goal.
    GroupAtGoal,
    /// No offset is enough, because the application may seek in the first assignment.
    Unsatisfiable,
}

impl EndFacts {
    /// Returns the requirement for a partition. One that is deleted or denied `is_unreadable`.
    pub(crate) fn requirement(self, assignee: Assignee, is_unreadable: bool) -> Requirement {
        match (self.assignment, assignee) {
            (AssignmentStatus::Assigned, Assignee::ThisStream) => Requirement::OwnWorkDone,
            _ if !self.is_last => Requirement::None,
            (AssignmentStatus::Joining, _) if self.awaits_group => Requirement::Unsatisfiable,
            _ if self.awaits_group => Requirement::GroupAtGoal,
            // Without an assignment, the worker cannot know which partitions are its own.
            (AssignmentStatus::Joining | AssignmentStatus::TimedOut, _) => Requirement::OwnWorkDone,
            (AssignmentStatus::Assigned, Assignee::OtherStream) => Requirement::OwnWorkDone,
            // We cannot count on another worker to read a deleted or denied partition.
            _ if is_unreadable => Requirement::OwnWorkDone,
            _ => Requirement::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Assignee::*;
    use super::AssignmentStatus::*;
    use super::*;

    #[test]
    fn each_situation_has_its_requirement() {
        // Awaits the group, last, assignment, assignee, unreadable.
        for (row, expected) in [
            (
                (true, false, Assigned, ThisStream, false),
                Requirement::OwnWorkDone,
            ),
            (
                (true, false, Assigned, OtherStream, false),
                Requirement::None,
            ),
            ((true, false, TimedOut, ThisStream, true), Requirement::None),
            (
                (true, true, Assigned, ThisStream, false),
                Requirement::OwnWorkDone,
            ),
            (
                (true, true, Assigned, OtherStream, false),
                Requirement::GroupAtGoal,
            ),
            (
                (true, true, Assigned, OtherMember, true),
                Requirement::GroupAtGoal,
            ),
            (
                (true, true, TimedOut, ThisStream, false),
                Requirement::GroupAtGoal,
            ),
            (
                (true, true, NotNeeded, OtherMember, false),
                Requirement::GroupAtGoal,
            ),
            (
                (true, true, Joining, OtherMember, false),
                Requirement::Unsatisfiable,
            ),
            (
                (false, true, Assigned, OtherStream, false),
                Requirement::OwnWorkDone,
            ),
            (
                (false, true, Assigned, OtherMember, false),
                Requirement::None,
            ),
            (
                (false, true, Assigned, OtherMember, true),
                Requirement::OwnWorkDone,
            ),
            (
                (false, true, Joining, OtherMember, false),
                Requirement::OwnWorkDone,
            ),
            (
                (false, true, TimedOut, OtherMember, false),
                Requirement::OwnWorkDone,
            ),
            (
                (false, true, NotNeeded, ThisStream, false),
                Requirement::None,
            ),
        ] {
            let (awaits_group, is_last, assignment, assignee, is_unreadable) = row;
            let facts = EndFacts {
                awaits_group,
                is_last,
                assignment,
            };
            assert_eq!(
                facts.requirement(assignee, is_unreadable),
                expected,
                "{row:?}"
            );
        }
    }
}

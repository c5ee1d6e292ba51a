//! Decides what a stream must show for a partition, so that it can end without an error.

/// The moment at which a stream of a job ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct EndFacts {
    /// Whether the job succeeds only once the group has committed all partitions.
    pub(super) awaits_group: bool,
    /// Whether no other stream of its topics is open.
    pub(super) is_last: bool,
    pub(super) standing: Standing,
}

/// What the worker knows of its share at that moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has had no assignment.
    Joining,
    /// It owns its last assignment, or did until its shutdown.
    Assigned,
    /// It has given up waiting for its next assignment.
    Stalled,
    /// It has no partitions, and needs none.
    Outside,
}

/// The reader of a partition in the last assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assignee {
    ThisStream,
    OtherStream,
    OtherMember,
}

/// What must hold for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    /// Another stream or member is responsible.
    None,
    /// This worker has read it, and committed it unless the application does.
    Finished,
    /// The group's offset has reached its goal.
    GoalReached,
    /// No offset is a proof, because the application may seek in the first assignment.
    Unprovable,
}

impl EndFacts {
    /// Returns the duty for a partition. One that is deleted or denied `is_unreadable`.
    pub(super) fn duty(self, assignee: Assignee, is_unreadable: bool) -> Duty {
        match (self.standing, assignee) {
            (Standing::Assigned, Assignee::ThisStream) => Duty::Finished,
            _ if !self.is_last => Duty::None,
            (Standing::Joining, _) if self.awaits_group => Duty::Unprovable,
            _ if self.awaits_group => Duty::GoalReached,
            // Without an assignment, the worker cannot know which partitions are its own.
            (Standing::Joining | Standing::Stalled, _) => Duty::Finished,
            (Standing::Assigned, Assignee::OtherStream) => Duty::Finished,
            _ if is_unreadable => Duty::Finished,
            _ => Duty::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Assignee::*;
    use super::Standing::*;
    use super::*;

    #[test]
    fn each_situation_has_its_duty() {
        // Awaits the group, last, standing, assignee, unreadable.
        for (row, expected) in [
            ((true, false, Assigned, ThisStream, false), Duty::Finished),
            ((true, false, Assigned, OtherStream, false), Duty::None),
            ((true, false, Stalled, ThisStream, true), Duty::None),
            ((true, true, Assigned, ThisStream, false), Duty::Finished),
            (
                (true, true, Assigned, OtherStream, false),
                Duty::GoalReached,
            ),
            ((true, true, Assigned, OtherMember, true), Duty::GoalReached),
            ((true, true, Stalled, ThisStream, false), Duty::GoalReached),
            ((true, true, Outside, OtherMember, false), Duty::GoalReached),
            ((true, true, Joining, OtherMember, false), Duty::Unprovable),
            ((false, true, Assigned, OtherStream, false), Duty::Finished),
            ((false, true, Assigned, OtherMember, false), Duty::None),
            ((false, true, Assigned, OtherMember, true), Duty::Finished),
            ((false, true, Joining, OtherMember, false), Duty::Finished),
            ((false, true, Stalled, OtherMember, false), Duty::Finished),
            ((false, true, Outside, ThisStream, false), Duty::None),
        ] {
            let (awaits_group, is_last, standing, assignee, is_unreadable) = row;
            let facts = EndFacts {
                awaits_group,
                is_last,
                standing,
            };
            assert_eq!(facts.duty(assignee, is_unreadable), expected, "{row:?}");
        }
    }
}

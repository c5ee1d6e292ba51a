//! Decides whether the uncommitted messages of a partition must come again.
//!
//! With manual commits, a member that gets a partition back can continue at its position. That is safe only while the
//! application still has the results of its uncommitted messages. Otherwise its next commit would cover messages that
//! have no result.
//!
//! So the rule is: once the application has a reason to discard those results, the partition returns to its stored
//! offset. The reasons are a reported loss of the partition, a loss together with a failed commit, and a refused call.

/// What the application may have done with the results of its uncommitted messages.
///
/// For example, offset 5 is stored, and the application has consumed up to 10:
///
/// 1. Its commit fails: `Omitted`. The member keeps the partition, so the next commit can include the five messages.
/// 2. The lease ends: `Discarded`. The application has a failed commit of a lost partition, so it may discard its
///    results.
/// 3. The partition returns, and starts at 5. Without step 1 it would only be `Lost`, and could continue at 10.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Uncommitted {
    /// The application keeps the results for its next commit.
    #[default]
    Pending,
    /// The application's last commit has failed or omitted the partition.
    Omitted,
    /// The member has lost the partition, but the application does not know that.
    Lost,
    /// The application knows of the loss, so it may have discarded the results.
    Discarded,
    /// A seek, a pause or a commit was refused. The application expects the messages again, even after a commit.
    Refused,
}

/// Something that happens to the uncommitted messages of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitEvent {
    /// A commit has stored the partition.
    Store,
    /// A commit of the application has failed or omitted it.
    Omission,
    /// The member has lost its lease, or has had an assignment without the partition.
    Loss,
    /// The application learns of a loss, for example by `on_lost` or `PartitionLost`, or its `on_revoke` has failed.
    ReportedLoss,
    /// A seek, a pause or a commit was refused.
    Refusal,
}

impl Uncommitted {
    pub(super) fn after(self, event: CommitEvent) -> Self {
        use CommitEvent::{Loss, Omission, Refusal, ReportedLoss, Store};
        use Uncommitted::{Discarded, Lost, Omitted, Pending, Refused};
        match (self, event) {
            (Refused, _) | (_, Refusal) => Refused,
            (_, ReportedLoss) => Discarded,
            (Pending | Omitted, Store) => Pending,
            (Pending | Omitted, Omission) => Omitted,
            (Pending | Lost, Loss) | (Lost | Discarded, Store) => Lost,
            (Omitted | Discarded, Loss) | (Lost | Discarded, Omission) => Discarded,
        }
    }

    pub(super) fn must_repeat(self) -> bool {
        matches!(self, Self::Discarded | Self::Refused)
    }
}

#[cfg(test)]
mod tests {
    use super::CommitEvent::*;
    use super::Uncommitted::*;

    #[test]
    fn each_event_leads_to_its_state() {
        let events = [Store, Omission, Loss, ReportedLoss, Refusal];
        for (state, must_repeat, expected) in [
            (Pending, false, [Pending, Omitted, Lost, Discarded, Refused]),
            (
                Omitted,
                false,
                [Pending, Omitted, Discarded, Discarded, Refused],
            ),
            (Lost, false, [Lost, Discarded, Lost, Discarded, Refused]),
            (
                Discarded,
                true,
                [Lost, Discarded, Discarded, Discarded, Refused],
            ),
            (Refused, true, [Refused; 5]),
        ] {
            assert_eq!(state.must_repeat(), must_repeat, "{state:?}");
            assert_eq!(events.map(|it| state.after(it)), expected, "{state:?}");
        }
    }
}

//! Decides where a newly assigned partition starts.
//!
//! Suppose the group has stored 5, and this member gets back a partition that it has consumed up to 10. It starts at 5,
//! unless its [`KeepPolicy`] keeps the position. One rule overrides each policy: if the application expects its
//! messages again, no position ahead of the stored offset is kept; see `partition/commits/uncommitted.rs`.
//!
//! A job with manual commits continues at 10, because the application still holds the results for its next commit. It
//! does so even if another member has committed 7 in between; after a commit of 12, it starts at 12. Such a commit also
//! replaces a seek back. A service forgets a position as soon as it starts an assignment without that partition.
//!
//! With `largest` and no stored offset, a rebalance must not skip what has arrived since the first start. Suppose a
//! service in a new group has started at the end, 20, and has consumed up to 23 without a commit. Without a listener,
//! it keeps its position, 23; after `on_revoke`, it returns to 20 instead of the new end. But if another member gets the
//! partition, the service forgets both offsets, and warns with `StartNotStored`. Until the first commit, each later
//! owner then starts at the end, even this service.

use crate::offsets::stores::stored_offsets::StartOffset;
use crate::partition::CommitHistory;

/// Where a partition starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// At the group's offset.
    Stored(i64),
    /// At the position that this member has reached in an earlier assignment.
    Kept(i64),
    /// Where the application has sought before its first message, outside `on_assign`, because no offset is stored.
    FirstSeek(i64),
    /// At the first message, because all offsets belong to a deleted topic of the same name.
    NewTopic,
    /// As `Reset`, but never at the end of the log, because the group expects all its messages.
    AddedPartition,
    /// Where `auto.offset.reset` says, but not after the member's first start.
    Reset,
    /// Nowhere until a seek, because the stored value is not an offset.
    Unusable,
}

/// What the start of a partition depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartFacts {
    pub(super) stored: Option<StartOffset>,
    pub(super) kept: Option<KeptPosition>,
    /// Whether the kept position is known to belong to the present topic of that name.
    pub(super) is_kept_current: bool,
    /// The first start, if a seek has set it.
    pub(super) first_seek: Option<i64>,
    pub(super) keep_policy: KeepPolicy,
    /// Whether the topic was created again since the stored offset or the kept position.
    pub(super) is_recreated: bool,
    /// Whether the partition is newer than the group's offsets of its topic, or than the member.
    pub(super) is_added: bool,
}

/// The position in a released partition, if no commit has stored it.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeptPosition {
    offset: i64,
    /// The group's offset at the release.
    stored: Option<i64>,
    /// Whether a seek has moved it before that offset.
    goes_back: bool,
    /// Whether the application expects the uncommitted messages again.
    must_repeat: bool,
}

/// The positions that an assignment takes over from earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeepPolicy {
    /// A service with a listener keeps none, because the listener can have discarded the results of uncommitted messages.
    Nothing,
    /// A service without a listener keeps those of partitions without a stored offset. If it never commits, it would
    /// otherwise read everything again at each rebalance.
    BeforeFirstCommit,
    /// A job with automatic commits keeps a seek back whose commit has failed. The stored offset would skip the
    /// messages that the application wants again.
    SeekBack,
    /// A job with manual commits keeps those at the release, unless another member has replaced them by a commit.
    Uncommitted,
    /// The session has outlasted its lease, so no other member has owned the partitions.
    All,
}

impl StartFacts {
    pub(super) fn start(self) -> Start {
        let kept = self.kept.filter(|it| self.continues(it));
        match (self.stored, kept) {
            _ if self.is_recreated => Start::NewTopic,
            // The offset of a deleted topic stays until our first commit. It must not restart the new topic each time.
            (Some(StartOffset::First), Some(kept)) if self.is_kept_current && !kept.must_repeat => {
                Start::Kept(kept.offset)
            }
            (Some(StartOffset::First), _) => Start::NewTopic,
            (_, Some(kept)) => Start::Kept(kept.offset),
            (Some(StartOffset::At(offset)), None) => Start::Stored(offset),
            (Some(StartOffset::Unusable), None) => Start::Unusable,
            (None, None) if self.is_added => Start::AddedPartition,
            (None, None) if self.keep_policy == KeepPolicy::Nothing => Start::Reset,
            (None, None) => self.first_seek.map_or(Start::Reset, Start::FirstSeek),
        }
    }

    fn continues(self, kept: &KeptPosition) -> bool {
        let stored = self.stored.and_then(StartOffset::number);
        let is_replaced = stored != kept.stored && stored >= Some(kept.offset);
        match self.keep_policy {
            // After a seek back, the stored offset would repeat less than the position does.
            _ if kept.must_repeat && !kept.goes_back => false,
            KeepPolicy::Nothing => false,
            KeepPolicy::BeforeFirstCommit => self.stored.is_none() && kept.stored.is_none(),
            KeepPolicy::SeekBack => kept.goes_back && !is_replaced,
            KeepPolicy::Uncommitted => !is_replaced,
            KeepPolicy::All => true,
        }
    }
}

impl KeptPosition {
    /// Returns `None` if the next commit would not store `offset`.
    pub(super) fn new(commits: &CommitHistory, offset: i64) -> Option<Self> {
        let goes_back = commits.goes_back(Some(offset));
        // The application can commit ahead of its position.
        (goes_back || Some(offset) >= commits.stored()).then(|| Self {
            offset,
            stored: commits.stored(),
            goes_back,
            must_repeat: commits.must_repeat(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::KeepPolicy::*;
    use super::Start::*;
    use super::StartOffset::{At, First};
    use super::*;

    /// Offset 5 is stored, and the application has consumed two more messages.
    const AHEAD: KeptPosition = KeptPosition {
        offset: 7,
        stored: Some(5),
        goes_back: false,
        must_repeat: false,
    };
    const BACK: KeptPosition = KeptPosition {
        offset: 3,
        goes_back: true,
        ..AHEAD
    };
    const UNSTORED: KeptPosition = KeptPosition {
        stored: None,
        ..AHEAD
    };

    fn facts(
        stored: Option<StartOffset>,
        kept: Option<KeptPosition>,
        keep_policy: KeepPolicy,
    ) -> StartFacts {
        StartFacts {
            stored,
            kept,
            is_kept_current: false,
            first_seek: None,
            keep_policy,
            is_recreated: false,
            is_added: false,
        }
    }

    #[test]
    fn each_situation_has_its_start() {
        let refused = |kept| {
            Some(KeptPosition {
                must_repeat: true,
                ..kept
            })
        };
        for (stored, kept, keep_policy, expected) in [
            (Some(At(5)), None, All, Stored(5)),
            (None, None, All, Reset),
            (Some(StartOffset::Unusable), None, All, Unusable),
            (Some(First), Some(AHEAD), All, NewTopic),
            (None, Some(UNSTORED), Nothing, Reset),
            (None, Some(UNSTORED), BeforeFirstCommit, Kept(7)),
            (None, refused(UNSTORED), BeforeFirstCommit, Reset),
            (None, Some(AHEAD), BeforeFirstCommit, Reset),
            (Some(At(5)), Some(UNSTORED), BeforeFirstCommit, Stored(5)),
            (Some(At(5)), Some(AHEAD), SeekBack, Stored(5)),
            (Some(At(5)), Some(BACK), SeekBack, Kept(3)),
            (Some(At(5)), refused(BACK), SeekBack, Kept(3)),
            (Some(At(6)), Some(BACK), SeekBack, Stored(6)),
            (Some(At(5)), Some(AHEAD), Uncommitted, Kept(7)),
            (Some(At(6)), Some(AHEAD), Uncommitted, Kept(7)),
            (Some(At(7)), Some(AHEAD), Uncommitted, Stored(7)),
            (Some(At(9)), Some(AHEAD), Uncommitted, Stored(9)),
            (Some(At(5)), refused(AHEAD), Uncommitted, Stored(5)),
            (Some(At(5)), Some(AHEAD), All, Kept(7)),
            (Some(At(5)), refused(AHEAD), All, Stored(5)),
            (None, refused(UNSTORED), All, Reset),
        ] {
            println!("stored {stored:?}, kept {kept:?}, keep_policy {keep_policy:?}");
            let facts = facts(stored, kept, keep_policy);
            assert_eq!(facts.start(), expected, "{facts:?}");
            let added = StartFacts {
                is_added: true,
                ..facts
            };
            assert_eq!(
                added.start(),
                if expected == Reset {
                    AddedPartition
                } else {
                    expected
                }
            );
            let uses_seek = expected == Reset && keep_policy != Nothing;
            let with_seek = StartFacts {
                first_seek: Some(2),
                ..facts
            };
            assert_eq!(
                with_seek.start(),
                if uses_seek { FirstSeek(2) } else { expected }
            );
            let recreated = StartFacts {
                is_recreated: true,
                ..facts
            };
            assert_eq!(recreated.start(), NewTopic);
        }
    }

    #[test]
    fn a_position_in_the_new_topic_follows_the_policy() {
        for (keep_policy, must_repeat, expected) in [
            (All, false, Kept(3)),
            (Uncommitted, false, Kept(3)),
            (All, true, NewTopic),
            (Uncommitted, true, NewTopic),
            (Nothing, false, NewTopic),
            (BeforeFirstCommit, false, NewTopic),
            (SeekBack, true, NewTopic),
        ] {
            let kept = KeptPosition {
                must_repeat,
                ..BACK
            };
            let facts = StartFacts {
                is_kept_current: true,
                ..facts(Some(First), Some(kept), keep_policy)
            };
            assert_eq!(facts.start(), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_kept_seek_back_allows_no_lower_commit() {
        let mut state = crate::partition::PartitionState::new(Some(5)).at(Some(3));
        let partition = crate::cluster::TopicPartition::new("orders", 0);
        assert!(state.allow_commit(&partition, 2).is_err());
        assert!(state.allow_commit(&partition, 3).is_ok());
    }

    #[test]
    fn a_failed_commit_ahead_of_the_position_is_no_seek_back() {
        let mut state = crate::partition::PartitionState::new(Some(0));
        let partition = crate::cluster::TopicPartition::new("orders", 0);
        state.allow_commit(&partition, 2).unwrap();
        state.commits.set_stored(2);
        state.allow_commit(&partition, 4).unwrap();
        assert!(KeptPosition::new(&state.commits, 0).is_none());
    }
}

//! Lets a job repeat a failed commit after the member has lost the partition and has got it back.
//!
//! The partition still returns to its stored offset, because the application may roll back instead. Only a retry that
//! has *stored* the offset of the failed commit moves it forward again.

use std::sync::{Arc, Weak};

/// A commit of a stream, with its retries. The stream drops it when no retry can follow.
#[derive(Debug, Default)]
pub(crate) struct OpenCommit(Arc<()>);

impl OpenCommit {
    pub(crate) fn id(&self) -> CommitId {
        CommitId(Arc::downgrade(&self.0))
    }
}

/// Identifies an [`OpenCommit`] until its drop.
#[derive(Clone, Debug)]
pub(crate) struct CommitId(Weak<()>);

/// The position that a commit has failed to store.
#[derive(Clone, Debug)]
pub(crate) struct CommitRetry {
    pub(super) commit: CommitId,
    pub(super) offset: i64,
    /// The leader epoch of the message before `offset`.
    pub(super) leader_epoch: Option<i32>,
}

impl CommitRetry {
    /// Whether the application can still retry the commit.
    pub(super) fn is_open(&self) -> bool {
        self.commit.0.strong_count() > 0
    }

    pub(super) fn belongs_to(&self, commit: &CommitId) -> bool {
        self.is_open() && self.commit.0.ptr_eq(&commit.0)
    }
}

/// The result of the application's commit for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitResult {
    Stored,
    /// It has failed with a retriable error.
    Retriable,
    /// It has failed with another error.
    Failed,
    /// The member did not own the partition.
    Omitted,
}

//! The decision how a member releases its partitions, in a rebalance or at the shutdown.

use std::sync::Arc;

use crate::offsets::OwnedPartitions;

/// An assignment between `on_revoke` and its release.
pub(super) struct Release {
    pub(super) owned: Arc<OwnedPartitions>,
    pub(super) kind: ReleaseKind,
}

pub(super) enum ReleaseKind {
    /// The member commits the consumed offsets first.
    Commit,
    /// Only the application commits.
    NoCommit,
    /// `on_revoke` has failed, so the uncommitted messages must come again.
    Discard,
    /// Other members may own the partitions. The listener gets `on_lost` instead of `on_revoke`.
    Lost,
}

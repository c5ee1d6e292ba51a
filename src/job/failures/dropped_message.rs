//! Remembers across rebalances a message that the application has dropped without an acknowledgement.
//!
//! Suppose two workers have the same time limit, and ours drops message 5 in each run. The other worker leaves a second
//! earlier. The rebalance forgets our unacknowledged messages, and our limit expires before message 5 comes again.
//! Without this record, both workers would succeed each night, while the partition stays at 5.

use std::sync::Arc;

use crate::error::Shortfall;
use crate::partition::{Ownership, Progress};
use crate::queue::PartitionTopicInfo;

/// The first dropped message of a partition. Its acknowledgement, a position past it, or a seek clears it.
#[derive(Debug, Default)]
pub(crate) struct DroppedMessage {
    offset: Option<i64>,
    /// A snapshot of the partition with a higher version shows a seek after the drop.
    seek_version: u64,
}

impl DroppedMessage {
    /// Notes the dropped message of an assignment that is about to end. Keeps the earlier one if there is none.
    pub(crate) fn note(&mut self, progress: &Progress) {
        // A session that ends during a drain causes a second call. A correct program may have dropped messages by then.
        if progress.ownership != Ownership::Owned {
            return;
        }
        if let Some(Shortfall::Abandoned(offset)) = progress.obstacle {
            self.offset = Some(offset);
            self.seek_version = progress.seek_version;
        }
    }

    /// Records that the partition is assigned again. Each assignment counts its versions from 0.
    pub(crate) fn on_prepare(&mut self) {
        self.seek_version = 0;
    }

    pub(crate) fn on_progress(&mut self, progress: &Progress) {
        if progress.seek_version > self.seek_version {
            self.offset = None;
        }
        self.on_position(progress.position);
    }

    /// Forgets the message if its second delivery has succeeded. An unfinished message can keep the position before it.
    pub(crate) fn forget_if_acknowledged(&mut self, info: &Arc<PartitionTopicInfo>) {
        if let Some(offset) = self.offset
            && info.with_state(|state| state.is_acknowledged(offset))
        {
            self.offset = None;
        }
    }

    /// Records our position, or the group's offset while we do not own the partition.
    pub(crate) fn on_position(&mut self, position: Option<i64>) {
        if let (Some(position), Some(offset)) = (position, self.offset)
            && position > offset
        {
            self.offset = None;
        }
    }

    pub(crate) fn offset(&self) -> Option<i64> {
        self.offset
    }
}

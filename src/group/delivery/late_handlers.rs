//! Remembers the handlers that a recovery has not waited for.
//!
//! Suppose a handler of `process_concurrently` is in a slow message when the lease ends, and the member then recovers
//! the partition. The partition gets a new [`PartitionTopicInfo`], which knows nothing of that handler. Within the
//! stream, the lane of its key keeps the order. But the next owner has no such lane, so a release must wait for it.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::offsets::OwnedPartitions;
use crate::queue::PartitionTopicInfo;

/// The lost partitions in which handlers may still run.
#[derive(Default)]
pub(in crate::group) struct LateHandlers(Mutex<Vec<Arc<PartitionTopicInfo>>>);

impl LateHandlers {
    /// Adds the partitions of a `lost` assignment, and forgets earlier ones whose handlers have ended.
    pub(super) fn add(&self, lost: &OwnedPartitions) {
        let mut all = self.0.lock().clone();
        all.retain(|it| it.has_late_handler());
        all.extend(lost.infos().filter(|it| it.has_late_handler()).cloned());
        *self.0.lock() = all;
    }

    /// Whether a handler may still be in a message of this partition from before a release.
    pub(in crate::group) fn is_running_in(&self, info: &PartitionTopicInfo) -> bool {
        let all = self.0.lock().clone();
        let mut earlier = all
            .iter()
            .filter(|it| it.topic_partition() == info.topic_partition());
        info.has_late_handler() || earlier.any(|it| it.has_late_handler())
    }
}

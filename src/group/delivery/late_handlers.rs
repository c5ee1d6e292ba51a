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
pub(in crate::group) struct LateHandlers(Mutex<Vec<LostPartition>>);

#[derive(Clone)]
struct LostPartition {
    info: Arc<PartitionTopicInfo>,
    /// The call of `process_concurrently` that has started the handlers.
    call: u64,
}

impl LateHandlers {
    /// Adds the partitions of a `lost` assignment, and forgets earlier ones whose handlers have ended.
    pub(in crate::group) fn add(&self, lost: &OwnedPartitions) {
        let mut all = self.0.lock().clone();
        all.extend(lost.infos().map(|info| LostPartition {
            info: Arc::clone(info),
            call: info.queue().in_flight().call(),
        }));
        all.retain(LostPartition::has_handler);
        *self.0.lock() = all;
    }

    /// Whether a handler may still be in a message of this partition from before a release.
    pub(in crate::group) fn is_running_in(&self, info: &PartitionTopicInfo) -> bool {
        let all = self.0.lock().clone();
        let mut earlier = all
            .iter()
            .filter(|it| it.info.topic_partition() == info.topic_partition());
        info.has_late_handler() || earlier.any(LostPartition::has_handler)
    }
}

impl LostPartition {
    /// The message of a failed handler is never acknowledged. If the application then calls `process_concurrently`
    /// again, each release of the partition would otherwise wait for the handlers of all other partitions.
    fn has_handler(&self) -> bool {
        self.info.has_late_handler() && self.info.queue().in_flight().call() == self.call
    }
}

//! Shows a handover which partitions a stream is reading.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::queue::partition_topic_info::PartitionTopicInfo;

/// A partition of which a stream has an open chunk, or has returned messages that are not consumed yet.
///
/// With manual commits, it lasts until the stream's next read, because a commit may follow.
///
/// The stream's permit covers all its partitions. With this guard, a partition that leaves waits for the permit only if
/// the application may have a message of that partition. It is created once for each chunk, so a message costs nothing.
#[derive(Debug)]
pub(crate) struct Reading(Arc<PartitionTopicInfo>);

impl Reading {
    pub(crate) fn of(info: &Arc<PartitionTopicInfo>) -> Self {
        info.readings.fetch_add(1, Ordering::SeqCst);
        Self(Arc::clone(info))
    }
}

impl Deref for Reading {
    type Target = Arc<PartitionTopicInfo>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.readings.fetch_sub(1, Ordering::SeqCst);
    }
}

//! Tracks returned messages that are not consumed yet.

use std::sync::Arc;

use crate::queue::PartitionTopicInfo;
use crate::stream::chunk_reader::ChunkReader;

/// The next offsets after returned messages that are not consumed yet.
#[derive(Debug, Default)]
pub(crate) struct HandedOut {
    /// The offset in the current chunk.
    present: Option<i64>,
    /// Earlier chunks and repositions with their epochs and offsets, in order.
    before: Vec<(Arc<PartitionTopicInfo>, u64, i64)>,
}

impl HandedOut {
    /// Records that all messages of the current chunk before `next` were returned.
    #[inline]
    pub(crate) fn note(&mut self, next: i64) {
        self.present = Some(next);
    }

    /// Records that the partition continues at `offset`.
    pub(crate) fn reposition(&mut self, info: Arc<PartitionTopicInfo>, epoch: u64, offset: i64) {
        self.before.push((info, epoch, offset));
    }

    /// Records the end of the current chunk.
    pub(crate) fn leave(&mut self, chunk: &ChunkReader) {
        if let Some(next) = self.present.take() {
            let info = Arc::clone(chunk.info());
            self.before.push((info, chunk.epoch(), next));
        }
    }

    /// Forgets the offsets of a partition and epoch, except in the current chunk. Returns whether there were any.
    pub(crate) fn forget(&mut self, info: &Arc<PartitionTopicInfo>, epoch: u64) -> bool {
        let count = self.before.len();
        self.before
            .retain(|(of, at, _)| !(Arc::ptr_eq(of, info) && *at == epoch));
        self.before.len() < count
    }

    /// Moves the position of each partition to its last offset here.
    pub(crate) fn mark_returned(&self, present: Option<&ChunkReader>) {
        for (info, epoch, next) in &self.before {
            info.mark_returned(*next, *epoch);
        }
        if let (Some(next), Some(chunk)) = (self.present, present) {
            chunk.info().mark_returned(next, chunk.epoch());
        }
    }

    /// Marks all returned messages as consumed.
    #[inline]
    pub(crate) fn mark_consumed(&mut self, present: Option<&ChunkReader>) {
        // This runs for each message, but the list is filled only once per chunk.
        if !self.before.is_empty() {
            self.mark_earlier_chunks();
        }
        if let (Some(next), Some(chunk)) = (self.present.take(), present) {
            chunk.info().mark_consumed(next, chunk.epoch());
        }
    }

    #[cold]
    fn mark_earlier_chunks(&mut self) {
        for (info, epoch, next) in self.before.drain(..) {
            info.mark_consumed(next, epoch);
        }
    }
}

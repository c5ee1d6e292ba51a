//! Tracks returned messages that are not consumed yet.

use std::mem;
use std::sync::Arc;

use crate::queue::PartitionTopicInfo;
use crate::stream::chunk_reader::ChunkReader;
use crate::stream::message::Message;

/// The next offsets after returned messages that are not consumed yet.
#[derive(Debug, Default)]
pub(crate) struct HandedOut {
    /// The offset in the current chunk.
    present: Option<i64>,
    /// Earlier chunks and repositions with their position versions and offsets, in order.
    before: Vec<(Arc<PartitionTopicInfo>, u64, i64)>,
    /// The batch of `process_batch`, until its handler succeeds. Its offsets are in `before`.
    ///
    /// Any other call fetches it again instead of consuming it, so not even a forgotten future can lose it.
    pub(super) unprocessed: Vec<Message>,
}

impl HandedOut {
    /// Records that all messages of the current chunk before `next` were returned.
    #[inline]
    pub(crate) fn note(&mut self, next: i64) {
        self.present = Some(next);
    }

    /// Records that the partition continues at `offset`.
    pub(crate) fn reposition(&mut self, info: Arc<PartitionTopicInfo>, version: u64, offset: i64) {
        self.before.push((info, version, offset));
    }

    /// Records the end of the current chunk.
    pub(crate) fn leave(&mut self, chunk: &ChunkReader) {
        if let Some(next) = self.present.take() {
            let info = Arc::clone(chunk.info());
            self.before.push((info, chunk.position_version(), next));
        }
    }

    /// Keeps the last `batch` from being consumed.
    pub(crate) fn withhold(&mut self, batch: Vec<Message>, present: Option<&ChunkReader>) {
        present.into_iter().for_each(|chunk| self.leave(chunk));
        // `mark_consumed` checks only this list, because it runs for each message.
        debug_assert!(!self.before.is_empty(), "a batch has no offsets");
        self.unprocessed = batch;
    }

    /// Fetches each unprocessed message and each of `rest` again, with the later messages of its partition.
    ///
    /// Consumes the earlier ones there.
    pub(crate) fn rewind(&mut self, rest: &[Message], present: Option<&ChunkReader>) {
        present.into_iter().for_each(|chunk| self.leave(chunk));
        let unprocessed = mem::take(&mut self.unprocessed);
        let mut all = Vec::from_iter(unprocessed.iter().chain(rest));
        // The first message of a partition decides, and threads report their failures in any order.
        all.sort_by_key(|it| it.offset());
        for message in all {
            let (info, version) = message.info_and_version();
            if self.forget(info, version) {
                // A message of an earlier batch must not move the consumed offset back.
                let consumed = info.update(|state| state.stream_view().consumed);
                let offset = message.offset().max(consumed.unwrap_or(0));
                info.mark_consumed(offset, version);
                info.update(|state| state.rewind(Some(offset), version));
            }
        }
    }

    /// Forgets the offsets of a partition and position version, except in the current chunk. Returns whether there were any.
    fn forget(&mut self, info: &Arc<PartitionTopicInfo>, version: u64) -> bool {
        let count = self.before.len();
        self.before
            .retain(|(of, at, _)| !(Arc::ptr_eq(of, info) && *at == version));
        self.before.len() < count
    }

    /// Moves the position of each partition to its last offset here.
    pub(crate) fn mark_returned(&self, present: Option<&ChunkReader>) {
        for (info, version, next) in &self.before {
            info.mark_returned(*next, *version);
        }
        if let (Some(next), Some(chunk)) = (self.present, present) {
            chunk.info().mark_returned(next, chunk.position_version());
        }
    }

    /// Marks all returned messages as consumed, except for unprocessed ones.
    #[inline]
    pub(crate) fn mark_consumed(&mut self, present: Option<&ChunkReader>) {
        // This runs for each message, but the list is filled only once per chunk.
        if !self.before.is_empty() {
            self.mark_earlier_chunks();
        }
        if let (Some(next), Some(chunk)) = (self.present.take(), present) {
            chunk.info().mark_consumed(next, chunk.position_version());
        }
    }

    #[cold]
    fn mark_earlier_chunks(&mut self) {
        self.rewind(&[], None);
        for (info, version, next) in self.before.drain(..) {
            info.mark_consumed(next, version);
        }
    }
}

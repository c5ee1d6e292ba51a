//! Remembers how far a stream has returned messages, until they count as consumed and a commit may cover them.
//!
//! Kafka 0.8 needs no such class, because it consumes a message as it returns it. Here, by default, the next call of
//! the stream does that. A batch can span several *chunks* (fetched message sets), so we keep one offset for each.
//!
//! The main path is `note`, `leave` and `mark_consumed`; the rest can be skipped at a first reading. A parameter
//! `present` is the chunk that the stream has open.

use std::mem;
use std::sync::Arc;

use crate::queue::PartitionTopicInfo;
use crate::stream::chunk_reader::ChunkReader;
use crate::stream::message::Message;

/// The next offsets after returned messages that are not consumed yet.
#[derive(Debug, Default)]
pub(crate) struct HandedOut {
    /// The offset after the last returned message of the open chunk.
    present: Option<i64>,
    /// The partition, *position version* and offset of each earlier chunk or reposition, oldest first. A seek or a
    /// rewind begins a new version, and the partition then ignores offsets of the old one.
    before: Vec<(Arc<PartitionTopicInfo>, u64, i64)>,
    /// The batch of `process_batch`, until its handler succeeds. Its offsets are in `before`.
    ///
    /// Unless `process_batch` retries the batch, the next call fetches it again instead of consuming it. That needs no
    /// destructor, so not even a leaked future can lose the batch.
    pub(super) unprocessed: Vec<Message>,
}

impl HandedOut {
    /// Records that all messages of the open chunk before `next` were returned.
    #[inline]
    pub(crate) fn note(&mut self, next: i64) {
        self.present = Some(next);
    }

    /// Records that the partition skips forward to `offset`, once the messages returned so far are consumed.
    pub(crate) fn reposition(&mut self, info: Arc<PartitionTopicInfo>, version: u64, offset: i64) {
        self.before.push((info, version, offset));
    }

    /// Moves the offset of the open chunk to `before`, as when the stream closes that chunk.
    pub(crate) fn leave(&mut self, chunk: &ChunkReader) {
        if let Some(next) = self.present.take() {
            let info = Arc::clone(chunk.info());
            self.before.push((info, chunk.position_version(), next));
        }
    }

    /// Keeps the last `batch` from being consumed.
    pub(crate) fn withhold(&mut self, batch: Vec<Message>, present: Option<&ChunkReader>) {
        present.into_iter().for_each(|chunk| self.leave(chunk));
        // To stay fast, `mark_consumed` looks for an unprocessed batch only if `before` has entries.
        debug_assert!(!self.before.is_empty(), "a batch has no offsets");
        self.unprocessed = batch;
    }

    /// Moves each partition back to its first message in `unprocessed` or `rest`, to fetch it again from there.
    ///
    /// Consumes the earlier messages of those partitions.
    pub(crate) fn rewind(&mut self, rest: &[Message], present: Option<&ChunkReader>) {
        present.into_iter().for_each(|chunk| self.leave(chunk));
        let unprocessed = mem::take(&mut self.unprocessed);
        let mut all = Vec::from_iter(unprocessed.iter().chain(rest));
        // `rest` can have any order. `forget` succeeds once per partition, so its lowest offset must come first.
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

    /// Removes the offsets of a partition and position version from `before`. Returns whether there were any.
    fn forget(&mut self, info: &Arc<PartitionTopicInfo>, version: u64) -> bool {
        let count = self.before.len();
        self.before
            .retain(|(of, at, _)| !(Arc::ptr_eq(of, info) && *at == version));
        self.before.len() < count
    }

    /// Passes the offsets to their partitions as returned, for an async batch, which is returned after it is collected.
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
        // Take out an unprocessed batch first, so that it is not consumed.
        self.rewind(&[], None);
        for (info, version, next) in self.before.drain(..) {
            info.mark_consumed(next, version);
        }
    }
}

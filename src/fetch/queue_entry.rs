//! The entries in the queue of a stream.

use std::sync::Arc;

use crate::error::StreamError;
use crate::fetch::buffer_pool::PooledBuffer;
use crate::fetch::chunk_queue::Charge;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::protocol::AbortedTransactions;

/// A message set from a fetcher, or a part of a large one.
#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) info: Arc<PartitionTopicInfo>,
    /// Position epoch of `info` at the time of the request.
    pub(crate) epoch: u64,
    /// The requested offset. The set may begin before it.
    pub(crate) fetch_offset: i64,
    /// Whether an entry is known to begin at `fetch_offset`. If not, the first messages may be before it.
    pub(crate) begins_entry: bool,
    /// Whether more of the same message set follows. Only the last part counts for `queued.max.message.chunks`.
    pub(crate) is_continued: bool,
    pub(crate) high_watermark: Option<i64>,
    pub(crate) message_set: PooledBuffer,
    /// Aborted transactions in the set, which are not delivered.
    pub(crate) aborted: AbortedTransactions,
    /// The room in the queue, until the stream has processed the set.
    pub(crate) charge: Charge,
}

impl Chunk {
    /// Returns the size before decompression.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = self.message_set.bytes_with_marks();
        bytes.saturating_add(self.aborted.bytes())
    }
}

/// Why fetching has stopped. Queued after the messages before the stop.
#[derive(Debug)]
pub(crate) struct Halt {
    pub(crate) info: Arc<PartitionTopicInfo>,
    pub(crate) epoch: u64,
    /// The fetch position. `None` if no offset is stored.
    pub(crate) offset: Option<i64>,
    pub(crate) error: Box<StreamError>,
}

#[derive(Debug)]
pub(crate) enum QueueEntry {
    Messages(Chunk),
    /// The following messages of `info` begin at `offset`, which can be lower or higher.
    Reposition {
        info: Arc<PartitionTopicInfo>,
        epoch: u64,
        offset: i64,
    },
    Halt(Halt),
}

impl QueueEntry {
    /// Whether this is a message set, or its last part.
    pub(super) fn ends_set(&self) -> bool {
        matches!(self, Self::Messages(chunk) if !chunk.is_continued)
    }
}

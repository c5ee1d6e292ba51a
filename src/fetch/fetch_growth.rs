//! Measures a response, to adapt the fetch sizes of its partitions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::ConsumerConfig;
use crate::fetch::chunk_queue::{ChunkQueue, StreamPace};
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::partition_topic_info::fetch_size::{FetchTimes, StreamProgress};
use crate::fetch::requested_partitions::RequestedPartition;

/// The times of one response, the progress of its streams, and its full message sets.
pub(super) struct FetchGrowth {
    /// The time of the request.
    sent: Instant,
    /// The time from then to the first partition of the response.
    wait: Option<Duration>,
    /// By the address of their queue.
    streams: HashMap<*const ChunkQueue, StreamProgress>,
    full: Vec<Arc<PartitionTopicInfo>>,
}

impl FetchGrowth {
    pub(super) fn start() -> Self {
        Self {
            sent: Instant::now(),
            wait: None,
            streams: HashMap::new(),
            full: Vec::new(),
        }
    }

    /// Records that the response has begun.
    pub(super) fn end_wait(&mut self) {
        self.wait.get_or_insert_with(|| self.sent.elapsed());
    }

    /// Records the pace of a stream, before a chunk is added to its queue.
    pub(super) fn observe(&mut self, queue: &Arc<ChunkQueue>) {
        let pace = queue.stream_pace();
        // Later chunks often find the stream busy with the first ones, which is no reason to shrink.
        let stream = self
            .streams
            .entry(Arc::as_ptr(queue))
            .or_insert(StreamProgress {
                is_lagging: pace == StreamPace::Lagging,
                waits: 0,
            });
        stream.waits += u32::from(pace == StreamPace::Waiting);
    }

    /// Records a message set of `bytes`. After one that is not full, the partition has the configured fetch size.
    pub(super) fn record(&mut self, requested: &RequestedPartition, bytes: usize) {
        // Some brokers send only complete entries, so a full set can be smaller than requested.
        if bytes > usize::try_from(requested.fetch_size / 2).unwrap_or(0) {
            self.full.push(Arc::clone(&requested.info));
        } else {
            requested.info.fetch_size().reset();
        }
    }

    /// Adapts the fetch size of each partition with a full message set.
    pub(super) fn finish(self, config: &ConsumerConfig) {
        let times = FetchTimes {
            wait: self.wait.unwrap_or_default(),
            total: self.sent.elapsed(),
        };
        for info in self.full {
            if let Some(&stream) = self.streams.get(&Arc::as_ptr(info.queue())) {
                let room = info.queue().max_bytes();
                info.fetch_size().adapt(config, times, stream, room);
            }
        }
    }
}

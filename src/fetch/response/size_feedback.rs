//! Measures a response, so that each partition can adapt the size of its next fetch.
//!
//! Suppose that we have requested 1 MiB. A message set of 100 KiB is *short*, and we report that at once. One of
//! 900 KiB is *full*, so a larger fetch may be faster. That depends on the duration of the whole response, and on
//! whether the stream keeps up, so we report full sets at the end. `partition::fetch_size` has the rule itself.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::ConsumerConfig;
use crate::fetch::request::RequestedPartition;
use crate::partition::{FullSet, SetSize, StreamProgress};
use crate::queue::{ChunkQueue, PartitionTopicInfo, QueueId, StreamPace};
use crate::sync;

/// The measurements of one response.
pub(super) struct SizeFeedback<'a> {
    config: &'a ConsumerConfig,
    /// The time of the request.
    sent: Instant,
    /// The time from then to the first partition of the response.
    wait: Option<Duration>,
    /// The partitions with a full message set.
    full: Vec<Arc<PartitionTopicInfo>>,
    /// How well the streams have kept up.
    streams: HashMap<QueueId, StreamProgress>,
}

impl<'a> SizeFeedback<'a> {
    /// Starts the clock for a request that is about to be sent.
    pub(super) fn start(config: &'a ConsumerConfig) -> Self {
        Self {
            config,
            sent: sync::now(),
            wait: None,
            full: Vec::new(),
            streams: HashMap::new(),
        }
    }

    pub(super) fn time_since_request(&self) -> Duration {
        sync::now() - self.sent
    }

    /// Records that the header of a partition has arrived.
    pub(super) fn on_partition(&mut self) {
        if self.wait.is_none() {
            self.wait = Some(self.time_since_request());
        }
    }

    /// Records that a message set of `bytes` has arrived.
    pub(super) fn on_set(&mut self, requested: &RequestedPartition, bytes: usize) {
        // Some brokers send only complete entries, so a full set can be smaller than requested.
        if bytes > usize::try_from(requested.fetch_size / 2).unwrap_or(0) {
            self.full.push(Arc::clone(&requested.info));
        } else {
            self.report(&requested.info, SetSize::Short);
        }
    }

    /// Records whether a stream waits for messages or is lagging, before a chunk is added to its queue.
    pub(super) fn on_chunk(&mut self, queue: &ChunkQueue) {
        let pace = queue.stream_pace();
        // Only the first chunk of a response can show a lag. Later ones often find the stream busy with the first,
        // which is no reason to shrink the fetch size.
        let first = StreamProgress {
            is_lagging: pace == StreamPace::Lagging,
            waits: 0,
        };
        let stream = self.streams.entry(queue.id()).or_insert(first);
        stream.waits += u32::from(pace == StreamPace::Waiting);
    }

    /// Reports the full sets to their partitions, after a response that took `total`.
    pub(super) fn report_full_sets(&self, total: Duration) {
        for info in &self.full {
            if let Some(&stream) = self.streams.get(&info.queue().id()) {
                let set = FullSet {
                    wait: self.wait.unwrap_or_default(),
                    total,
                    stream,
                    room: info.queue().max_bytes(),
                };
                self.report(info, SetSize::Full(set));
            }
        }
    }

    pub(super) fn report(&self, info: &Arc<PartitionTopicInfo>, size: SetSize) {
        info.with_state(|state| state.size.on_response(size, self.config));
    }
}

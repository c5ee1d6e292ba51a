//! The partitions of a fetcher that wait for room, in one line for each queue.

use std::collections::BTreeMap;
use std::mem;

use indexmap::IndexMap;

use crate::cluster::TopicPartition;
use crate::queue::{PartitionTopicInfo, QueueId};

/// The partitions of one queue, by their place.
pub(super) type Line = BTreeMap<u64, TopicPartition>;

/// The lines of a fetcher. A partition keeps its place outside its line, so after a pause or a seek it is first.
#[derive(Default)]
pub(super) struct Lines {
    lines: IndexMap<QueueId, Line>,
    /// The number of places so far.
    places: u64,
}

impl Lines {
    /// Returns a place after all others, in all lines.
    pub(super) fn last_place(&mut self) -> u64 {
        self.places += 1;
        self.places
    }

    pub(super) fn join(&mut self, info: &PartitionTopicInfo, place: u64) {
        let line = self.lines.entry(info.queue().id()).or_default();
        line.insert(place, info.topic_partition().clone());
    }

    pub(super) fn leave(&mut self, info: &PartitionTopicInfo, place: u64) {
        if let Some(line) = self.lines.get_mut(&info.queue().id()) {
            line.remove(&place);
        }
    }

    pub(super) fn take(&mut self) -> IndexMap<QueueId, Line> {
        mem::take(&mut self.lines)
    }

    pub(super) fn put_back(&mut self, queue: QueueId, line: Line) {
        self.lines.insert(queue, line);
    }
}

//! Keeps the offsets of a connector without a group.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StartOffset, StoredOffsets};

/// An offset store that starts empty and ends with its connector.
#[derive(Default)]
pub(crate) struct MemoryOffsets(Mutex<HashMap<TopicPartition, i64>>);

impl OffsetStore for MemoryOffsets {
    fn fetch(&self, partitions: &[TopicPartition], _: &OffsetCall) -> Result<StoredOffsets, Error> {
        let stored = self.0.lock();
        let start = |partition: &TopicPartition| {
            Some((partition.clone(), StartOffset::At(*stored.get(partition)?)))
        };
        Ok(partitions.iter().filter_map(start).collect())
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        _: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        self.0.lock().extend(offsets.iter().cloned());
        Ok(offsets.iter().map(|_| Ok(())).collect())
    }
}

//! Keeps the offsets of a connector without a group.

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;

use crate::cluster::{LogOrigin, TopicPartition};
use crate::error::Error;
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StartOffset, StoredOffsets};
use crate::topics::Position;

/// An offset store that ends with its connector. It starts empty, unless a scan fills it from a checkpoint.
#[derive(Default)]
pub(crate) struct MemoryOffsets(Mutex<HashMap<TopicPartition, Position>>);

impl MemoryOffsets {
    pub(crate) fn fill(&self, entries: impl IntoIterator<Item = (TopicPartition, Position)>) {
        self.0.lock().extend(entries);
    }

    pub(crate) fn offsets(&self) -> BTreeMap<TopicPartition, i64> {
        let entries = self.0.lock();
        let offsets = entries
            .iter()
            .map(|(partition, it)| (partition.clone(), it.offset));
        offsets.collect()
    }
}

impl OffsetStore for MemoryOffsets {
    fn fetch(&self, partitions: &[TopicPartition], _: &OffsetCall) -> Result<StoredOffsets, Error> {
        let entries = self.0.lock();
        let mut stored = StoredOffsets::default();
        for (partition, entry) in partitions.iter().filter_map(|it| entries.get_key_value(it)) {
            let origin = LogOrigin {
                leader_epoch: entry.leader_epoch,
                ..LogOrigin::default()
            };
            stored.origins.insert(partition.clone(), origin);
            stored
                .offsets
                .insert(partition.clone(), StartOffset::At(entry.offset));
        }
        Ok(stored)
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        _: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let positions = offsets
            .iter()
            .map(|(it, at)| (it.clone(), Position::at(*at)));
        self.fill(positions);
        Ok(offsets.iter().map(|_| Ok(())).collect())
    }
}

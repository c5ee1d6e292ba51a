//! The offsets that a coordinator has read from the offsets topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::log::replica_log::{ReplicaLog, StoredEntry};
use crate::embedded::broker::log::transaction_batch::{TransactionBatch, TransactionMarker};
use crate::embedded::broker::requests::offset_record::{OffsetKey, OffsetValue};
use crate::protocol::MessageSet;

/// Each offset with its position in the log.
type Commits = BTreeMap<OffsetKey, (i64, OffsetValue)>;

/// The offsets in one partition of the offsets topic.
#[derive(Debug, Default)]
pub(crate) struct LoadedOffsets {
    /// The start of the leader's term, and its epoch. A truncation changes the epoch.
    leadership: Option<(Instant, i32)>,
    /// The position of the first unread message.
    next: i64,
    /// The number of records that were read, including outdated ones and tombstones.
    records: usize,
    offsets: Commits,
    /// The offsets of open transactions, by producer id.
    pending: BTreeMap<i64, Commits>,
}

/// The effect of [`LoadedOffsets::catch_up`].
pub(crate) enum CacheChange {
    /// The cache was rebuilt from the whole log.
    Loaded {
        offsets: usize,
        records: usize,
    },
    /// The records at these positions were added.
    Extended {
        first: i64,
        last: i64,
    },
    Unchanged,
}

impl LoadedOffsets {
    /// Reads a log up to the offset `end`.
    pub(crate) fn of(log: &ReplicaLog, end: i64) -> Self {
        let mut loaded = Self::default();
        loaded.read(log, end);
        loaded
    }

    /// Reads the new messages below the high watermark. Starts again after a change of the leader or its epoch.
    ///
    /// In Kafka 0.10.2: `GroupMetadataManager.putCacheCallback` and `GroupMetadataManager.loadGroupsForPartition`.
    #[doc(alias(
        "GroupMetadataManager.putCacheCallback",
        "GroupMetadataManager.loadGroupsForPartition"
    ))]
    pub(crate) fn catch_up(&mut self, partition: &Partition) -> CacheChange {
        let leadership = Some((partition.term().1, partition.leader_epoch));
        let starts_again = self.leadership != leadership;
        if starts_again {
            *self = Self {
                leadership,
                ..Self::default()
            };
        }
        let first = self.next;
        if let Some(log) = partition.leading_log() {
            self.read(log, partition.high_watermark);
        }
        if starts_again {
            CacheChange::Loaded {
                offsets: self.offsets.len(),
                records: self.records,
            }
        } else if self.next > first {
            let last = self.next - 1;
            CacheChange::Extended { first, last }
        } else {
            CacheChange::Unchanged
        }
    }

    /// Removes the metadata of the commit at `position`. The log has an empty text in place of a missing one.
    pub(crate) fn clear_metadata(&mut self, key: &OffsetKey, position: i64) {
        if let Some((_, stored)) = self.offsets.get_mut(key).filter(|it| it.0 == position) {
            stored.metadata = None;
        }
    }

    /// Returns the keys of all committed and pending offsets.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &OffsetKey> {
        self.offsets.keys().chain(self.pending_keys())
    }

    /// Returns the committed offsets of a group, each with its position in the log.
    pub(crate) fn of_group(&self, group: &str) -> BTreeMap<TopicPartition, (i64, OffsetValue)> {
        let offsets = self.offsets.iter().filter(|(key, _)| key.group == group);
        offsets
            .map(|(key, commit)| (key.topic_partition.clone(), commit.clone()))
            .collect()
    }

    /// Returns the partitions for which an open transaction has an offset of the group.
    pub(crate) fn pending_of(&self, group: &str) -> BTreeSet<TopicPartition> {
        let keys = self.pending_keys().filter(|key| key.group == group);
        keys.map(|key| key.topic_partition.clone()).collect()
    }

    fn pending_keys(&self) -> impl Iterator<Item = &OffsetKey> {
        self.pending.values().flat_map(BTreeMap::keys)
    }

    fn read(&mut self, log: &ReplicaLog, end: i64) {
        let entries = log.entries_from(self.next).into_iter();
        for entry in entries.take_while(|entry| entry.last_offset < end) {
            self.next = entry.last_offset.saturating_add(1);
            let batch = TransactionBatch::of(&entry.bytes);
            match batch.and_then(|it| Some((it.producer_id, it.marker?))) {
                Some((producer_id, marker)) => self.end_transaction(producer_id, marker),
                None => self.apply(entry, batch.map(|it| it.producer_id)),
            }
        }
    }

    /// Applies the messages of an entry, and skips unreadable ones.
    fn apply(&mut self, entry: StoredEntry, producer_id: Option<i64>) {
        for message in MessageSet::from(entry.bytes).messages() {
            let Ok(message) = message else {
                warn!("skipped an unreadable message in {OFFSETS_TOPIC}");
                continue;
            };
            self.records += 1;
            let key = OffsetKey::decode(message.key.as_deref().unwrap_or_default());
            let Ok(Some(key)) = key else {
                continue;
            };
            match message.value.as_deref().map(OffsetValue::decode) {
                None => {
                    for commits in self.pending.values_mut().chain([&mut self.offsets]) {
                        commits.remove(&key);
                    }
                }
                Some(Ok(Some(stored))) => {
                    let commits = match producer_id {
                        Some(id) => self.pending.entry(id).or_default(),
                        None => &mut self.offsets,
                    };
                    commits.insert(key, (message.offset, stored));
                }
                Some(_) => warn!("skipped an unreadable offset of {}", key.topic_partition),
            }
        }
    }

    /// As in Kafka: a pending offset does not replace one that follows it in the log.
    fn end_transaction(&mut self, producer_id: i64, marker: TransactionMarker) {
        let pending = self.pending.remove(&producer_id);
        let committed = pending.filter(|_| marker == TransactionMarker::Commit);
        for (key, commit) in committed.into_iter().flatten() {
            if self.offsets.get(&key).is_none_or(|it| it.0 < commit.0) {
                self.offsets.insert(key, commit);
            }
        }
    }
}

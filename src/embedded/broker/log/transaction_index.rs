//! The transactions in the log of one replica.

use std::collections::BTreeMap;

use crate::embedded::broker::log::transaction_batch::{TransactionBatch, TransactionMarker};
use crate::protocol::AbortedTransaction;

/// The offsets at which transactions begin and end. As in Kafka, they remain when their messages are deleted.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionIndex {
    /// The first offset of each transaction without a marker, by producer id.
    open: BTreeMap<i64, i64>,
    /// In the order of their markers.
    ended: Vec<EndedTransaction>,
}

#[derive(Clone, Copy, Debug)]
struct EndedTransaction {
    producer_id: i64,
    first_offset: i64,
    marker_offset: i64,
    marker: TransactionMarker,
}

impl TransactionIndex {
    /// Records the next entry of the log.
    pub(crate) fn append(&mut self, entry: &[u8]) {
        let Some(batch) = TransactionBatch::of(entry) else {
            return;
        };
        let (producer_id, offset) = (batch.producer_id, batch.first_offset);
        let first_offset = *self.open.entry(producer_id).or_insert(offset);
        if let Some(marker) = batch.marker {
            self.open.remove(&producer_id);
            self.ended.push(EndedTransaction {
                producer_id,
                first_offset,
                marker_offset: offset,
                marker,
            });
        }
    }

    /// Forgets the entries from `offset` on. A transaction that loses its marker is open again.
    pub(crate) fn truncate(&mut self, offset: i64) {
        while let Some(lost) = self.ended.pop_if(|it| it.marker_offset >= offset) {
            self.open.insert(lost.producer_id, lost.first_offset);
        }
        self.open.retain(|_, first_offset| *first_offset < offset);
    }

    /// Makes this index equal to that of `leader`. Our markers before `offset` are right, so they are not copied.
    pub(crate) fn copy_from(&mut self, leader: &Self, offset: i64) {
        self.truncate(offset);
        let last = self.ended.last();
        let next = last.map_or(0, |it| it.marker_offset.saturating_add(1));
        self.ended.extend(leader.ended_from(next));
        self.open.clone_from(&leader.open);
    }

    pub(crate) fn is_open(&self, producer_id: i64) -> bool {
        self.open.contains_key(&producer_id)
    }

    /// Returns the lowest offset of the transactions without a marker below `high_watermark`.
    pub(crate) fn first_unstable(&self, high_watermark: i64) -> Option<i64> {
        let unreplicated = self.ended_from(high_watermark).map(|it| it.first_offset);
        self.open.values().copied().chain(unreplicated).min()
    }

    /// Returns the aborted transactions that end at `offset` or later.
    pub(crate) fn aborted_from(&self, offset: i64) -> Vec<AbortedTransaction> {
        self.ended_from(offset)
            .filter(|it| it.marker == TransactionMarker::Abort)
            .map(|transaction| AbortedTransaction {
                producer_id: transaction.producer_id,
                first_offset: transaction.first_offset,
            })
            .collect()
    }

    fn ended_from(&self, offset: i64) -> impl Iterator<Item = &EndedTransaction> {
        let first = self.ended.partition_point(|it| it.marker_offset < offset);
        self.ended.iter().skip(first)
    }
}

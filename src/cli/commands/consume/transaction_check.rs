//! Finds the open transactions at which a run without an end has timed out.
//!
//! With `read_committed`, a transaction hides all later messages of its partition, which then looks like one that was
//! read to its end. The rule for a transaction that seems to hang is that of a job.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use kafka_zk_consumer::for_kzc::{self, HIDES_MESSAGES, counted};
use kafka_zk_consumer::{ConsumerConnector, TopicPartition};
use parking_lot::Mutex;

use crate::cli::exit_error::ExitError;
use crate::cli::terminal::warning_kind::{WarningKind, warning};

const CHECKING: &str = "checking for open transactions";

/// A transaction that hides the rest of a log from the run.
#[derive(Clone, Debug)]
pub(super) struct HidingTransaction {
    partition: TopicPartition,
    /// The offset of its first message.
    offset: i64,
    /// The offsets that the run cannot read. A tail can have begun after `offset`.
    hidden: Range<i64>,
    seems_to_hang: bool,
}

impl HidingTransaction {
    pub(super) fn warn(&self) {
        let count = self.hidden.end.abs_diff(self.hidden.start);
        warning!(
            WarningKind::OpenTransaction,
            "the transaction at offset {} of {} is open, and hides {}",
            self.offset,
            self.partition,
            counted(count, "offset")
        );
    }

    /// Returns the error of a run that ends here, if the transaction seems to hang.
    pub(super) fn error(&self) -> Option<String> {
        self.seems_to_hang
            .then(|| still_open(&self.partition, self.offset))
    }
}

/// Returns the error of a run that has timed out at the transaction at `offset`.
pub(super) fn still_open(partition: &TopicPartition, offset: i64) -> String {
    format!("{partition}: the transaction at offset {offset} is still open, and {HIDES_MESSAGES}")
}

/// Finds the transactions that hide messages from a connector.
pub(super) struct TransactionCheck {
    connector: ConsumerConnector,
    /// The offsets of the group before the run.
    stored: BTreeMap<TopicPartition, i64>,
    /// The result of the last requests, and the positions for which it holds.
    known: Mutex<(BTreeMap<TopicPartition, i64>, Vec<HidingTransaction>)>,
}

/// From the position to the high watermark, for each partition in which they differ.
type UnreadOffsets = BTreeMap<TopicPartition, Range<i64>>;

impl TransactionCheck {
    /// Call it before the streams are read.
    pub(super) fn new(connector: &ConsumerConnector, moves_group: bool) -> Self {
        let mut stored = BTreeMap::new();
        // Without commits, each run would start before the same transaction, and none would fail.
        if moves_group {
            let partitions = connector.stats().partitions.into_iter();
            stored.extend(partitions.filter_map(|it| Some((it.topic_partition, it.committed?))));
        }
        Self {
            connector: connector.clone(),
            stored,
            known: Mutex::default(),
        }
    }

    /// Returns the transactions, or fails after `limit`.
    ///
    /// Sends no request if all partitions are at their high watermarks.
    pub(super) fn find(&self, limit: Duration) -> Result<Vec<HidingTransaction>, ExitError> {
        let unread = self.unread_offsets();
        if unread.is_empty() {
            return Ok(Vec::new());
        }
        // A transaction counts as open until the run has passed it. Otherwise the run could end between the commit of
        // the transaction and the delivery of its messages.
        let positions =
            BTreeMap::from_iter(unread.iter().map(|(name, it)| (name.clone(), it.start)));
        let (known_for, known) = self.known.lock().clone();
        if known_for == positions {
            return Ok(known);
        }
        let found = self.request_within(&unread, limit)?;
        *self.known.lock() = (positions, found.clone());
        Ok(found)
    }

    fn unread_offsets(&self) -> UnreadOffsets {
        let partitions = self.connector.stats().partitions.into_iter();
        partitions
            .filter(|it| !it.is_denied())
            .filter_map(|it| Some((it.topic_partition, it.position?..it.high_watermark?)))
            .filter(|(_, offsets)| !offsets.is_empty())
            .collect()
    }

    fn request_within(
        &self,
        unread: &UnreadOffsets,
        limit: Duration,
    ) -> Result<Vec<HidingTransaction>, ExitError> {
        let ends = BTreeMap::from_iter(unread.iter().map(|(name, it)| (name.clone(), it.end)));
        let deadline = Instant::now() + limit;
        let open = for_kzc::open_transactions(&self.connector, &ends, &self.stored, deadline);
        let Some(open) = open.map_err(|error| ExitError::runtime(CHECKING, &error))? else {
            return Err(ExitError::Runtime(format!(
                "{CHECKING}: a broker has not responded within {} s",
                limit.as_secs()
            )));
        };
        let mut found = Vec::new();
        for (partition, unread) in unread {
            let Some(&(offset, seems_to_hang)) = open.get(partition) else {
                continue;
            };
            if seems_to_hang {
                log::info!("the transaction at offset {offset} of {partition} seems to hang");
            }
            found.push(HidingTransaction {
                partition: partition.clone(),
                offset,
                hidden: unread.start.max(offset)..unread.end,
                seems_to_hang,
            });
        }
        Ok(found)
    }
}

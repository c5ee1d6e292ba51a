//! The transactions that a test writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::embedded::broker::control::cluster_state::{
    ClusterState, SharedState, missing_partition, partition_of,
};
use crate::embedded::broker::log::append_rules::AppendSource;
use crate::embedded::broker::log::replica_log::ReplicaLog;
use crate::embedded::broker::log::transaction_batch::{
    FIRST_PRODUCER_ID, TransactionMarker, transactional,
};
use crate::embedded::broker::requests::offset_record::{OffsetKey, OffsetValue, record_set};
use crate::embedded::broker_version::BrokerVersion;
use crate::embedded::local_producer::append;
use crate::error::Error;
use crate::protocol::{MessageFormat, MessageSet, NewMessage, RequiredAcks};
use crate::sync::unix_millis;

/// Identifies a transaction of an embedded cluster.
///
/// It stays valid for the next cluster on the same data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId {
    producer_id: i64,
}

/// Replaces Kafka's transaction coordinator. The logs record in which partitions a transaction is open.
#[derive(Debug)]
pub(crate) struct Transactions {
    shared: Arc<SharedState>,
    next_producer_id: AtomicI64,
    /// Locked after the state, so that no message follows the marker of its transaction.
    ended: Mutex<BTreeMap<TransactionId, TransactionMarker>>,
}

impl Transactions {
    pub(crate) fn new(shared: Arc<SharedState>) -> Self {
        // The time keeps the ids apart from those of an earlier cluster on the same data folder.
        let first = FIRST_PRODUCER_ID.saturating_add(unix_millis().saturating_mul(1_000_000));
        Self {
            shared,
            next_producer_id: AtomicI64::new(first),
            ended: Mutex::default(),
        }
    }

    pub(crate) fn begin(&self) -> Result<TransactionId, Error> {
        self.shared.read(check_support)?;
        let producer_id = self.next_producer_id.fetch_add(1, Ordering::Relaxed);
        Ok(TransactionId { producer_id })
    }

    pub(crate) fn produce<'a>(
        &self,
        id: TransactionId,
        tp: TopicPartition,
        messages: impl IntoIterator<Item = NewMessage<'a>>,
    ) -> Result<i64, Error> {
        let mut builder = transactional(id.producer_id);
        for (message, offset) in messages.into_iter().zip(0..) {
            builder.add(offset, &message)?;
        }
        let set = builder.build()?;
        self.append(id, |_| Ok((tp, set)))
    }

    /// Appends a pending offset. The offsets topic must exist.
    pub(crate) fn commit_offset(
        &self,
        id: TransactionId,
        key: OffsetKey,
        offset: i64,
    ) -> Result<(), Error> {
        let value = OffsetValue {
            offset,
            leader_epoch: None,
            metadata: None,
            commit_timestamp: unix_millis(),
            expire_timestamp: i64::MAX,
        };
        let appended = self.append(id, |state| {
            if state.partition(&key.topic_partition).is_none() {
                return Err(missing_partition(&key.topic_partition));
            }
            let tp = partition_of(state, &key.group);
            let schema = state.common_version().behaviour().offset_record;
            let set = record_set(transactional(id.producer_id), &[(key, Some(value))], schema);
            let reason = || format!("its name has more than {} bytes", i16::MAX);
            let set = set.ok_or_else(|| Error::invalid_argument("group", reason()))?;
            Ok((tp, set))
        });
        appended.map(drop)
    }

    /// Appends `marker` to each partition in which the transaction is open.
    pub(crate) fn end(&self, id: TransactionId, marker: TransactionMarker) -> Result<(), Error> {
        let markers = |state: &mut ClusterState| {
            check_support(state)?;
            let first = *self.ended.lock().entry(id).or_insert(marker);
            if first != marker {
                return Err(ended(first));
            }
            let set = marker.encode(id.producer_id, unix_millis())?;
            let is_open = |log: &ReplicaLog| log.transactions().is_open(id.producer_id);
            let partitions = state.partitions();
            let open = partitions.filter(|(_, it)| it.leading_log().is_some_and(is_open));
            Ok(open.map(|(tp, _)| (tp, set.clone())).collect())
        };
        let source = AppendSource::Marker;
        append(&self.shared, source, RequiredAcks::All, markers).map(drop)
    }

    fn append(
        &self,
        id: TransactionId,
        set: impl FnOnce(&ClusterState) -> Result<(TopicPartition, MessageSet), Error>,
    ) -> Result<i64, Error> {
        let sets = |state: &mut ClusterState| {
            check_support(state)?;
            match self.ended.lock().get(&id) {
                Some(marker) => Err(ended(*marker)),
                None => Ok(vec![set(state)?]),
            }
        };
        let source = AppendSource::Producer;
        append(&self.shared, source, RequiredAcks::All, sets)
    }
}

fn check_support(state: &ClusterState) -> Result<(), Error> {
    state.check_version(BrokerVersion::V0_11_0, "transactions")?;
    let mut brokers = state.brokers.keys();
    match brokers.find(|id| state.message_format(**id) < MessageFormat::V2) {
        None => Ok(()),
        Some(id) => Err(Error::invalid_argument(
            "message format",
            format!(
                "broker {id} cannot store transactions; use MessageFormat::V2, \
                 or restart the broker again after an upgrade"
            ),
        )),
    }
}

fn ended(marker: TransactionMarker) -> Error {
    let outcome = match marker {
        TransactionMarker::Abort => "aborted",
        TransactionMarker::Commit => "committed",
    };
    let reason = format!("it is {outcome} already; call begin_transaction for a new one");
    Error::invalid_argument("transaction", reason)
}

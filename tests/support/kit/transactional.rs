//! Transactions and the expiry of offsets, on embedded and on real brokers.

use std::thread;
use std::time::Duration;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{EmbeddedCluster, TransactionId};
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{NewMessage, OffsetCommitPartition, OffsetCommitRequest};

use super::Coordinators;
use crate::support::{KRaftNode, LIMIT, RecordBatch, Transaction, wait_until};

/// The error code UNSTABLE_OFFSET_COMMIT.
pub(crate) const UNSTABLE: i16 = 88;

pub(crate) const WEEK: Duration = Duration::from_hours(7 * 24);

/// A topic and the number of a partition.
pub(crate) type Place<'a> = (&'a str, i32);

/// Kafka 4.4. The first broker leads the partitions and coordinates the groups.
pub(crate) trait Transactional: Coordinators {
    type Open;

    fn begin(&self, name: &str) -> Self::Open;

    /// Appends a batch of two messages with this timestamp.
    fn send(&self, transaction: &mut Self::Open, place: Place<'_>, timestamp: i64);

    fn send_offset(&self, transaction: &mut Self::Open, group: &str, place: Place<'_>, offset: i64);

    /// Real brokers append the markers after the call.
    fn commit(&self, transaction: Self::Open);

    fn abort(&self, transaction: Self::Open);

    /// Lets half of the retention time of offsets pass.
    fn pass_half_retention(&self);

    fn client(&self) -> SimpleConsumer {
        let address = self.servers()[0].parse().unwrap();
        SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap()
    }

    /// Commits an offset without joining the group.
    fn commit_outside(&self, group: &str, (topic, partition): Place<'_>, offset: i64) {
        let request = OffsetCommitRequest {
            group: group.to_owned(),
            partitions: vec![OffsetCommitPartition {
                topic_partition: TopicPartition::new(topic, partition),
                offset,
                timestamp: None,
                metadata: None,
            }],
            ..OffsetCommitRequest::default()
        };
        let client = self.client();
        wait_until(LIMIT, "a commit", || {
            client.find_coordinator(group).unwrap();
            let response = client
                .commit_offsets(&request, OffsetsStorage::Kafka)
                .unwrap();
            response.partitions[0].error.is_none()
        });
    }

    /// Returns the stable offset of a group, or -1, and the error code.
    fn stable_offset(&self, group: &str, place: Place<'_>) -> (i64, i16) {
        self.open().group_offset(group, place, true).unwrap()
    }
}

impl Transactional for KRaftNode {
    type Open = Transaction;

    fn begin(&self, name: &str) -> Transaction {
        Transaction::begin(&self.address(), name)
    }

    fn send(&self, transaction: &mut Transaction, (topic, partition): Place<'_>, timestamp: i64) {
        let batch = RecordBatch::of(&["a", "b"]).at(timestamp);
        transaction.send(topic, partition, &batch);
    }

    fn send_offset(
        &self,
        transaction: &mut Transaction,
        group: &str,
        place: Place<'_>,
        offset: i64,
    ) {
        transaction.send_offset(group, place.0, place.1, offset);
    }

    fn commit(&self, transaction: Transaction) {
        transaction.commit();
    }

    fn abort(&self, transaction: Transaction) {
        transaction.abort();
    }

    /// Needs [`KRaftNode::start_expiring`].
    fn pass_half_retention(&self) {
        thread::sleep(Duration::from_secs(30));
    }
}

impl Transactional for EmbeddedCluster {
    type Open = TransactionId;

    fn begin(&self, _: &str) -> TransactionId {
        self.begin_transaction().unwrap()
    }

    fn send(&self, id: &mut TransactionId, (topic, partition): Place<'_>, timestamp: i64) {
        let messages = [b"a", b"b"].map(|value| NewMessage {
            value: Some(value),
            timestamp: Some(timestamp),
            ..NewMessage::default()
        });
        self.produce_in_transaction(*id, topic, partition, messages)
            .unwrap();
    }

    fn send_offset(&self, id: &mut TransactionId, group: &str, place: Place<'_>, offset: i64) {
        self.commit_offset_in_transaction(*id, group, place.0, place.1, offset)
            .unwrap();
    }

    fn commit(&self, id: TransactionId) {
        self.commit_transaction(id).unwrap();
    }

    fn abort(&self, id: TransactionId) {
        self.abort_transaction(id).unwrap();
    }

    fn pass_half_retention(&self) {
        self.age_offsets(WEEK / 2).unwrap();
    }
}

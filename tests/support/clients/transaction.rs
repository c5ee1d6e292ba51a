//! Producer transactions (KIP-98) on a cluster of one broker.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use super::broker_connection::{Reply, check, put_string, put_topic};
use crate::support::{BrokerConnection, RecordBatch, wait_for};

const FIND_COORDINATOR: i16 = 10;
const INIT_PRODUCER_ID: i16 = 22;
const ADD_PARTITIONS_TO_TXN: i16 = 24;
const ADD_OFFSETS_TO_TXN: i16 = 25;
const END_TXN: i16 = 26;
const TXN_OFFSET_COMMIT: i16 = 28;

const LIMIT: Duration = Duration::from_mins(3);

/// A transaction, which is open until it is committed or aborted.
pub struct Transaction {
    broker: BrokerConnection,
    id: String,
    producer: i64,
    /// The next sequence number of each partition.
    sequences: BTreeMap<(String, i32), i32>,
}

impl Transaction {
    /// Starts a transaction with one batch. `id` must not have been used before.
    pub fn of(address: &str, id: &str, topic: &str, partition: i32, batch: &RecordBatch) -> Self {
        let mut transaction = Self::begin(address, id);
        transaction.send(topic, partition, batch);
        transaction
    }

    /// Starts an empty transaction. `id` must not have been used before.
    pub fn begin(address: &str, id: &str) -> Self {
        let mut broker = BrokerConnection::open(address).expect("connect to the broker");
        // The first transaction waits for the creation of its internal topic.
        let producer = wait_for(LIMIT, "a transaction coordinator", || {
            find_coordinator(&mut broker, id).ok()?;
            init_producer_id(&mut broker, id).ok()
        });
        Self {
            broker,
            id: id.to_owned(),
            producer,
            sequences: BTreeMap::new(),
        }
    }

    pub fn send(&mut self, topic: &str, partition: i32, batch: &RecordBatch) {
        self.add_partition(topic, partition)
            .expect("add a partition to a transaction");
        let sequence = self.sequences.entry((topic.into(), partition)).or_default();
        let encoded = batch.encode(Some((self.producer, *sequence)));
        *sequence += batch.count();
        self.broker
            .produce_batch(topic, partition, Some(&self.id), &encoded)
            .expect("append a batch of a transaction");
    }

    /// Stores a pending offset. The group must have a coordinator.
    pub fn send_offset(&mut self, group: &str, topic: &str, partition: i32, offset: i64) {
        let mut body = self.head();
        put_string(&mut body, group);
        self.broker
            .exchange(ADD_OFFSETS_TO_TXN, 0, &body)
            .and_then(error_after_throttle)
            .expect("add a group to a transaction");
        let mut body = Vec::new();
        put_string(&mut body, &self.id);
        put_string(&mut body, group);
        body.extend(self.producer.to_be_bytes());
        body.extend(0_i16.to_be_bytes());
        put_topic(&mut body, topic, partition);
        body.extend(offset.to_be_bytes());
        put_string(&mut body, "");
        self.broker
            .exchange(TXN_OFFSET_COMMIT, 0, &body)
            .and_then(error_of_partition)
            .expect("store an offset of a transaction");
    }

    pub fn commit(self) {
        self.end(true);
    }

    pub fn abort(self) {
        self.end(false);
    }

    /// The broker writes the markers after its response.
    fn end(mut self, is_committed: bool) {
        let mut body = self.head();
        body.push(u8::from(is_committed));
        self.broker
            .exchange(END_TXN, 0, &body)
            .and_then(error_after_throttle)
            .expect("end a transaction");
    }

    fn add_partition(&mut self, topic: &str, partition: i32) -> io::Result<()> {
        let mut body = self.head();
        put_topic(&mut body, topic, partition);
        error_of_partition(self.broker.exchange(ADD_PARTITIONS_TO_TXN, 0, &body)?)
    }

    /// Returns the transactional id, producer id and epoch.
    fn head(&self) -> Vec<u8> {
        let mut body = Vec::new();
        put_string(&mut body, &self.id);
        body.extend(self.producer.to_be_bytes());
        body.extend(0_i16.to_be_bytes());
        body
    }
}

fn find_coordinator(broker: &mut BrokerConnection, id: &str) -> io::Result<()> {
    let mut body = Vec::new();
    put_string(&mut body, id);
    body.push(1);
    error_after_throttle(broker.exchange(FIND_COORDINATOR, 1, &body)?)
}

fn init_producer_id(broker: &mut BrokerConnection, id: &str) -> io::Result<i64> {
    let mut body = Vec::new();
    put_string(&mut body, id);
    body.extend(600_000_i32.to_be_bytes());
    let mut reply = broker.exchange(INIT_PRODUCER_ID, 0, &body)?;
    reply.i32()?;
    check(reply.i16()?)?;
    reply.i64()
}

fn error_of_partition(mut reply: Reply) -> io::Result<()> {
    reply.i32()?;
    reply.i32()?;
    reply.string()?;
    reply.i32()?;
    reply.i32()?;
    check(reply.i16()?)
}

fn error_after_throttle(mut reply: Reply) -> io::Result<()> {
    reply.i32()?;
    check(reply.i16()?)
}

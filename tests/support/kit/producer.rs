//! Appends numbered messages all the time.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, unbounded};

use super::numbered;
use crate::runtime::{JoinHandle, receive_within, spawn};
use crate::support::{BrokerConnection, Cluster, LIMIT, POLL, RecordBatch, wait_until};

/// Appends numbered messages to each partition, one at a time, each acknowledged by all in-sync replicas.
///
/// Retries after a broker failure, so a number can occur twice in a row in the log.
/// A test can stop its brokers for any time, so [`LIMIT`] applies to the retries only from [`stop`](Self::stop) on.
pub(crate) struct NumberedProducer {
    stop: Vec<Sender<()>>,
    threads: Vec<JoinHandle<()>>,
    sent: Vec<Arc<AtomicI64>>,
}

impl NumberedProducer {
    pub(crate) fn start(
        cluster: &impl Cluster,
        topic: &'static str,
        partitions: i32,
        pause: Duration,
    ) -> Self {
        Self::start_from(cluster, topic, partitions, 0, pause)
    }

    /// Numbers the partitions from `first`, so that values of several topics differ.
    pub(crate) fn start_from(
        cluster: &impl Cluster,
        topic: &'static str,
        partitions: i32,
        first: i32,
        pause: Duration,
    ) -> Self {
        Self::start_at(cluster.addresses(), topic, partitions, first, pause)
    }

    /// Like [`start_from`](Self::start_from), with the addresses of the brokers.
    pub(crate) fn start_at(
        brokers: Vec<String>,
        topic: &'static str,
        partitions: i32,
        first: i32,
        pause: Duration,
    ) -> Self {
        Self::run(
            || Leader::new(brokers.clone(), false),
            topic,
            partitions,
            first,
            pause,
        )
    }

    /// Writes message format 2, the only one that Kafka 4 accepts.
    pub(crate) fn start_with_batches(
        brokers: &[String],
        topic: &'static str,
        partitions: i32,
        pause: Duration,
    ) -> Self {
        Self::run(
            || Leader::new(brokers.to_vec(), true),
            topic,
            partitions,
            0,
            pause,
        )
    }

    fn run(
        leader: impl Fn() -> Leader,
        topic: &'static str,
        partitions: i32,
        first: i32,
        pause: Duration,
    ) -> Self {
        let mut producer = Self {
            stop: Vec::new(),
            threads: Vec::new(),
            sent: Vec::new(),
        };
        for partition in 0..partitions {
            let (stop, stopped) = unbounded();
            let sent = Arc::new(AtomicI64::new(0));
            producer.sent.push(Arc::clone(&sent));
            let mut leader = leader();
            let body = move || {
                let runs_after =
                    |time| receive_within(&stopped, time) == Err(RecvTimeoutError::Timeout);
                while runs_after(pause) {
                    let value = numbered(first + partition, sent.load(Ordering::SeqCst));
                    while !leader.try_append(topic, partition, &value) {
                        if !runs_after(POLL) {
                            // The message may be in the log already, so it must count.
                            leader.append(topic, partition, &value);
                            break;
                        }
                    }
                    sent.fetch_add(1, Ordering::SeqCst);
                }
            };
            producer.stop.push(stop);
            producer.threads.push(spawn(body));
        }
        producer
    }

    /// Number of messages acknowledged so far, by partition.
    pub(crate) fn sent(&self) -> Vec<i64> {
        let sent = self.sent.iter();
        sent.map(|sent| sent.load(Ordering::SeqCst)).collect()
    }

    /// Stops, and returns the final number of messages by partition.
    pub(crate) fn stop(mut self) -> Vec<i64> {
        self.stop.clear();
        for thread in self.threads.drain(..) {
            thread
                .join()
                .expect("a producer thread to end without a panic");
        }
        self.sent()
    }
}

/// Appends the number 0 to a partition, in message format 2.
pub(crate) fn produce_first(brokers: Vec<String>, topic: &str, partition: i32) {
    produce_batches(brokers, topic, partition, 0..1);
}

/// Appends numbers to a partition, each in its own batch of message format 2.
pub(crate) fn produce_batches(
    brokers: Vec<String>,
    topic: &str,
    partition: i32,
    numbers: Range<i32>,
) {
    let mut leader = Leader::new(brokers, true);
    for number in numbers {
        leader.append(topic, partition, &numbered(partition, number));
    }
}

/// Finds the leader of a partition by trial.
struct Leader {
    brokers: Vec<String>,
    has_batches: bool,
    tried: usize,
    connection: Option<BrokerConnection>,
}

impl Leader {
    fn new(brokers: Vec<String>, has_batches: bool) -> Self {
        Self {
            brokers,
            has_batches,
            tried: 0,
            connection: None,
        }
    }

    fn append(&mut self, topic: &str, partition: i32, value: &str) {
        wait_until(LIMIT, "a leader that accepts a message", || {
            self.try_append(topic, partition, value)
        });
    }

    /// Returns whether the broker has accepted the message. If not, the next call tries another broker.
    fn try_append(&mut self, topic: &str, partition: i32, value: &str) -> bool {
        if self.connection.is_none() {
            self.tried += 1;
            let address = &self.brokers[self.tried % self.brokers.len()];
            self.connection = BrokerConnection::open(address).ok();
        }
        let appended = self.connection.as_mut().is_some_and(|connection| {
            if self.has_batches {
                let batch = RecordBatch::of(&[value]).encode(None);
                return connection
                    .produce_batch(topic, partition, None, &batch)
                    .is_ok();
            }
            let message = (None, value.as_bytes());
            connection.produce(topic, partition, &[message]).is_ok()
        });
        if !appended {
            self.connection = None;
        }
        appended
    }
}

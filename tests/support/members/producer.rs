//! Appends numbered messages all the time.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender};
use std::sync::{Arc, mpsc};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use super::numbered;
use crate::support::{BrokerConnection, Cluster, LIMIT, wait_until};

/// Appends numbered messages to each partition, one at a time, each acknowledged by all in-sync replicas.
///
/// Retries after a broker failure, so a number can occur twice in a row in the log.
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
        let mut producer = Self {
            stop: Vec::new(),
            threads: Vec::new(),
            sent: Vec::new(),
        };
        for partition in 0..partitions {
            let (stop, stopped) = mpsc::channel();
            let sent = Arc::new(AtomicI64::new(0));
            producer.sent.push(Arc::clone(&sent));
            let mut leader = Leader::new(brokers.clone());
            let body = move || {
                while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                    let value = numbered(first + partition, sent.load(Ordering::SeqCst));
                    leader.append(topic, partition, &value);
                    sent.fetch_add(1, Ordering::SeqCst);
                }
            };
            producer.stop.push(stop);
            producer.threads.push(thread::spawn(body));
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

/// Finds the leader of a partition by trial.
struct Leader {
    brokers: Vec<String>,
    tried: usize,
    connection: Option<BrokerConnection>,
}

impl Leader {
    fn new(brokers: Vec<String>) -> Self {
        Self {
            brokers,
            tried: 0,
            connection: None,
        }
    }

    fn append(&mut self, topic: &str, partition: i32, value: &str) {
        wait_until(LIMIT, "a leader that accepts a message", || {
            if self.connection.is_none() {
                self.tried += 1;
                let address = &self.brokers[self.tried % self.brokers.len()];
                self.connection = BrokerConnection::open(address).ok();
            }
            let appended = self.connection.as_mut().is_some_and(|connection| {
                let message = (None, value.as_bytes());
                connection.produce(topic, partition, &[message]).is_ok()
            });
            if !appended {
                self.connection = None;
            }
            appended
        });
    }
}

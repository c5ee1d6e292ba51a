//! Orders brokers for requests that any of them can serve.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::cluster::Broker;
use crate::error::Error;
use crate::net::broker::transport::is_timeout;
use crate::sync;

/// The order in which to try brokers: at random, and unresponsive ones last.
#[derive(Debug, Default)]
pub(crate) struct BrokerOrder {
    unresponsive: Mutex<BTreeSet<i32>>,
}

impl BrokerOrder {
    /// Random, so that no broker gets the requests of all clients (KAFKA-890).
    ///
    /// In Kafka 0.10.2: `NetworkClient.leastLoadedNode`.
    #[doc(alias = "NetworkClient.leastLoadedNode")]
    pub(crate) fn sort(&self, brokers: &[Broker]) -> Vec<Broker> {
        let unresponsive = self.unresponsive.lock();
        let mut brokers = brokers.to_vec();
        brokers.sort_by_cached_key(|broker| {
            let is_last = unresponsive.contains(&broker.id);
            (is_last, broker.is_bootstrap(), sync::random())
        });
        brokers
    }

    /// Whether the last request to broker `id` has timed out.
    pub(crate) fn is_last(&self, id: i32) -> bool {
        self.unresponsive.lock().contains(&id)
    }

    /// Puts a broker last until it responds.
    pub(crate) fn put_last(&self, id: i32) {
        self.unresponsive.lock().insert(id);
    }

    /// Remembers whether broker `id` has responded.
    pub(crate) fn note<T>(&self, id: i32, result: &Result<T, Error>) {
        match result {
            Ok(_) => {
                self.unresponsive.lock().remove(&id);
            }
            Err(error) if is_timeout(error) => self.put_last(id),
            Err(_) => {}
        }
    }
}

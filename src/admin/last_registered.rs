//! Keeps the registered brokers usable while ZooKeeper is not.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::config::ConsumerConfig;
use crate::error::Error;
use crate::net::{BrokerDirectory, ConnectionPool, ForeignBroker, RegisteredBrokers};
use crate::offsets::ZooKeeperDirectory;
use crate::thread::StopSignal;
use crate::zk::ZkClient;

/// The brokers in ZooKeeper, or without a connection those of the last read.
///
/// A producer owns nothing in ZooKeeper, so it must find a new leader without it too.
pub(super) struct LastRegistered {
    directory: ZooKeeperDirectory,
    zk: Arc<ZkClient>,
    last: Mutex<Option<RegisteredBrokers>>,
}

impl LastRegistered {
    pub(super) fn connect(config: &ConsumerConfig) -> Result<Self, Error> {
        let (directory, zk) = ZooKeeperDirectory::connect(config)?;
        Ok(Self {
            directory,
            zk,
            last: Mutex::default(),
        })
    }
}

impl BrokerDirectory for LastRegistered {
    fn brokers(&self, stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        let last = self.last.lock().clone();
        match last {
            Some(last) if !self.zk.is_connected() => Ok(last),
            last => {
                let found = self.directory.brokers(stop).or_else(|it| last.ok_or(it))?;
                if found.brokers.is_empty() {
                    self.directory.report_if_empty(stop);
                }
                *self.last.lock() = Some(found.clone());
                Ok(found)
            }
        }
    }

    fn is_authoritative(&self) -> bool {
        self.zk.is_connected()
    }

    fn connections(&self) -> ConnectionPool {
        self.directory.connections()
    }

    fn follow_successor(&self, foreign: &[ForeignBroker], stop: &StopSignal) -> bool {
        self.zk.is_connected() && self.directory.follow_successor(foreign, stop)
    }

    fn existing_topics(&self, topics: &[String], stop: &StopSignal) -> Result<Vec<String>, Error> {
        self.directory.existing_topics(topics, stop)
    }
}

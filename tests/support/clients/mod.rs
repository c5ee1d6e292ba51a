//! Minimal clients of brokers and ZooKeeper, independent of those under test.

mod broker_connection;
mod record_batch;
mod transaction;
mod zookeeper_shell;

pub use broker_connection::{BrokerConnection, WantedOffsets};
pub use record_batch::{RecordBatch, epoch_millis};
pub use transaction::Transaction;
pub use zookeeper_shell::{NodeStat, ZooKeeperShell};

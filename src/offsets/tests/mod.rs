//! Tests of the starts and the stores.
//!
//! - `assignments`: where the partitions of an assignment start, and which skips they report
//! - `origins`: what the data stored with an offset means for its start
//! - `in_kafka`, `in_zookeeper`: a store while its server fails, or its topic changes
//! - `wrong_storage`: offsets in the store that the member does not use
//! - `registered_brokers`: what a store learns of the brokers in ZooKeeper
//! - `member`, `store`: their harnesses

mod assignments;
#[cfg(feature = "embedded")]
mod in_kafka;
#[cfg(feature = "embedded")]
mod in_zookeeper;
mod member;
mod origins;
#[cfg(feature = "embedded")]
mod registered_brokers;
#[cfg(feature = "embedded")]
mod store;
#[cfg(feature = "embedded")]
mod wrong_storage;

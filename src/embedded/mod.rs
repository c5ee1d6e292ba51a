//! A Kafka cluster with ZooKeeper inside the process, for demos, development and tests without Java.
//!
//! The servers speak the real protocols on loopback sockets, so any client can connect. Data is in memory, and in a
//! folder if one is set. Not for production: ZooKeeper has no authentication.
//!
//! This test checks that a consumer can read a topic after the loss of a broker:
//!
//! ```
//! use kafka_zk_consumer::embedded::EmbeddedCluster;
//! use kafka_zk_consumer::ConsumerConnector;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // One partition with two replicas.
//! let cluster = EmbeddedCluster::builder().brokers(2).topic("orders", 1, 2).start()?;
//! cluster.produce("orders", 0, ["order 1"])?;
//! cluster.kill(0)?;
//!
//! let config = cluster.consumer_config("printers").build()?;
//! let mut stream = ConsumerConnector::connect(config)?.create_message_stream("orders")?;
//! let message = stream.next().ok_or("the stream has ended")??;
//! assert_eq!(message.value(), Some(&b"order 1"[..]));
//! # Ok(())
//! # }
//! ```
//!
//! | to | use |
//! |---|---|
//! | choose brokers, topics and the Kafka version | [`ClusterBuilder`], [`BrokerVersion`] |
//! | write messages, stop brokers or move leaders | [`EmbeddedCluster`] |
//! | write transactions | [`EmbeddedCluster::begin_transaction`], [`TransactionId`] |
//! | break connections or responses | [`ConnectionFault`], [`ResponseFault`] |
//! | deny rights, as ACLs do | [`EmbeddedCluster::set_denied`], [`AccessRight`] |
//! | inspect leaders and logs | [`ClusterDescription`] |
//! | run only ZooKeeper, or read and write its nodes | [`EmbeddedZooKeeper`], [`LocalSession`] |
//!
//! Each of these faults takes one call:
//!
//! - a crash, a clean stop or the restart of a broker: `kill`, `stop`, `restart`, `restart_on_new_port`
//! - a rolling upgrade, mixed versions and old logs: `restart_as`, `ClusterBuilder::broker_version`, `message_format`
//! - a change of leader and its side effects: `move_leader`, `elect_uncleanly`, `lower_high_watermark`,
//!   `set_replicating`
//! - a broker that is cut off from its cluster but not from clients: `set_isolated`
//! - refused, slow, silent or closed connections: `disturb` and `heal`, `cut_connections`
//! - an error code, an incomplete frame, a wrong length or correlation id, or no response: `spoil_response`
//! - a missing right: READ or DESCRIBE, on a topic or a group: `set_denied`
//! - damaged, lost, expired or compacted messages: `corrupt`, `truncate`, `set_log_start`, `compact`
//! - throttled connections, and slow tiered storage: `set_quota`, `slow_remote_reads`
//! - open or aborted transactions, and expired offsets: `begin_transaction`, `age_offsets`
//! - faults of ZooKeeper, the end of a session, and a server without its ensemble: `zookeeper()`

//  EmbeddedCluster
//    |-- EmbeddedZooKeeper <== clients
//    |        ^ LocalSession
//    |        |
//    +---- BrokerServer    <== clients, one for each broker
//
// - `embedded_cluster`, `cluster_builder`, `cluster_description`: starts, changes and describes a cluster
// - `broker`, `zookeeper`: the servers
// - `broker_settings`, `broker_version`: the configuration of the brokers, and the Kafka versions that they emulate
// - `local_producer`, `transactions`: append messages and transactions without a connection
// - `faults`, `access_right`: the faults that a broker can cause, and the rights that it can deny
// - `acceptor`, `reserved_port`: listen for connections
// - `listener_security`: the certificate and the users of the brokers

mod acceptor;
mod access_right;
mod broker;
mod broker_settings;
mod broker_version;
mod cluster_builder;
mod cluster_description;
mod embedded_cluster;
mod faults;
#[cfg(feature = "security")]
mod listener_security;
mod local_producer;
mod reserved_port;
mod transactions;
pub(crate) mod zookeeper;

pub use zookeeper::{
    CreateMode, EmbeddedZooKeeper, EmbeddedZooKeeperOptions, LocalEvent, LocalSession, NodeError,
    SessionInfo, Stat,
};

#[doc(hidden)]
#[allow(deprecated)]
pub use crate::deprecated::AnswerFault;
pub use access_right::AccessRight;
pub use broker_version::BrokerVersion;
pub use cluster_builder::ClusterBuilder;
pub use cluster_description::{BrokerDescription, ClusterDescription, PartitionDescription};
pub use embedded_cluster::EmbeddedCluster;
pub use faults::{Api, ConnectionFault, ResponseFault};
pub use transactions::TransactionId;

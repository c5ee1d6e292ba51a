//! A Kafka cluster with ZooKeeper inside the process, for demos, development and tests without Java.
//!
//! ```text
//!  EmbeddedCluster
//!    |-- EmbeddedZooKeeper <== clients
//!    |        ^ LocalSession
//!    |        |
//!    +---- BrokerServer    <== clients, one for each broker
//! ```
//!
//! The servers speak the real protocols on loopback sockets, so any client can connect. Data is in memory, and in a
//! folder if one is set. Not for production: ZooKeeper has no authentication.
//!
//! - `embedded_cluster`, `cluster_builder`, `cluster_description`: starts, changes and describes a cluster
//! - `broker`, `zookeeper`: the servers
//! - `broker_settings`, `broker_version`: the configuration of the brokers, and the Kafka versions that they emulate
//! - `faults`: the faults that a broker can cause
//! - `acceptor`, `reserved_port`: listen for connections
//! - `listener_security`: the certificate and the users of the brokers
//! - `clock`: the time in Kafka's unit

mod acceptor;
mod broker;
mod broker_settings;
mod broker_version;
mod clock;
mod cluster_builder;
mod cluster_description;
mod embedded_cluster;
mod faults;
#[cfg(feature = "security")]
mod listener_security;
mod reserved_port;
pub(crate) mod zookeeper;

pub use zookeeper::{
    CreateMode, EmbeddedZooKeeper, EmbeddedZooKeeperOptions, LocalEvent, LocalSession, NodeError,
    SessionInfo, Stat,
};

pub use broker_version::BrokerVersion;
pub use cluster_builder::ClusterBuilder;
pub use cluster_description::{BrokerDescription, ClusterDescription, PartitionDescription};
pub use embedded_cluster::EmbeddedCluster;
pub use faults::{Api, ConnectionFault, ResponseFault};

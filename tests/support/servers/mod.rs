//! Real ZooKeeper servers and Kafka brokers, and the JVMs they run in.

mod components;
mod ensemble;
mod kafka;
mod kafka_version;
mod kdc;
mod kraft_node;
mod migrating_cluster;
mod port;
mod postgresql;
mod process;
mod real_cluster;
mod secure_listeners;
#[cfg(feature = "oauth")]
mod token_endpoint;
mod zookeeper;

pub use components::Components;
pub use ensemble::ZooKeeperEnsemble;
pub use kafka::Kafka;
pub use kafka_version::KafkaVersion;
pub use kdc::{KRB5_FILE, Kdc};
pub use kraft_node::KRaftNode;
pub use migrating_cluster::MigratingCluster;
pub use port::free_port;
pub use postgresql::Postgres;
pub use process::{JavaCommand, JavaProcess, send_signal};
pub use real_cluster::RealCluster;
pub use secure_listeners::{JAAS_FILE, SecureListeners, security_fixture};
#[cfg(feature = "oauth")]
pub use token_endpoint::{CLIENT_SECRET, OAUTH_PACKAGE, TokenEndpoint};
pub use zookeeper::{ZooKeeper, ZooKeeperVersion};

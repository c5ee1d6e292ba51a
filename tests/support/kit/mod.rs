//! The group under test: its members, the messages that they read, and checks of both.
//!
//! ```text
//!   settings, embedded     configurations and clusters with short timeouts
//!   numbers, producer      messages "<partition>/<number>", written once or all the time
//!   reader                 threads that collect the messages of streams
//!   member, journal        members of one test, and all their deliveries in order
//!   process                members in other processes
//!   example                the programs of docs/examples
//!   owners, watch          owner nodes and stored offsets in ZooKeeper
//!   broker_group           a group without ZooKeeper, and the clusters for it
//!   one_coordinator        an embedded cluster for such a group, and its requests
//!   two_brokers            one partition whose log is replaced or whose leader is cut off
//!   kafka_offsets          clusters and members that store offsets in Kafka
//!   secure_cluster         clusters with TLS or logins, and their clients
//!   blocking_listener      a rebalance listener that waits for the test
//!   job_cluster            batch jobs in both kinds of groups
//!   old_logs               logs with a past, on embedded and on real brokers
//!   transactional          transactions and the expiry of offsets on these clusters
//!   operator               the commands of kzc that show and change groups
//!   archived               the visible files of kzc archive
//!   events                 waits for reports of a connector
//! ```

// No binary uses all of them.
#![allow(dead_code)]

#[cfg(feature = "zstd")]
mod archived;
mod blocking_listener;
mod broker_group;
mod embedded;
mod events;
pub(crate) mod example;
pub(crate) mod job_cluster;
mod journal;
pub(crate) mod kafka_offsets;
mod member;
mod numbers;
pub(crate) mod old_logs;
pub(crate) mod one_coordinator;
mod operator;
mod owners;
mod pair;
mod process;
mod producer;
mod reader;
#[cfg(feature = "security")]
pub(crate) mod secure_cluster;
mod settings;
mod transactional;
pub(crate) mod two_brokers;
mod watch;

#[cfg(feature = "zstd")]
pub(crate) use archived::*;
#[allow(unused_imports)]
pub(crate) use blocking_listener::*;
pub(crate) use broker_group::*;
pub(crate) use embedded::*;
pub(crate) use events::*;
pub(crate) use journal::*;
pub(crate) use member::*;
pub(crate) use numbers::*;
pub(crate) use operator::*;
pub(crate) use owners::*;
pub(crate) use pair::*;
pub(crate) use process::*;
pub(crate) use producer::*;
pub(crate) use reader::*;
pub(crate) use settings::*;
pub(crate) use transactional::*;
pub(crate) use watch::*;

/// The pause between two messages of a [`BrokerGroup`].
const PAUSE: std::time::Duration = std::time::Duration::from_millis(40);

/// A running cluster. `src/tests/kit.rs` includes the same files with a simulated one.
type Servers = kafka_zk_consumer::embedded::EmbeddedCluster;

fn start_servers(builder: kafka_zk_consumer::embedded::ClusterBuilder) -> Servers {
    builder.start().unwrap()
}

//! The helpers that tests share, on the real clock and in the simulator.
//!
//! ```text
//! use crate::kit::*;                        in src: use crate::tests::kit::*;
//!
//! cluster   modern()                        one broker of 4.4
//!           quick_cluster()                 0.8.2, allows short sessions
//!           start(builder, partitions)      "0" and "1" in each partition
//!           with_numbers(builder, partitions, end)
//! config    config(&cluster)                default timers: for the simulator
//!           steady_config(&cluster, group)  short pauses: for the real clock
//!           zookeeper_config(address, group), broker_config(servers, group)
//! member    connect(config)                 a connector
//!           join(config)                    and its stream
//!           join_reading(config, topics)    and a Reader thread
//!           Member::join(config, &journal)  one of several, with a shared record
//! messages  orders(0), take(&mut stream, 2), produce_numbers, values
//! events    events, wait_for_event          in src also warnings, assert_no_warning
//! waits     wait_until(LIMIT, what, condition), timed, seconds, millis
//! simulator simulate, network, sleep, now, spawn
//! kzc       KZC, kzc_command(), Operator, Process      real clock only
//! ```
//!
//! On the real clock, `wait_until` and `LIMIT` come with `use crate::support::*;`.
//! A special fixture, such as `old_logs` or `job_cluster`, needs its own import. These are the files:
//!
//! ```text
//!   defaults               configurations and clusters with the default timers
//!   settings, embedded     configurations and clusters with short timeouts
//!   numbers, producer      messages "<partition>/<number>", written once or all the time
//!   reader                 threads that collect the messages of streams
//!   member, journal, pair  members of one test, and all their deliveries in order
//!   process                kzc, and members in other processes
//!   example                the programs of docs/examples
//!   owners, watch          owner nodes and stored offsets in ZooKeeper
//!   broker_group           a broker group, and the clusters for it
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
mod defaults;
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
#[allow(unused_imports)]
pub(crate) use defaults::*;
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

//! Finds the brokers of the cluster, and the leaders of its partitions.
//!
//! ```text
//!  BrokerDirectory ---> MetadataRound ---> Quorum ---> ClusterMetadata ---> ClusterView
//! ```
//!
//! - `cluster_metadata`, `cluster_view`: the refresh of the leaders, and its result
//! - `metadata_round`: requests metadata from several brokers, and chooses between their responses
//! - `leader_requests`, `partition_results`: a request about many partitions, with a result for each
//! - `end_requests`: the ends of logs for the lag, whose failure must change nothing
//! - `broker_directory`, `broker_order`: the registered brokers, and in which order to try them
//! - `bootstrap_directory`: the brokers of a cluster without ZooKeeper
//!
//! A *round* sends a request to each of several brokers at most once. We *doubt* what may be outdated or incomplete,
//! such as a response or the known coordinator, and rely on it only after a further check.
//!
//! A broker can miss an election, and still name itself as the leader. From Kafka 2.4 on, the higher leader epoch wins,
//! and before that the majority of three brokers. At a tie, `TieBreaker` reads the partition's `state` node; without
//! ZooKeeper, a run with an end retries, and then fails.
//!
//! The client checks the id of its cluster on each new connection. Brokers before 0.10.1 have no id, and
//! `SimpleConsumer` and `SyncProducer::new` check none.
//!
//! The layers `fetch` and `net` reach ZooKeeper only through the trait `BrokerDirectory`.

pub(crate) mod bootstrap_directory;
pub(crate) mod broker_directory;
pub(crate) mod broker_order;
pub(crate) mod cluster_metadata;
pub(crate) mod cluster_view;
pub(crate) mod end_requests;
pub(crate) mod leader_requests;
pub(crate) mod metadata_round;
pub(crate) mod partition_results;

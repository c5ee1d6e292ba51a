//! Creates topics, elects leaders, and writes both to ZooKeeper.
//!
//! ```text
//!  EmbeddedCluster, requests ---> Controller ---> SharedState
//!                                     |
//!                                     +---> ZooKeeperUpdates ---> Registry ---> ZooKeeper
//! ```
//!
//! - `consumer_group`: the members and generations of a group
//! - `group_age`: decides when the offsets of a group expire
//! - `controller`: changes the state when a broker starts or dies, and when a topic changes
//! - `cluster_state`: brokers and topics, shared by all threads
//! - `broker_view`: that state, or the old copy of an isolated broker
//! - `replica_assignment`: assigns the replicas of a new topic to brokers
//! - `topic_name`: the rules for topic names
//! - `zookeeper_updates`: the changes that ZooKeeper does not contain yet
//! - `registry`: the nodes in ZooKeeper
//! - `stored_topic`: restores the topics of an earlier cluster

pub(crate) mod broker_view;
pub(crate) mod cluster_state;
pub(crate) mod consumer_group;
pub(crate) mod controller;
pub(crate) mod group_age;
pub(crate) mod registry;
pub(crate) mod replica_assignment;
mod stored_topic;
pub(crate) mod topic_name;
mod zookeeper_updates;

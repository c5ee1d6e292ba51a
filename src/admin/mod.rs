//! Groups seen from outside: list, describe, check, reset and delete.
//!
//! A [`GroupAdmin`] joins no group, so it causes no rebalance. This program prints the lag of a group:
//!
//! ```no_run
//! use kafka_zk_consumer::ConsumerConfig;
//! use kafka_zk_consumer::admin::GroupAdmin;
//!
//! let admin = GroupAdmin::connect(&ConsumerConfig::from_properties_file("consumer.properties")?)?;
//! for (name, partition) in admin.describe("readers")?.partitions {
//!     println!("{name}: lag {:?}, owner {:?}", partition.lag(), partition.owner);
//! }
//! # Ok::<(), kafka_zk_consumer::Error>(())
//! ```
//!
//! | to | use |
//! |---|---|
//! | see members, offsets and lag | [`GroupAdmin::describe`], [`GroupDescription`] |
//! | find partitions that make no progress | [`GroupMonitor`], [`PartitionStatus`] |
//! | move the offsets of a group | [`ResetPlan`], [`ResetTarget`], [`TopicSelection`] |
//! | find the leaders of a topic | [`ClusterLeaders`] |

//  ZooKeeperGroups --+                                        +--> GroupMonitor
//  BrokerGroups -----+--> GroupAdmin ---> GroupDescription ---+
//  Brokers (logs) ---+                                        +--> ResetPlan
//
// - `group_admin`: the application's handle
// - `group_store`: the two kinds of groups, and their checks
// - `zookeeper_groups`, `broker_groups`: read and delete the groups of each kind
// - `brokers`: requests the ends of logs, and retries requests to coordinators
// - `outages`: lets many groups share one wait for a broker
// - `concurrent`: handles several groups at the same time
// - `group_list`: the groups of all coordinators that respond
// - `group_logs`: adds the ends of logs to descriptions
// - `cluster_leaders`: the leaders of a topic, for a producer
// - `group_description`: members, owners, offsets and lag at one time
// - `used_storage`: which of two stored offsets counts
// - `group_type`: the protocol of a group
// - `group_monitor`: status and rates, from a series of descriptions
// - `reset_planner`, `offset_choice`, `reset_plan`: read the facts for a reset, choose its offsets, and write them
// - `former_offsets`: the offsets that a broker group has left in ZooKeeper
// - `topic_selection`: a topic or some of its partitions

mod broker_groups;
mod brokers;
mod cluster_leaders;
pub(crate) mod concurrent;
mod former_offsets;
mod group_admin;
mod group_description;
mod group_list;
mod group_logs;
mod group_monitor;
mod group_store;
mod group_type;
mod offset_choice;
mod outages;
mod reset_plan;
mod reset_planner;
mod topic_selection;
mod used_storage;
mod zookeeper_groups;

pub use brokers::PartitionLog;
pub use cluster_leaders::ClusterLeaders;
pub(crate) use cluster_leaders::TopicListing;
pub use group_admin::GroupAdmin;
pub use group_description::{GroupDescription, GroupMember, GroupPartition};
pub use group_monitor::{GroupMonitor, PartitionHealth, PartitionStatus};
pub use group_type::GroupType;
pub use reset_plan::{OffsetChange, ResetPlan, ResetTarget};
pub use topic_selection::TopicSelection;

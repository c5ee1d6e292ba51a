//! A ZooKeeper group: members, owners, offsets, and the rules of assignment.
//!
//! ```text
//!  BrokerRegistry  /brokers/ids/<id> -----------> LiveBrokers (BrokerRegistration)
//!
//!  TopicRegistry   /brokers/topics/<topic> -----> partitions ----+
//!                                                                v
//!  GroupRegistry   /consumers/<group>                     AssignmentContext
//!                    /ids/<member> -------------> TopicCount ----^    |
//!                    /owners/<topic>/<partition> <-- claim, release   | PartitionAssignor
//!                    /offsets/<topic>/<partition> <-- store offsets   v (RangeAssignor, RoundRobinAssignor)
//!                                                                Assignment
//! ```
//!
//! - `group_registry`, `owner_registry`, `offset_registry`: the members of a group, its owners and its offsets
//! - `fenced_write`: keeps a former owner from overwriting an offset
//! - `broker_registry`, `broker_registration`: the live brokers, and the address of one
//! - `topic_registry`: topics and their partitions
//! - `topic_count`, `topic_filter`, `java_regex`: the subscriptions of a member, by name or by regular expression
//! - `assignment`, `range_assignor`, `round_robin_assignor`: which thread gets which partition
//! - `consumer_id`: ids of members and their threads, and their order
//! - `foreign_client`: members that follow other rules
//! - `redo`: second attempts for some of many nodes
//!
//! An operation takes a few round trips for any number of nodes.
//! An unusable node of another member or a broker is reported and ignored, so it stops no other member.
//!
//! This layer does not know sockets, streams or the times of rebalances.

mod java_regex;

mod consumer_id;
mod foreign_client;
mod topic_count;
mod topic_filter;

mod assignment;
mod range_assignor;
mod round_robin_assignor;

mod broker_registration;
mod broker_registry;
mod fenced_write;
mod group_registry;
mod offset_registry;
mod owner_registry;
mod topic_registry;

mod redo;

#[cfg(test)]
pub(crate) mod tests;

pub(crate) use assignment::{Assignment, AssignmentContext, PartitionAssignor};
pub(crate) use broker_registration::ListenerChoice;
pub(crate) use broker_registry::BrokerRegistry;
pub use broker_registry::registered_brokers;
pub(crate) use consumer_id::{ConsumerThreadId, member_id, utf16_order};
pub(crate) use fenced_write::OwnedOffset;
pub(crate) use foreign_client::ForeignClient;
pub(crate) use group_registry::{GroupRegistry, RegisteredMember};
pub(crate) use offset_registry::{OffsetRegistry, SeenNode, SeenOffset, parse as parse_offset};
pub(crate) use range_assignor::RangeAssignor;
pub(crate) use round_robin_assignor::RoundRobinAssignor;
pub(crate) use topic_count::{MAX_STREAMS, TopicCount, check_topic};
pub use topic_filter::TopicFilter;
pub(crate) use topic_registry::{TopicRegistry, nearest_topic, unknown_topic};

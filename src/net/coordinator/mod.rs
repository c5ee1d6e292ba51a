//! Clients of the broker that coordinates a group.
//!
//! ```text
//!  OffsetChannel ---> CoordinatorChannel ---+
//!                                           +---> coordinator
//!  GroupChannel ----> CoordinatorChannel ---+
//! ```
//!
//! - `coordinator_channel`: finds the coordinator, and keeps one connection to it
//! - `offset_channel`: commits and fetches offsets that Kafka stores
//! - `group_channel`: joins and leaves a group without ZooKeeper

mod coordinator_channel;
mod group_channel;
mod offset_channel;

pub(crate) use coordinator_channel::CoordinatorOptions;
pub(crate) use group_channel::GroupChannel;
pub(crate) use offset_channel::{Generation, OffsetChannel};

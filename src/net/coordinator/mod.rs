//! Clients of the broker that coordinates a group.
//!
//! ```text
//!  OffsetChannel ---> CoordinatorChannel ---+
//!                                           +---> coordinator
//!  GroupChannel ----> CoordinatorChannel ---+
//! ```
//!
//! - `coordinator_channel`: finds the coordinator, and sends requests to it over a connection of the pool
//! - `coordinator_doubts`: makes both channels search again after a failure in one
//! - `coordinator_check`: confirms the coordinator with another broker
//! - `offset_channel`: commits and fetches offsets that Kafka stores
//! - `group_channel`: joins and leaves a broker group

mod coordinator_channel;
mod coordinator_check;
mod coordinator_doubts;
mod group_channel;
mod offset_channel;

pub(crate) use coordinator_channel::CoordinatorOptions;
pub(crate) use coordinator_doubts::CoordinatorDoubts;
pub(crate) use group_channel::GroupChannel;
pub(crate) use offset_channel::{Generation, OffsetChannel};

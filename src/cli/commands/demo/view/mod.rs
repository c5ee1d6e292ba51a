//! Draws one member at work on a terminal, and causes a fault for each key.
//!
//! ```text
//!  FullScreen --- keys ---> Playground ---> SlowMember ---> ZooKeeperLink
//!      ^                        |
//!      +------ picture <--- PartitionRow, Captions
//! ```
//!
//! One thread reads the keys and draws. It never waits for a rebalance or a shutdown.
//!
//! - `live_view`: the loop, and the script that presses keys until the user does
//! - `playground`: the effect of each key
//! - `slow_member`, `zookeeper_link`: a member with small queues, and its connection to ZooKeeper
//! - `partition_row`: the owner and the offsets of a partition
//! - `captions`: one line for each event, with its step of the tour
//! - `picture`: arranges these values for the size of the terminal
//! - `full_screen`: takes over the terminal, and restores it

mod captions;
mod full_screen;
mod live_view;
mod partition_row;
mod picture;
mod playground;
mod slow_member;
mod zookeeper_link;

pub(crate) use full_screen::FullScreen;
pub(crate) use live_view::{VIEW_PACE, play, view_cluster};

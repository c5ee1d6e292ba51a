//! The application's handle of a member.
//!
//! ```text
//!  application ---> ConsumerConnector ---> ConnectorParts: everything that the member's threads share
//!                        |
//!                        +--> create streams: a Rebalancer, for the group or for ChosenPartitions
//!                        +--> commit, seek, pause
//!                        +--> shut down
//! ```
//!
//! - `connector`: the handle, commits, and how a member joins
//! - `connector_parts`: creates the parts of a member
//! - `group_backend`: the only place that chooses between ZooKeeper and a coordinating broker
//! - `connector_streams`: joins the group by creating streams
//! - `connector_control`: seek, pause, and offsets for times
//! - `connector_shutdown`: the steps of a shutdown
//! - `chosen_partitions`: reads partitions without a group
//! - `member_owner`: shuts the member down when the application has dropped its handles
//! - `rebalance_listener`: the listener that an application implements
//! - `topics`: the topics of a stream

mod chosen_partitions;
mod connector;
mod connector_control;
mod connector_parts;
mod connector_shutdown;
mod connector_streams;
mod group_backend;
mod member_owner;
mod rebalance_listener;
mod topics;

#[cfg(all(test, feature = "embedded"))]
mod tests;

pub use connector::ConsumerConnector;
pub use rebalance_listener::RebalanceListener;
pub use topics::Topics;

//! Tests that wait for a timeout or assert an elapsed time, with the members of the integration tests.
//!
//! - `members`: these members, on a simulated cluster
//! - `bad_messages`: damaged and oversized messages, after which a partition stays silent
//! - `batches`: batches that wait for their timeout
//! - `chosen`: streams of chosen partitions
//! - `commits`: commits and lookups of offsets while a server does not respond
//! - `coordinator_faults`: failures of the coordinator and of the network
//! - `failing_brokers`: consumers of brokers that fail
//! - `gaps`: empty responses before the end of a log: gaps, tiered storage and high watermarks that lag
//! - `in_flight`: rebalances and shutdowns while the application is processing messages
//! - `jobs`: jobs that reach `stop.wait.ms`, or must not reach it
//! - `last_commits`: a coordinator goes silent just before a shutdown
//! - `listeners`: rebalance listeners during a slow shutdown
//! - `log_identity`: logs that are replaced while a member gets no error
//! - `logins`: logins that expire or fail
//! - `pending_offsets`: an open transaction holds an offset of the group
//! - `positions`: partitions that must stay silent until a seek or a resume
//! - `quotas`: consumers that exceed the quota of a broker
//! - `rebalances`: rebalances that wait for a member or a timer
//! - `replaced_coordinators`: coordinators that do not know of their replacement
//! - `second_broker`: decisions that need a second broker, because the first one is cut off
//! - `zookeeper_groups`: members that wait for ZooKeeper or for an owner

mod bad_messages;
mod batches;
mod chosen;
mod commits;
mod coordinator_faults;
mod failing_brokers;
mod gaps;
mod in_flight;
mod jobs;
mod last_commits;
mod listeners;
mod log_identity;
#[cfg(feature = "security")]
mod logins;
mod members;
mod pending_offsets;
mod positions;
mod quotas;
mod rebalances;
mod replaced_coordinators;
mod second_broker;
mod zookeeper_groups;

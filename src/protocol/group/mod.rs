//! The requests of groups that a broker coordinates. Our members send the versions of Kafka 2.4 and later.
//!
//! ```text
//!  JoinGroup (subscription) ---> SyncGroup (assignment) ---> Heartbeat ... ---> LeaveGroup
//! ```
//!
//! - `members`: these four requests
//! - `tools`: the requests that list, describe and delete groups
//! - `consumer_protocol`: the subscriptions and assignments inside them

pub(crate) mod consumer_protocol;
mod members;
mod tools;

pub(crate) use members::*;
pub(crate) use tools::*;

//! Blocking ZooKeeper calls, pipelines of calls, and a channel of events.
//!
//! ```text
//!  any thread                                   thread zk-session
//!
//!  ZkClient ---- call: rounds of requests ----> Link, one connection --> server
//!     ^            (deadline, cancel, retry)      ^
//!     |                                           | opens, keeps alive, abandons
//!  Receiver<ZkEvent> <-- EventQueue <-- Watches   |
//!                             ^           ^       |
//!                             +-----------+-- Supervisor: one session after the other
//! ```
//!
//! - `client`: the calls, and handles with limits of their own
//! - `call`: sends requests again until each has a response
//! - `request`, `watch_request`: one request, and what an uncertain first attempt means for it
//! - `session`: what the calls and the supervisor share: the link, the session and its lease
//! - `supervisor`, `link`, `diagnosis`: keeps a session, one connection, and why none could be opened
//! - `login`, `access`: TLS and logins, the ACLs of new nodes, and the causes of denied requests
//! - `watches`: the watches of a session, over any number of links
//! - `event`, `event_queue`: changes of nodes and sessions, and their delivery without blocking
//! - `bell`: wakes the supervisor
//! - `error`: why a call failed
//!
//! Only this layer uses the crate `zookeeper-client`, with one client per connection.
//! Reconnection in that crate backs off without limit, cannot restore more than 128 KiB of watches,
//! and ends sessions that the server still honours.
//!
//! This layer does not know groups, topics or brokers.

mod access;
mod bell;
mod call;
mod client;
mod diagnosis;
mod error;
mod event;
mod event_queue;
mod link;
#[cfg(feature = "security")]
mod login;
mod request;
mod session;
mod supervisor;
mod watch_request;
mod watches;

pub(crate) use client::{CreateOutcome, NodeLifetime, ZkClient, ZkConfig, Znode};
pub(crate) use error::ZkError;
pub(crate) use event::{SessionEvent, ZkEvent};

#[cfg(test)]
#[cfg(any(feature = "embedded", feature = "real-brokers"))]
mod tests;

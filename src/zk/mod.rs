//! Blocking ZooKeeper calls, pipelines of calls, and a channel of events.
//!
//! ```text
//!  any thread                                   thread zk-session
//!
//!  ZkClient ------------ call: requests ------> Link, one connection --> server
//!     ^            (deadline, cancel, retry)      ^
//!     |                                           | opens, keeps alive, drops
//!  Receiver<ZkEvent> <-- EventQueue <-- Watches   |
//!                             ^           ^       |
//!                             +-----------+-- Supervisor: one session after the other
//! ```
//!
//! - `client`, `config`, `znode`: the calls, their settings, and the nodes that they return
//! - `call`: continues a call over the next link, and reads before it repeats a write
//! - `request`: requests and responses as plain values, and the outcome of a write without a response
//! - `session`: what the calls and the supervisor share: the link, the session and its lease
//! - `link`: the trait of a connection, which tests replace by a server in memory, and the window of its requests
//! - `supervisor`, `socket_link`: keeps a session, and sends requests over one socket
//! - `shutdown_limit`: the time limit of a shutdown, which also shortens the waits for one server
//! - `lookups`, `slow_hosts`: more time for a slow lookup of a name, and for a slow handshake
//! - `addresses`, `diagnosis`: the addresses of a server's name, and why no connection could be opened
//! - `login`, `access`: TLS and logins, the ACLs of new nodes, and the causes of denied requests
//! - `watches`, `watch_request`: the watches of a session, over any number of links
//! - `event`, `event_queue`: changes of nodes and sessions, their delivery, and the watched nodes that need no request
//! - `bell`: wakes the tasks of the supervisor
//! - `error`: why a call, a request or a connection failed
//!
//! An idle client sends a `sync` every eighth of the session timeout, and connects to the next server after two fifths
//! without a response. Rebalances and commits wait for a connection only until the lease ends, so that they cannot
//! delay the release of the partitions.
//!
//! Only this layer uses the crate `zookeeper-client`, with one client per connection.
//! Reconnection in that crate backs off without limit, cannot restore more than 128 KiB of watches,
//! and ends sessions that the server still honours.
//!
//! This layer does not know topics or brokers. Only `access` knows the paths of groups, for their ACLs.
//!
//! Only a successful write or `sync` renews the lease, because a server that is cut off from the others still serves
//! reads. A write whose connection breaks may have succeeded, so the call reads the node before it repeats the write.

mod access;
mod addresses;
mod bell;
mod call;
mod client;
mod config;
mod diagnosis;
mod error;
mod event;
mod event_queue;
mod link;
#[cfg(feature = "security")]
mod login;
mod lookups;
mod request;
mod session;
mod shutdown_limit;
mod slow_hosts;
mod socket_link;
mod supervisor;
mod watch_request;
mod watches;
mod znode;

pub(crate) use client::ZkClient;
pub(crate) use config::ZkConfig;
pub(crate) use error::ZkError;
pub(crate) use event::{SessionEvent, ZkEvent};
pub(crate) use shutdown_limit::SHUTDOWN_GRACE;
pub(crate) use znode::{CreateOutcome, NodeLifetime, Znode};

#[cfg(test)]
#[cfg(feature = "security")]
pub(crate) use login::sasl::tests::samples as login_samples;

#[cfg(test)]
#[cfg(feature = "embedded")]
pub(crate) mod tests;

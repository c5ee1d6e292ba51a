//! A ZooKeeper server inside the process, for development and tests.
//!
//! ```text
//!  clients ==> Server --> ZkConnection: ClientRequest ---+          LocalSession (no socket)
//!                 |             ^                v               |
//!              Faults         Outbox <------- Database <---------+
//!                          responses,          |  |  |
//!                             events     DataTree | SessionTable <--- thread zk-expiry
//!                                            WatchManager
//! ```
//!
//! The server supports all requests of ZooKeeper 3.4 and copies its quirks. It has no quorum, and does not enforce
//! access lists. One lock orders all requests, so a watch event arrives before the response to the write that caused
//! it.
//!
//! - `embedded_zookeeper`, `options`, `local_session`: the public types
//! - `server`: accepts connections and expires sessions
//! - `connection`, `outbox`: the two threads of a connection
//! - `four_letter_word`: the commands for monitoring
//! - `faults`: the faults that tests cause
//! - `data`: nodes, sessions and watches
//! - `wire`: the encoding of requests and responses

mod connection;
mod data;
mod embedded_zookeeper;
mod faults;
mod four_letter_word;
mod local_session;
mod options;
mod outbox;
mod server;
mod wire;

pub use data::local_event::LocalEvent;
pub use data::node::Stat;
pub use data::session::SessionInfo;
pub use data::transaction::{CreateMode, NodeError};
pub use embedded_zookeeper::EmbeddedZooKeeper;
pub use local_session::LocalSession;
pub(crate) use local_session::optional;
pub use options::EmbeddedZooKeeperOptions;

#[cfg(test)]
pub(crate) use {
    data::database::Database,
    data::local_event::LocalEvents,
    data::session::EventSink,
    data::transaction::{Operation, WriteOutcome},
    data::watch_manager::WatchType,
    server::Server as EmbeddedServer,
};

#[cfg(test)]
mod tests;

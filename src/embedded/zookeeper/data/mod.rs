//! The state of the server: nodes, sessions and watches.
//!
//! - `database`: executes transactions, and sends watch events
//! - `data_tree`, `node`, `node_path`: the tree of nodes
//! - `transaction`: write operations and their results
//! - `journal`: a file with the persistent nodes
//! - `session`: the sessions and their timeouts
//! - `watch_manager`: the watches of all clients
//! - `local_event`: the events of sessions without a connection

pub(crate) mod data_tree;
pub(crate) mod database;
mod journal;
pub(crate) mod local_event;
pub(crate) mod node;
mod node_path;
pub(crate) mod session;
pub(crate) mod transaction;
pub(crate) mod watch_manager;

//! Runs real members on a ZooKeeper in memory, and searches histories of a group for a broken rule.
//!
//! 1. One member delivers a partition at a time: the one whose session has the owner node.
//! 2. A stored offset goes back only as far as a seek or an operator's reset has gone.
//! 3. A stored offset is never ahead of the messages that the members have processed.
//! 4. When the faults end, every partition gets an owner, and a shutdown stores the owner's position.
//! 5. Before its first commit, a kept partition continues, or with a listener returns to its first start.
//!    A lost one is reported with that start.
//! 6. After the end of a lease, a member without a listener continues if its session has kept the owner nodes.
//!    Every other start is at the stored offset.
//! 7. A successful commit has stored its offsets, even after one that was stored without a response.
//!
//! ```text
//!  seed ---> History ---> Group ---> ZooKeeperRebalancer, Member, Delivery, Committer, ZkClient
//!                           |                                                        |
//!                         Ledger <---------- after each request ---------- MemoryZooKeeper
//! ```
//!
//! - `search`: the tests of random histories, which shrink a failure
//! - `rules`: what the members have delivered and stored, and the rules
//! - `first_starts`: the fifth rule
//! - `history`: the steps of a history, and their random choice
//! - `group`: runs the steps
//! - `process`: one member, with a model of its fetchers and its application
//! - `examples`: histories with a name
//!
//! The fetchers, the sockets, the restoration of watches and the supervisor of a session are models.

mod examples;
mod first_starts;
mod group;
mod history;
mod process;
mod rules;
mod search;

pub(crate) use history::{MEMBERS, interruption, pick, trap};

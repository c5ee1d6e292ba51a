//! Servers, tools and clients for tests and benchmarks.
//!
//! ```text
//!   kit         the group under test: members, their messages, and checks of both
//!      |
//!      v
//!   Cluster, Version: a real or embedded cluster
//!      ^
//!   servers     real ZooKeeper servers and brokers
//!   tools       Kafka's command-line tools
//!   clients     minimal clients of brokers and ZooKeeper
//! ```
//!
//! Only `kit` uses the crate, so the binaries of the tests include it themselves.
//! Everything else uses only std and other crates, so that unit tests and benchmarks can include it.
//! Each binary also declares `runtime`: the clock, threads and sockets, which the unit tests can simulate.
//! Every process ends with its owner, even if the owner is killed.
//! Every wait has a deadline.

// Some parts are compiled outside `cfg(test)`, and no binary uses all of them.
#![allow(dead_code, missing_docs, unreachable_pub, unused_imports)]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

mod clients;
mod cluster;
mod logger;
mod random;
mod relay;
mod search_depth;
mod servers;
mod tools;
mod violations;
mod wait;

pub use clients::*;
pub use cluster::{Cluster, PartitionState, Version};
pub use logger::{init_logger, is_log_printed, observe_log};
pub use random::{Random, from_environment, random_seed};
pub use relay::Relay;
pub(crate) use search_depth::search_depth;
pub use servers::*;
pub use tools::*;
pub(crate) use violations::assert_none;
pub use wait::{LIMIT, POLL, repeat_after_stall, wait_for, wait_until};

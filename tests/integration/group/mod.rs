//! How do members join, share partitions and leave?

mod assignments;
mod busy_commits;
mod filters;
mod handles;
mod isolated_server;
mod killed_pools;
mod last_commits;
mod listener;
mod pauses;
mod recreated_topics;
mod sessions;
mod shutdowns;
#[cfg(feature = "signals")]
mod signals;

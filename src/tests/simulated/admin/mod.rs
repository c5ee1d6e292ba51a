//! What do the tools for operators show?
//!
//! - `alerts`: the rules for Prometheus, on the samples of a `scraped_group`
//! - `changes`: resets and deletions that meet a member or a fault
//! - `descriptions`: what is unknown after a failure
//! - `group_admins`: denied, missing and unreachable groups, seen from outside
//! - `harness`: an admin for either kind of group
//! - `lags`: the lag of members that do not fetch
//! - `many_groups`: the round trips and requests of calls for many groups
//! - `omitted_partitions`: the lag and the resets of a group while its cluster starts
//! - `probes`: the example's probes for readiness and liveness
//! - `silent_brokers`: many groups while a broker does not respond
//! - `total_lag`: the guide's sum of the lags

#[cfg(feature = "real-brokers")]
mod alerts;
mod changes;
mod descriptions;
mod group_admins;
mod harness;
mod lags;
mod many_groups;
mod omitted_partitions;
mod probes;
#[cfg(feature = "real-brokers")]
mod scraped_group;
mod silent_brokers;
mod total_lag;

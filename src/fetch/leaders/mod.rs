//! Finds the leader of each partition, and gives the partition to the fetcher of that broker.
//!
//! ```text
//!  LeaderlessPartitions ---> LeaderFinder, thread leader-finder ---> Fetcher
//!           ^                                                             |
//!           +------------ a fetch failed, or SilentBrokers ---------------+
//! ```
//!
//! - `leader_finder`: the loop of the thread
//! - `leaderless_partitions`: the partitions that wait for it
//! - `silent_brokers`: moves partitions away from brokers that do not respond, and reports quotas
//! - `reminders`: the reports that the thread repeats

mod leader_finder;
mod leaderless_partitions;
mod reminders;
mod silent_brokers;

pub(crate) use leader_finder::LeaderFinder;
pub(crate) use leaderless_partitions::LeaderlessPartitions;
#[cfg(test)]
pub(crate) use reminders::due_reminders;

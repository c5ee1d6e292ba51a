//! Named tests of whole clients and embedded clusters, on the simulated clock and network.
//!
//! - `harness`: the clusters and members that the tests share
//! - `ack_waits`: streams that wait for an acknowledgement or a seek
//! - `connections`: how many connections and round trips a client needs
//! - `cut_off_leaders`: old leaders that do not know of their successors
//! - `denied_members`: members that lack a right on a topic or on their group
//! - `group_admins`: denied, missing and unreachable groups, seen from outside
//! - `further_fetchers`: backlogs on connections with a limited window
//! - `idle_members`: members whose fetchers send long polls
//! - `lost_connections`: connections that are closed, or dropped in silence
//! - `other_members`: members that delay or disturb their group
//! - `recreated_topics`: topics that are replaced in an instant
//! - `refused_joins`: members that cannot join their group
//! - `slow_networks`: distant brokers with a login
//! - `starts`: partitions without a stored offset
//! - `timeouts`: tests that wait for a timeout or assert an elapsed time

mod ack_waits;
mod connections;
mod cut_off_leaders;
mod denied_members;
mod further_fetchers;
mod group_admins;
mod harness;
mod idle_members;
mod lost_connections;
mod other_members;
mod recreated_topics;
mod refused_joins;
#[cfg(feature = "security")]
mod slow_networks;
mod starts;
mod timeouts;

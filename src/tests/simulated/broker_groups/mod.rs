//! Groups that a broker coordinates.
//!
//! - `cooperative`: members that read on during a join
//! - `cooperative_listeners`: such members with a listener or manual commits
//! - `coordinator_faults`: failures of the coordinator and of the network
//! - `denied_members`: members that lack a right on a topic or on their group
//! - `first_joins`: how long a first join waits for its coordinator
//! - `missing_topics`: followers that get no partition of a topic that they name
//! - `pauses`: paused partitions that leave their member and return
//! - `pending_offsets`: an open transaction holds an offset of the group
//! - `rebalances`: rebalances that wait for a member or a timer
//! - `refused_joins`: members that cannot join their group
//! - `refused_syncs`: a coordinator that refuses each SyncGroup
//! - `replaced_coordinators`: coordinators that do not know of their replacement

mod cooperative;
mod cooperative_listeners;
mod coordinator_faults;
mod denied_members;
mod first_joins;
mod missing_topics;
mod pauses;
mod pending_offsets;
mod rebalances;
mod refused_joins;
mod refused_syncs;
mod replaced_coordinators;

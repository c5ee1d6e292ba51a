//! Handles the requests of clients. One file for each API.
//!
//! - `request_handler`: decodes a request, calls the method of its API, and encodes the response
//! - `authenticator`: handles the requests before a login
//! - `produce`, `fetch`, `list_offsets`, `leader_epochs`: read and write the logs
//! - `producer_ids`: gives ids to idempotent producers
//! - `quota`: throttles `produce` and `fetch`
//! - `fetch_sessions`: remembers the partitions of incremental fetch requests
//! - `metadata`: describes topics, and creates missing ones
//! - `topic_configs`: reports the retention of topics
//! - `group_admin`: lists, describes and deletes groups
//! - `group_members`: lets members join and leave groups
//! - `group_offsets`: stores the offsets of groups in ZooKeeper or in the offsets topic
//! - `offset_record`: the encoding of these offsets in the topic
//! - `loaded_offsets`: the committed and pending offsets that a coordinator has read from the topic
//! - `offset_expiry`: finds the expired ones

#[cfg(feature = "security")]
pub(crate) mod authenticator;
mod fetch;
mod fetch_sessions;
mod group_admin;
mod group_members;
mod group_offsets;
mod leader_epochs;
mod list_offsets;
mod loaded_offsets;
mod metadata;
pub(crate) mod offset_expiry;
pub(crate) mod offset_record;
pub(crate) mod produce;
mod producer_ids;
mod quota;
pub(crate) mod request_handler;
mod topic_configs;

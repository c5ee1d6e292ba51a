//! Reads and writes the offsets of a group, in ZooKeeper, in Kafka or in memory.
//!
//! - `offset_store`: the trait of the stores
//! - `stored_offsets`: what a store knows of the partitions of an assignment
//! - `built_in_store`: chooses the store
//! - `zookeeper_offsets`, `kafka_offsets`, `dual_offsets`, `memory_offsets`: the stores
//! - `other_storage`: reports offsets in the store that the member does not use
//! - `zookeeper_directory`: the brokers that are registered in ZooKeeper
//!
//! A commit to Kafka stores the ids of its topic and cluster, and MirrorMaker 2 copies them. A member in the mirror
//! finds another cluster id, so it ignores the topic id, and uses the translated offset.

pub(crate) mod built_in_store;
mod dual_offsets;
pub(crate) mod kafka_offsets;
pub(crate) mod memory_offsets;
pub(crate) mod offset_store;
pub(crate) mod other_storage;
pub(crate) mod stored_offsets;
pub(crate) mod zookeeper_directory;
pub(crate) mod zookeeper_offsets;

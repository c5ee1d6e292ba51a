//! Do our members share groups and offsets with those of Kafka's consumer?

mod fenced_commits;
mod members;
mod migration;
mod mixed_filters;
mod mixed_groups;
mod mixed_round_robin;
pub(crate) mod offsets_in_kafka;
mod operations;
mod pools;

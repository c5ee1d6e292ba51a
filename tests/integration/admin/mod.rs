//! The tools for operators: `kzc groups`, `kzc top`, `kzc topics` and metrics.

mod backlogs;
mod bad_parts;
mod dead_replicas;
mod deletions;
mod former_offsets;
mod groups;
mod leaders;
mod metrics;
mod other_clients;
mod rebalancing_groups;
mod resets;
mod skipping_resets;
mod unused_storage;
mod watching;

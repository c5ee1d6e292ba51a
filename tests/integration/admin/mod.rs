//! The tools for operators: `kzc groups`, `kzc top`, `kzc topics` and metrics.

mod bad_parts;
mod dead_replicas;
mod former_offsets;
mod groups;
mod metrics;
mod unused_storage;
mod watching;

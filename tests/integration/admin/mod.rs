//! The tools for operators: `kzc groups`, `kzc top`, `kzc topics` and metrics.

mod groups;
mod metrics;
mod watching;

//! Runs that wait for the test before each disk operation, so that a fault or a race has an exact place.
//!
//! - `stepped_run`: starts such a run, with `disk_relay.c` between `kzc` and the C library
//! - `syncs`: the order of the real syncs
//! - `disk_faults`: operations that fail
//! - `races`: other workers, users and signals that act between two operations
//! - `log_changes`: logs and brokers that change between two operations

mod disk_faults;
mod log_changes;
mod races;
mod stepped_run;
mod syncs;

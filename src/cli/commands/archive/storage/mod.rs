//! Writes messages into the folder, so that a crash or a second worker neither loses nor repeats one.
//!
//! The protocol knows neither brokers nor clocks, so `checker` can run it on a file system in memory.
//!
//! - `chain`: the receipts of a partition; commits, publishes and cleans up
//! - `stage`, `staged_file`: write the files of the next receipt
//! - `spill`: keeps the lines of the days that have no open file
//! - `disk`, `local_disk`: the file operations
//! - `folder`: checks and lists the whole folder
//! - `advisory_lock`: saves a second worker from reading the same partition

pub(crate) mod advisory_lock;
pub(crate) mod chain;
pub(crate) mod disk;
pub(crate) mod folder;
pub(crate) mod local_disk;
mod spill;
pub(crate) mod stage;
pub(crate) mod staged_file;

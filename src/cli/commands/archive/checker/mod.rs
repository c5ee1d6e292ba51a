//! Runs several workers on a file system in memory, in orders and with faults that a seed chooses.
//!
//! `Chain` and `Stage` are real. The faults are kills, suspensions, failed and misreported operations, a full disk,
//! listings that omit new names, missing names that NFS remembers, a user who moves files away, and power loss.
//! The rules:
//!
//! 1. A visible file is complete, and never changes. No message is in two files, including the moved ones.
//! 2. After a run has succeeded, each message up to its goal is in such a file, even after a power loss.
//! 3. A run without faults succeeds, and leaves no staged file that could still be committed or deleted.
//! 4. Each loss in a receipt is reported by a run that reaches its end.
//! 5. With `_kzc` from an older backup, a run names exactly the newer files, and continues once they are removed.
//! 6. After its two folders are moved away, a topic starts again, and a worker from before commits nothing.
//! 7. Without a fault, concurrent runs succeed, even if the user adds a file, and report only new losses.
//!
//! - `memory`: the file system, and what a power loss leaves of it
//! - `faulty_disk`: the operations of one worker, with their faults
//! - `world`: what the workers share, and the rules
//! - `search`: the workers and the tests

mod faulty_disk;
mod memory;
mod search;
mod world;

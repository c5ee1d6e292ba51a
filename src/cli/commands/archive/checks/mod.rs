//! Keeps a run from succeeding with an archive that is incomplete, or that continues another log.
//!
//! - `comparison`: checks that a log without new messages is still the archived one
//! - `omitted_partitions`: fails a run without a partition that the brokers omit
//! - `open_transactions`: fails a run at a transaction that hangs
//! - `stray_files`: finds visible files that are newer than the receipts

pub(crate) mod comparison;
pub(crate) mod omitted_partitions;
pub(crate) mod open_transactions;
pub(crate) mod stray_files;

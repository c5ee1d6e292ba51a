//! Defines the names and contents of an archive's files. Every later release must read them.
//!
//! ```text
//! orders/[day=2026-12-24/]3-00000000000000001400.jsonl.zst    lines of partition 3, from offset 1400 or later
//! _kzc/orders/3/0000000017.receipt                            one commit, as a line of JSON; never changed or deleted
//! _kzc/orders/3/tmp/                                          files that are not visible yet, and marks of unreported losses
//! _kzc/orders/3/lock                                          the lock of a worker, and a sign of its progress
//! _kzc/orders/start                                           the options and first offsets of the topic
//! _kzc/orders/deleted                                         a run has reported the deletion of the topic
//! _kzc/+0.start                                               the starts of all topics of a first run, and its filter
//! ```
//!
//! - `receipt`: the record of one commit
//! - `log_fingerprint`: recognises the log that a partition continues
//! - `starts`: where the first run of each topic has started
//! - `sealed`: stores these records with a version and a checksum
//! - `file_name`: the names of visible files and their folders
//! - `compression`: the codecs of the visible files

pub(crate) mod compression;
pub(crate) mod file_name;
pub(crate) mod log_fingerprint;
pub(crate) mod receipt;
pub(crate) mod sealed;
pub(crate) mod starts;

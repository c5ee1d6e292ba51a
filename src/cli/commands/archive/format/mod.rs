//! Defines the names and contents of an archive's files. Every later release must read them.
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

//! Reads an archive without a cluster, for `--verify` and `--print`.
//!
//! - `verify`: compares the files with their receipts
//! - `print`: prints the lines of topics in the order of their offsets
//! - `reader`: reads and checks receipts and files, for both

pub(crate) mod print;
mod reader;
pub(crate) mod verify;

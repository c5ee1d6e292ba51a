//! Message sets, in which producers and brokers exchange messages. One set can mix the three message formats.
//!
//! ```text
//!  offset | size | crc | magic 0 | attributes | key | value                   one entry: 12 bytes of framing
//!  offset | size | crc | magic 1 | attributes | timestamp | key | value       and the message
//!
//!  outer set:   entry   entry   wrapper ........ entry   (cut)
//!                                  | decompress
//!  inner set:                   entry   entry   entry           format 1: their offsets are relative
//!
//!  base    | size | epoch | magic 2 | crc | attributes | last offset | times | producer | count | records
//!  offset                                                                                          |
//!                                                            compressed together, or uncompressed:
//!  record:   length | attributes | time delta | offset delta | key | value | headers     variable-length numbers
//! ```
//!
//! A batch has one checksum over all its records. Messages of formats 0 and 1 have one each.
//! Control batches mark the ends of transactions. They have offsets, but are never delivered.
//!
//! A fetcher checks the offsets and checksums of the outer entries while they arrive ([`Arrival`]), and marks simple
//! messages ([`Checked`]). The consumer reads the messages with an [`EntryCursor`], which opens wrappers and batches,
//! skips control batches and [`AbortedTransactions`], and checks what the fetcher has not.
//!
//! - `format`, `timestamp`, `headers`: the three formats, and the fields that the later ones added
//! - `codec`: gzip, snappy, LZ4 and zstd
//! - `corrupt_message`: the kinds of damage
//! - `outline`: the framing of the outer entries
//! - `arrival`: the fetcher's checks
//! - `checked`: their result, for the stream
//! - `entry_cursor`: the reader of entries
//! - `raw_message`: messages of formats 0 and 1, and the positions of their fields
//! - `record_batch`, `varint`: batches of format 2, and their numbers
//! - `aborted_transactions`: the batches that `read_committed` skips
//! - `set`, `messages`: the public message set and its iterator
//! - `builder`: new message sets
//! - `rebuild`, `conversion`: sets with other offsets, or in another format

mod format;
mod timestamp;

mod codec;
mod corrupt_message;

mod aborted_transactions;
mod arrival;
mod checked;
mod entry_cursor;
mod headers;
mod outline;
mod raw_message;
mod record_batch;
mod varint;

mod builder;
#[cfg(feature = "embedded")]
mod conversion;
mod messages;
mod rebuild;
mod set;

#[cfg(test)]
mod tests;

pub(crate) use aborted_transactions::AbortedTransactions;
pub(crate) use arrival::Arrival;
pub use builder::{MessageSetBuilder, NewMessage};
pub(crate) use checked::{Checked, Marks};
pub use codec::Codec;
#[cfg(feature = "embedded")]
pub(crate) use conversion::down_convert;
#[cfg(feature = "embedded")]
pub(crate) use conversion::set_log_append_time;
pub use corrupt_message::{CorruptMessage, CorruptReason};
pub(crate) use entry_cursor::{Entry, EntryCursor, FRAMING, Visitor, is_one_entry};
pub use format::MessageFormat;
pub use headers::{Header, Headers};
pub use messages::{MessageAndOffset, Messages};
#[cfg(test)]
pub(crate) use outline::OuterEntry;
#[cfg(test)]
pub(crate) use outline::Outline;
pub(crate) use outline::{EntryHead, OuterEntries, SetEnd};
pub(crate) use raw_message::{RawMessage, RawWrapper};
#[cfg(feature = "embedded")]
pub(crate) use rebuild::rebuild;
pub(crate) use rebuild::{ConversionError, convert};
pub use set::MessageSet;
pub use timestamp::{Timestamp, TimestampType};

//! Why a partition waits for the application.

use std::time::Duration;

use crate::protocol::EntryHead;

/// The time between two reports, and how long a message may be unacknowledged.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Why fetching has stopped until the application decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StopReason {
    BadMessage {
        at: StoppedAt,
        /// Whether the stream has reached it. An earlier skip would drop the messages before it.
        is_reported: bool,
    },
    /// There is no usable offset, and `auto.offset.reset=none` chooses none.
    NoOffset,
    /// The topic of a chosen partition was deleted, with `stop.at.end`.
    Deleted,
}

/// The position of a damaged or too large message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoppedAt {
    pub(crate) offset: i64,
    /// The next offset after the bad message. The lowest possible one if `damaged` is set.
    pub(crate) resume: i64,
    /// The head of a damaged entry, whose own end offset cannot be trusted.
    pub(crate) damaged: Option<EntryHead>,
}

impl StoppedAt {
    /// Creates the stop before the damaged entry at the start of `set`, the response to a fetch at `offset`.
    pub(crate) fn before_damaged(offset: i64, set: &[u8]) -> Self {
        Self {
            offset,
            resume: offset.saturating_add(1),
            damaged: Some(EntryHead::of(set)),
        }
    }

    /// Creates the stop before the message at `offset`, whose offset is valid.
    #[cfg(test)]
    pub(crate) fn before(offset: i64) -> Self {
        Self {
            offset,
            resume: offset + 1,
            damaged: None,
        }
    }
}

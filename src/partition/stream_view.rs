//! What a stream learns of its partition.

use crate::error::StreamError;
use crate::partition::commits::acks::AckCounts;

/// The part of the state that the stream needs for each message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamView {
    pub(crate) returned: Option<i64>,
    pub(crate) consumed: Option<i64>,
    pub(crate) position_version: u64,
    pub(crate) ownership: Ownership,
    pub(crate) is_paused: bool,
    pub(crate) unacknowledged: AckCounts,
}

/// How far the revocation of a partition has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Ownership {
    #[default]
    Owned,
    /// Nothing is fetched or delivered. The application may still commit, seek and pause.
    Revoking,
    Revoked,
}

/// An entry for the stream's queue, after the messages so far.
#[derive(Debug)]
pub(crate) enum Notice {
    /// The next messages begin at this later offset.
    Reposition(i64),
    /// Fetching has stopped.
    Halt(Box<StreamError>),
}

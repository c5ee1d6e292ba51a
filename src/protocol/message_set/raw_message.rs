//! A message of any format, as positions in its buffer.

mod span;

use std::ops::ControlFlow;

use crate::protocol::message_set::timestamp::Timestamp;

pub(super) use span::Span;

/// A valid message of any format, as positions in its buffer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawMessage {
    pub(crate) offset: i64,
    pub(crate) key: Span,
    pub(crate) value: Span,
    /// `None` in format 0, or if the producer set none.
    pub(crate) timestamp: Option<Timestamp>,
    /// The headers after their count. Empty without headers.
    pub(crate) headers: Span,
}

impl RawMessage {
    /// Returns the number of bytes in key and value.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

/// Receives the messages of [`EntryCursor::visit`](crate::protocol::EntryCursor::visit).
pub(crate) trait Visitor {
    /// The reason to end the visit.
    type Break;

    fn visit(&mut self, message: RawMessage) -> ControlFlow<Self::Break>;
}

//! A message of any format, as positions in its buffer.

use std::ops::{ControlFlow, Range};

use crate::protocol::message_set::timestamp::Timestamp;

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

/// The position of a key, a value or the headers of a message.
///
/// A null field starts after its end. Unlike an `Option`, this adds no branch to the bounds check.
#[derive(Clone, Copy, Debug, Default, Eq)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) end: u32,
}

impl Span {
    /// The maximum size of a buffer, which is also that of a response.
    pub(crate) const MAX_BUFFER: usize = i32::MAX as usize;

    pub(crate) const NULL: Self = Self {
        start: u32::MAX,
        end: 0,
    };

    #[inline]
    #[expect(clippy::cast_possible_truncation, reason = "see `MAX_BUFFER`")]
    pub(crate) fn new(range: Range<usize>) -> Self {
        Self {
            start: range.start as u32,
            end: range.end as u32,
        }
    }

    /// The positions. `None` if the field is null.
    #[inline]
    pub(crate) fn range(self) -> Option<Range<usize>> {
        (self.start <= self.end).then_some(self.start as usize..self.end as usize)
    }

    /// Returns the field from its buffer. `None` if it is null.
    #[inline]
    pub(crate) fn of(self, buffer: &[u8]) -> Option<&[u8]> {
        buffer.get(self.range()?)
    }

    /// The size of the field. 0 if it is null.
    #[inline]
    pub(crate) fn len(self) -> usize {
        self.end.saturating_sub(self.start) as usize
    }
}

impl PartialEq for Span {
    fn eq(&self, other: &Self) -> bool {
        self.range() == other.range()
    }
}

//! Iterates over the messages of a set.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::protocol::message_set::corrupt_message::CorruptMessage;
use crate::protocol::message_set::entry::Entry;
use crate::protocol::message_set::entry_cursor::EntryCursor;
use crate::protocol::message_set::headers::Headers;
use crate::protocol::message_set::raw_message::{RawMessage, Span, Visitor};
use crate::protocol::message_set::timestamp::Timestamp;

/// A message and its offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageAndOffset {
    /// The offset.
    pub offset: i64,
    /// The key. `None` if it is null.
    pub key: Option<Bytes>,
    /// The value. `None` if it is null.
    pub value: Option<Bytes>,
    /// The timestamp. `None` in message format 0, or if the producer set none.
    pub timestamp: Option<Timestamp>,
    /// The encoded headers after their count.
    headers: Bytes,
}

impl MessageAndOffset {
    /// The headers. Only message format 2 has any.
    pub fn headers(&self) -> Headers<'_> {
        Headers::new(&self.headers)
    }
}

/// An iterator over the messages of a set, decompressed and checked.
///
/// Skips an incomplete message at the end. After a corrupt message, it continues with the next one if possible.
#[derive(Clone, Debug)]
pub struct Messages {
    /// The set and its open wrappers.
    open: Vec<(Bytes, EntryCursor)>,
    limit: usize,
}

impl Messages {
    pub(super) fn new(set: Bytes, cursor: EntryCursor, limit: usize) -> Self {
        Self {
            open: vec![(set, cursor)],
            limit,
        }
    }
}

impl Iterator for Messages {
    type Item = Result<MessageAndOffset, CorruptMessage>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (set, cursor) = self.open.last_mut()?;
            if let ControlFlow::Break(message) = cursor.visit(set, &mut First) {
                return Some(Ok(owned(message, set)));
            }
            let wrapper = match cursor.next(set) {
                None => {
                    self.open.pop();
                    continue;
                }
                Some(Err(corrupt)) => return Some(Err(corrupt)),
                Some(Ok(Entry::Message(message))) => return Some(Ok(owned(message, set))),
                Some(Ok(Entry::Wrapper(wrapper))) => wrapper,
            };
            let mut inner = Vec::new();
            match cursor.open(&wrapper, set, self.limit, &mut inner) {
                Ok((cursor, size)) => self.open.push((Bytes::from(inner).slice(..size), cursor)),
                Err(corrupt) => return Some(Err(corrupt)),
            }
        }
    }
}

/// Ends a visit with its first message.
pub(super) struct First;

impl Visitor for First {
    type Break = RawMessage;

    fn visit(&mut self, message: RawMessage) -> ControlFlow<RawMessage> {
        ControlFlow::Break(message)
    }
}

fn owned(message: RawMessage, set: &Bytes) -> MessageAndOffset {
    let slice = |span: Span| span.range().map(|range| set.slice(range));
    MessageAndOffset {
        offset: message.offset,
        key: slice(message.key),
        value: slice(message.value),
        timestamp: message.timestamp,
        headers: slice(message.headers).unwrap_or_default(),
    }
}

//! A message on its way into a batch.

use std::borrow::Cow;

/// The name and the value of a header.
pub type InputHeader = (String, Option<Vec<u8>>);

/// A message whose key and value can borrow from the caller.
pub type ParsedMessage<'a> = InputMessage<Cow<'a, [u8]>>;

/// `B` contains or locates the bytes of a key or value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InputMessage<B> {
    /// `None` for a message without a key.
    pub key: Option<B>,
    /// `None` for a tombstone.
    pub value: Option<B>,
    /// The message's own headers.
    pub headers: Vec<InputHeader>,
    /// The time that the input gives the message.
    pub timestamp: InputTimestamp,
    /// Overrides the partitioner.
    pub partition: Option<i32>,
    /// Identifies the message in an error: its line, or its index in a call.
    pub number: u64,
}

/// The timestamp that the caller requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InputTimestamp {
    /// The time of sending.
    #[default]
    Now,
    /// No timestamp, like the message that was archived.
    Absent,
    /// Milliseconds since 1970.
    Millis(i64),
}

impl InputTimestamp {
    /// Returns the milliseconds since 1970 for a message that is sent at `now`.
    pub(super) fn millis(self, now: i64) -> Option<i64> {
        match self {
            Self::Now => Some(now),
            Self::Absent => None,
            Self::Millis(millis) => Some(millis),
        }
    }
}

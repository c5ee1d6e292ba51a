//! A message that an application sends.

use std::borrow::Cow;
use std::fmt;

use crate::producer::input_message::{InputHeader, InputMessage, InputTimestamp, ParsedMessage};

/// A message for a [`TopicProducer`](crate::net::TopicProducer), like Kafka's `KeyedMessage` or `ProducerRecord`.
///
/// ```
/// use kafka_zk_consumer::net::OutgoingMessage;
///
/// let total = OutgoingMessage::new(Some(b"alice"), Some(42.to_string().as_bytes()))
///     .with_timestamp(1_700_000_000_000)
///     .with_header("currency", Some(b"EUR"));
/// let tombstone = OutgoingMessage::new(Some(b"bob"), None);
/// ```
#[derive(Clone, PartialEq, Eq)]
#[doc(alias("KeyedMessage", "ProducerRecord"))]
pub struct OutgoingMessage {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<InputHeader>,
    timestamp: InputTimestamp,
}

impl OutgoingMessage {
    /// Creates a message with copies of `key` and `value`.
    ///
    /// The key selects the partition. Messages without a key rotate over the partitions with a leader, from the first
    /// one in each producer, or over all if none has a leader. If a leader fails after that choice, the call waits for
    /// its partition.
    /// A message without a value deletes its key from a compacted topic.
    pub fn new(key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        Self {
            key: key.map(<[u8]>::to_vec),
            value: value.map(<[u8]>::to_vec),
            headers: Vec::new(),
            timestamp: InputTimestamp::Now,
        }
    }

    /// Sets the timestamp, in milliseconds since 1970. The default is the time of sending.
    ///
    /// Brokers before Kafka 0.10 store the message without it, and the producer warns once.
    /// The value -1 means no timestamp. Below that, sending fails with [`MessageRejected`](crate::Error::MessageRejected).
    #[must_use]
    pub fn with_timestamp(mut self, millis: i64) -> Self {
        self.timestamp = InputTimestamp::Millis(millis);
        self
    }

    /// Adds a header after the earlier ones. A name can occur several times.
    ///
    /// With a broker before Kafka 0.11, sending fails with [`MessageRejected`](crate::Error::MessageRejected).
    /// If only the topic's `message.format.version` is that old, the broker names no cause, so sending times out.
    #[must_use]
    pub fn with_header(mut self, name: impl Into<String>, value: Option<&[u8]>) -> Self {
        self.headers.push((name.into(), value.map(<[u8]>::to_vec)));
        self
    }

    pub(super) fn to_input(&self, index: usize) -> ParsedMessage<'_> {
        InputMessage {
            key: self.key.as_deref().map(Cow::Borrowed),
            value: self.value.as_deref().map(Cow::Borrowed),
            headers: self.headers.clone(),
            timestamp: self.timestamp,
            partition: None,
            number: index as u64,
        }
    }
}

impl fmt::Debug for OutgoingMessage {
    /// Omits the data of the application.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OutgoingMessage")
            .field("key_bytes", &self.key.as_ref().map(Vec::len))
            .field("value_bytes", &self.value.as_ref().map(Vec::len))
            .field("headers", &self.headers.len())
            .field("timestamp", &self.timestamp)
            .finish()
    }
}

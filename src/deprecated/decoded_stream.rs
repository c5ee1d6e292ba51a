//! An iterator over decoded messages.

use std::fmt;

use crate::deprecated::bounded_stream::BoundedStream;
use crate::deprecated::decoder::Decoder;
use crate::deprecated::message_and_metadata::MessageAndMetadata;
use crate::error::StreamError;
use crate::stream::{Message, MessageStream};

/// Decodes the messages of a stream. Continues after a [`StreamError::Undecodable`].
#[deprecated = "use `Iterator::map`"]
pub struct DecodedStream<K, V, S = MessageStream> {
    stream: S,
    key: Box<dyn Decoder<K> + Send>,
    value: Box<dyn Decoder<V> + Send>,
}

#[doc(hidden)]
impl MessageStream {
    #[deprecated = "use `Iterator::map`"]
    pub fn decoded<K, V>(
        self,
        key: impl Decoder<K> + Send + 'static,
        value: impl Decoder<V> + Send + 'static,
    ) -> DecodedStream<K, V> {
        DecodedStream::new(self, key, value)
    }
}

impl BoundedStream {
    #[deprecated = "use `Iterator::map`"]
    pub fn decoded<K, V>(
        self,
        key: impl Decoder<K> + Send + 'static,
        value: impl Decoder<V> + Send + 'static,
    ) -> DecodedStream<K, V, Self> {
        DecodedStream::new(self, key, value)
    }
}

impl<K, V, S> DecodedStream<K, V, S> {
    fn new(
        stream: S,
        key: impl Decoder<K> + Send + 'static,
        value: impl Decoder<V> + Send + 'static,
    ) -> Self {
        Self {
            stream,
            key: Box::new(key),
            value: Box::new(value),
        }
    }

    pub fn stream(&mut self) -> &mut S {
        &mut self.stream
    }

    pub fn into_stream(self) -> S {
        self.stream
    }

    fn decode(&mut self, raw: Message) -> Result<MessageAndMetadata<K, V>, StreamError> {
        let key = decode(&mut *self.key, &raw, "key", raw.key())?;
        let value = decode(&mut *self.value, &raw, "value", raw.value())?;
        Ok(MessageAndMetadata::new(raw, key, value))
    }
}

impl<K, V, S> Iterator for DecodedStream<K, V, S>
where
    S: Iterator<Item = Result<Message, StreamError>>,
{
    type Item = Result<MessageAndMetadata<K, V>, StreamError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.stream.next()?;
        Some(next.and_then(|message| self.decode(message)))
    }
}

impl<K, V, S: fmt::Debug> fmt::Debug for DecodedStream<K, V, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DecodedStream")
            .field("stream", &self.stream)
            .finish_non_exhaustive()
    }
}

fn decode<T>(
    decoder: &mut dyn Decoder<T>,
    message: &Message,
    part: &'static str,
    bytes: Option<&[u8]>,
) -> Result<Option<T>, StreamError> {
    let decoded = bytes.map(|bytes| decoder.decode(bytes)).transpose();
    decoded.map_err(|error| StreamError::Undecodable {
        topic_partition: message.topic_partition().clone(),
        offset: message.offset(),
        part,
        reason: error.to_string(),
    })
}

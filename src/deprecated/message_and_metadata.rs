//! A decoded message.

use crate::cluster::TopicPartition;
use crate::stream::Message;

/// A message with its decoded key and value. Each is `None` if it is null.
#[deprecated = "use `Message`"]
#[derive(Clone, Debug)]
pub struct MessageAndMetadata<K, V> {
    raw: Message,
    key: Option<K>,
    message: Option<V>,
}

impl<K, V> MessageAndMetadata<K, V> {
    pub(super) fn new(raw: Message, key: Option<K>, message: Option<V>) -> Self {
        Self { raw, key, message }
    }

    pub fn topic(&self) -> &str {
        self.raw.topic()
    }

    pub fn partition(&self) -> i32 {
        self.raw.partition()
    }

    pub fn topic_partition(&self) -> &TopicPartition {
        self.raw.topic_partition()
    }

    pub fn offset(&self) -> i64 {
        self.raw.offset()
    }

    pub fn key(&self) -> Option<&K> {
        self.key.as_ref()
    }

    pub fn message(&self) -> Option<&V> {
        self.message.as_ref()
    }

    pub fn raw(&self) -> &Message {
        &self.raw
    }

    pub fn into_key_and_message(self) -> (Option<K>, Option<V>) {
        (self.key, self.message)
    }
}

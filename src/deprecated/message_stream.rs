//! Former methods of a stream and its messages.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::consumer::check_seek;
use crate::deprecated::connector::not_owned;
use crate::error::{Error, StreamError};
use crate::queue::PartitionTopicInfo;
use crate::stream::{BatchLimits, Message, MessageStream};

/// A message that `visit_batch` lends.
#[deprecated = "use `&Message`"]
pub type MessageRef<'a> = &'a Message;

#[doc(hidden)]
impl Message {
    #[deprecated = "use `clone`, or `value` for Java's `message()`"]
    pub fn to_message(&self) -> Self {
        self.clone()
    }
}

#[doc(hidden)]
impl MessageStream {
    /// As `next`, with `timeout` instead of `consumer.timeout.ms`.
    #[deprecated = "use `next_batch`"]
    pub fn next_timeout(&mut self, timeout: Duration) -> Option<Result<Message, StreamError>> {
        let batch = self.next_batch(at_most(1, timeout)).transpose()?;
        Some(batch.and_then(|mut it| it.pop().ok_or(StreamError::Timeout)))
    }

    /// As `next`, but returns [`StreamError::Timeout`] instead of waiting.
    #[deprecated = "use `next_batch(Duration::ZERO)`"]
    pub fn try_next(&mut self) -> Option<Result<Message, StreamError>> {
        self.next_timeout(Duration::ZERO)
    }

    /// Marks all returned messages as consumed.
    #[deprecated = "use `commit`, or `next_batch` with `messages: Some(0)`"]
    pub fn mark_consumed(&mut self) {
        // A batch without messages cannot fail.
        let _ = self.next_batch(at_most(0, Duration::ZERO));
    }

    /// Marks the messages of one partition up to `message` as consumed.
    ///
    /// Has no effect if they are consumed already, after a seek, and for a message of another stream.
    #[deprecated = "use `consumed.on=ack` and `Message::ack`"]
    pub fn mark_consumed_through(&mut self, message: &Message) {
        let (info, version) = message.info_and_version();
        let view = info.with_state(|state| state.stream_view());
        // `peek` shows a message that the stream has not returned.
        let next = view.returned.min(Some(message.offset().saturating_add(1)));
        if Arc::ptr_eq(info.queue(), self.queue_and_parts().0)
            && let Some(next) = next.filter(|_| next > view.consumed)
        {
            info.mark_consumed(next, version);
        }
    }

    /// Continues after the bad message that stops a partition of this stream. Returns its offset, if there is one.
    #[deprecated = "use `ConsumerConnector::skip_bad_message`"]
    pub fn skip_bad_message(&mut self, topic_partition: &TopicPartition) -> Option<i64> {
        let info = self.own_partition(topic_partition)?;
        let skipped = info.with_state(|state| state.skip())?;
        let (_, parts) = self.queue_and_parts();
        parts.context.stats.losses.increment();
        Some(skipped.offset)
    }

    /// Moves a partition of this stream to `offset`.
    #[deprecated = "use `ConsumerConnector::seek`"]
    pub fn seek(&mut self, topic_partition: &TopicPartition, offset: i64) -> Result<(), Error> {
        check_seek(topic_partition, offset)?;
        let (queue, parts) = self.queue_and_parts();
        parts
            .committer
            .seek_or_pause(std::slice::from_ref(topic_partition), |owned| {
                let info = owned.info(topic_partition);
                let has_moved =
                    info.is_some_and(|it| Arc::ptr_eq(it.queue(), queue) && it.seek(offset));
                has_moved
                    .then_some(())
                    .ok_or_else(|| not_owned(topic_partition))
            })
    }

    pub(super) fn own_partition(
        &mut self,
        partition: &TopicPartition,
    ) -> Option<Arc<PartitionTopicInfo>> {
        let (queue, parts) = self.queue_and_parts();
        let info = parts.committer.owned().info(partition).cloned();
        info.filter(|it| Arc::ptr_eq(it.queue(), queue))
    }
}

pub(super) fn at_most(messages: usize, wait: Duration) -> BatchLimits {
    BatchLimits {
        messages: Some(messages),
        ..wait.into()
    }
}

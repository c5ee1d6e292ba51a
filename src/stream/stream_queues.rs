//! The queues of a member's streams.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::config::{ConsumedOn, ConsumerConfig};
use crate::coordination::ConsumerThreadId;
use crate::queue::ChunkQueue;
use crate::stream::message_stream::MessageStream;
use crate::stream::stream_parts::StreamParts;

/// The queue of each stream, by topic and number of the thread.
#[derive(Clone, Debug)]
pub(crate) struct StreamQueues {
    /// Queues without a topic serve every topic.
    by_thread: BTreeMap<(Option<String>, usize), Arc<ChunkQueue>>,
}

impl StreamQueues {
    /// Creates the given number of queues for each topic.
    pub(crate) fn new(topics: &[(String, usize)], config: &ConsumerConfig) -> Self {
        let threads = topics
            .iter()
            .flat_map(|(topic, streams)| (0..*streams).map(|number| (Some(topic.clone()), number)));
        Self::of_threads(threads.collect(), config)
    }

    /// Creates queues that each serve every topic (KAFKA-550).
    pub(crate) fn of_all_topics(streams: usize, config: &ConsumerConfig) -> Self {
        Self::of_threads((0..streams).map(|number| (None, number)).collect(), config)
    }

    #[cfg(test)]
    pub(super) fn of_queue(queue: &Arc<ChunkQueue>) -> Self {
        let by_thread = BTreeMap::from([((None, 0), Arc::clone(queue))]);
        Self { by_thread }
    }

    /// Creates queues with an equal part of `queued.max.bytes` each.
    fn of_threads(threads: Vec<(Option<String>, usize)>, config: &ConsumerConfig) -> Self {
        let total = usize::try_from(config.queued_max_bytes()).unwrap_or(usize::MAX);
        let bytes_for_each = total.checked_div(threads.len()).unwrap_or(total);
        let max_chunks = config.queued_max_message_chunks();
        let queue = || ChunkQueue::new(max_chunks, bytes_for_each, max_unacknowledged(config));
        Self {
            by_thread: threads.into_iter().map(|it| (it, queue())).collect(),
        }
    }

    /// Returns the queues. The position of each is the number of its stream.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<ChunkQueue>> {
        self.by_thread.values()
    }

    pub(crate) fn has_messages_in_flight(&self) -> bool {
        self.all().any(|it| it.in_flight().is_any(&[]))
    }

    /// Returns the topic of each stream. `None` for a stream of all topics.
    pub(crate) fn topics(&self) -> impl Iterator<Item = Option<String>> {
        self.by_thread.keys().map(|(topic, _)| topic.clone())
    }

    /// Returns the queue for a thread's partitions of `topic`.
    pub(crate) fn of(&self, topic: &str, thread: &ConsumerThreadId) -> Option<&Arc<ChunkQueue>> {
        let of = |topic| self.by_thread.get(&(topic, thread.number()));
        of(None).or_else(|| of(Some(topic.to_owned())))
    }

    /// Creates a stream for each queue, by topic and in the order of the threads.
    pub(crate) fn streams(
        &self,
        parts: &StreamParts,
    ) -> HashMap<Option<String>, Vec<MessageStream>> {
        let mut streams: HashMap<Option<String>, Vec<MessageStream>> = HashMap::new();
        for (number, ((topic, _), queue)) in self.by_thread.iter().enumerate() {
            let stream = MessageStream::new(Arc::clone(queue), number, parts.clone());
            streams.entry(topic.clone()).or_default().push(stream);
        }
        streams
    }
}

/// Returns how many unacknowledged messages a stream allows. `None` without `consumed.on=ack`.
pub(crate) fn max_unacknowledged(config: &ConsumerConfig) -> Option<usize> {
    let is_acknowledged = config.consumed_on() == ConsumedOn::Ack;
    is_acknowledged.then(|| config.ack_max_pending())
}

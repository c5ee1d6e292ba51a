//! The queues of a member's streams.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::config::{ConsumedOn, ConsumerConfig};
use crate::coordination::ConsumerThreadId;
use crate::fetch::ChunkQueue;
use crate::stream::message_stream::MessageStream;
use crate::stream::stream_end::StreamEnd;
use crate::stream::stream_parts::StreamParts;

/// The queue of each stream, by topic and number of the thread.
#[derive(Clone, Debug)]
pub(crate) struct StreamQueues {
    /// Queues without a topic serve every topic.
    by_thread: BTreeMap<(Option<String>, usize), Arc<StreamEnd>>,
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

    /// Creates queues with an equal share of `queued.max.bytes` each.
    fn of_threads(threads: Vec<(Option<String>, usize)>, config: &ConsumerConfig) -> Self {
        let total = usize::try_from(config.queued_max_bytes()).unwrap_or(usize::MAX);
        let share = total.checked_div(threads.len()).unwrap_or(total);
        let max_chunks = config.queued_max_message_chunks();
        let queue = || ChunkQueue::new(max_chunks, share, max_unacknowledged(config));
        let ends = threads.into_iter().map(|it| (it, StreamEnd::new(queue())));
        Self {
            by_thread: ends.collect(),
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<ChunkQueue>> {
        self.by_thread.values().map(|end| &end.queue)
    }

    /// Returns the queue for a thread's partitions of `topic`.
    ///
    /// If its stream has ended, returns the queue of another stream that still reads the topic.
    pub(crate) fn of(&self, topic: &str, thread: &ConsumerThreadId) -> Option<&Arc<ChunkQueue>> {
        let of = |topic| self.by_thread.get(&(topic, thread.number()));
        let end = of(None).or_else(|| of(Some(topic.to_owned())))?;
        if end.is_finished() {
            self.unfinished(topic).or(Some(&end.queue))
        } else {
            Some(&end.queue)
        }
    }

    /// Returns the queue of a stream that still reads `topic`.
    pub(crate) fn unfinished(&self, topic: &str) -> Option<&Arc<ChunkQueue>> {
        self.by_thread
            .iter()
            .filter(|((name, _), _)| name.as_ref().is_none_or(|name| name == topic))
            .find(|(_, end)| !end.is_finished())
            .map(|(_, end)| &end.queue)
    }

    /// Keeps the streams open that could get these partitions, with `stop.at.end`.
    pub(crate) fn set_awaited(&self, partitions: &[TopicPartition]) {
        for ((topic, _), end) in &self.by_thread {
            end.set_awaited(of_topic(topic.as_deref(), partitions));
        }
    }

    /// Passes unread partitions without a new owner to the streams of their topics.
    pub(crate) fn set_unclaimed(&self, partitions: &BTreeSet<TopicPartition>, is_awaited: bool) {
        for ((topic, _), end) in &self.by_thread {
            end.set_unclaimed(of_topic(topic.as_deref(), partitions), is_awaited);
        }
    }

    /// Creates a stream for each queue, by topic and in the order of the threads.
    pub(crate) fn streams(
        &self,
        parts: &StreamParts,
    ) -> HashMap<Option<String>, Vec<MessageStream>> {
        let mut streams: HashMap<Option<String>, Vec<MessageStream>> = HashMap::new();
        for ((topic, _), end) in &self.by_thread {
            let stream = MessageStream::new(Arc::clone(end), parts.clone());
            streams.entry(topic.clone()).or_default().push(stream);
        }
        streams
    }
}

/// Returns the partitions of `topic`, or all without one.
fn of_topic<'a>(
    topic: Option<&str>,
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> Vec<TopicPartition> {
    let is_served = |of: &&TopicPartition| topic.is_none_or(|it| it == of.topic());
    partitions.into_iter().filter(is_served).cloned().collect()
}

/// Returns how many unacknowledged messages a stream allows. `None` without `consumed.on=ack`.
pub(crate) fn max_unacknowledged(config: &ConsumerConfig) -> Option<usize> {
    let is_acknowledged = config.consumed_on() == ConsumedOn::Ack;
    is_acknowledged.then(|| config.ack_max_pending())
}

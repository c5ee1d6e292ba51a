//! Reads several streams in one thread.

use std::collections::VecDeque;
use std::mem;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::consumer::ConsumerConnector;
use crate::deprecated::connector::not_owned;
use crate::deprecated::message_stream::at_most;
use crate::error::{Error, StreamError};
use crate::stream::{Message, MessageStream};

/// Longest wait for one of several streams. A thread can wait for only one queue, so this may delay the others.
const STREAM_WAIT: Duration = Duration::from_millis(10);

/// Reads streams in turn. A batch counts as consumed at the next [`poll`](Self::poll).
///
/// A `Poller` of several idle streams notices a message up to 10 ms late.
#[deprecated = "use `create_message_stream` with several topics, and `next_batch`"]
#[derive(Debug)]
pub struct Poller {
    /// The streams that have not ended, in the order of their next turns.
    streams: VecDeque<MessageStream>,
    /// Kept, because dropping the last stream shuts its member down.
    ended: Vec<MessageStream>,
    /// `max.poll.records` of the first stream.
    most: usize,
    /// An error that followed messages of other streams.
    deferred: Option<StreamError>,
}

#[doc(hidden)]
impl ConsumerConnector {
    #[deprecated = "use `create_message_stream` and `next_batch`"]
    pub fn create_poller<T: Into<String>>(
        &self,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<Poller, Error> {
        let topics = Vec::from_iter(topics);
        if topics.is_empty() {
            let streams = self.create_message_streams::<T>([])?;
            return Ok(Poller::new(streams.into_values().flatten()));
        }
        Ok(Poller::new([self.create_message_stream(topics)?]))
    }
}

impl Poller {
    pub fn new<S: Into<MessageStream>>(streams: impl IntoIterator<Item = S>) -> Self {
        let mut streams: VecDeque<MessageStream> = streams.into_iter().map(S::into).collect();
        let most =
            |it: &mut MessageStream| it.queue_and_parts().1.context.config.max_poll_records();
        Self {
            most: streams.front_mut().map_or(1, most),
            streams,
            ended: Vec::new(),
            deferred: None,
        }
    }

    /// Returns up to `max.poll.records` messages, or none after `timeout`. `None` when all streams have ended.
    pub fn poll(&mut self, timeout: Duration) -> Option<Result<Vec<Message>, StreamError>> {
        self.mark_consumed();
        let began = Instant::now();
        let mut wait = Duration::ZERO;
        while self.deferred.is_none() {
            let batch = self.read_each(wait);
            if !batch.is_empty() {
                return Some(Ok(batch));
            }
            wait = timeout.saturating_sub(began.elapsed());
            match self.streams.len() {
                0 => return None,
                _ if wait.is_zero() && self.deferred.is_none() => return Some(Ok(batch)),
                1 => {}
                _ => wait = wait.min(STREAM_WAIT),
            }
        }
        self.deferred.take().map(Err)
    }

    pub fn mark_consumed(&mut self) {
        self.streams
            .iter_mut()
            .for_each(MessageStream::mark_consumed);
    }

    pub fn mark_consumed_through(&mut self, message: &Message) {
        for stream in &mut self.streams {
            stream.mark_consumed_through(message);
        }
    }

    pub fn skip_bad_message(&mut self, topic_partition: &TopicPartition) -> Option<i64> {
        self.stream_of(topic_partition)?
            .skip_bad_message(topic_partition)
    }

    pub fn seek(&mut self, topic_partition: &TopicPartition, offset: i64) -> Result<(), Error> {
        if let Some(stream) = self.stream_of(topic_partition) {
            return stream.seek(topic_partition, offset);
        }
        // The streams can belong to several members, and each must record the refusal.
        let mut seeks = self
            .streams
            .iter_mut()
            .map(|it| it.seek(topic_partition, offset));
        seeks
            .find(Result::is_ok)
            .unwrap_or_else(|| Err(not_owned(topic_partition)))
    }

    /// Reads each stream once, until the batch is full or one fails. Waits only for the first stream.
    fn read_each(&mut self, mut wait: Duration) -> Vec<Message> {
        let mut batch = Vec::new();
        let mut rotation = 0..self.streams.len();
        while batch.len() < self.most
            && self.deferred.is_none()
            && let Some(mut stream) = rotation.next().and_then(|_| self.streams.pop_front())
        {
            match stream.next_batch(at_most(self.most - batch.len(), mem::take(&mut wait))) {
                Ok(Some(messages)) => batch.extend(messages),
                Err(error) => self.deferred = Some(error),
                Ok(None) => {
                    self.ended.push(stream);
                    continue;
                }
            }
            self.streams.push_back(stream);
        }
        batch
    }

    fn stream_of(&mut self, topic_partition: &TopicPartition) -> Option<&mut MessageStream> {
        let mut streams = self.streams.iter_mut();
        streams.find_map(|it| it.own_partition(topic_partition).and(Some(it)))
    }
}

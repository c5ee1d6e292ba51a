//! Joins the group by creating streams.

use std::collections::HashMap;
use std::sync::Arc;

use crate::consumer::connector::ConsumerConnector;
use crate::consumer::member_owner::MemberOwner;
use crate::consumer::topics::{Selection, Topics};
use crate::coordination::{TopicCount, TopicFilter};
use crate::error::Error;
use crate::stream::{MessageStream, StreamParts, StreamQueues, queue};

impl ConsumerConnector {
    /// Joins the group with one stream for one topic, several topics, or a filter.
    ///
    /// The partitions take turns. Use [`create_message_streams`](Self::create_message_streams) to read with several
    /// threads.
    ///
    /// ```no_run
    /// # use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let connector = ConsumerConnector::connect(ConsumerConfig::from_properties_file("consumer.properties")?)?;
    /// for message in connector.create_message_stream(["orders", "payments"])? {
    ///     let message = message?;
    ///     println!("{} at {}", message.topic_partition(), message.offset());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`create_message_streams`](Self::create_message_streams), and [`Error::InvalidArgument`] without a topic.
    pub fn create_message_stream(&self, topics: impl Into<Topics>) -> Result<MessageStream, Error> {
        let topic_count = match topics.into().0 {
            Selection::Names(names) if names.is_empty() => {
                return Err(Error::InvalidArgument {
                    name: "topics",
                    reason: String::from("no topic is named; a stream needs at least one"),
                });
            }
            Selection::Names(names) => TopicCount::fixed(names.into_iter().map(|name| (name, 1)))?,
            Selection::Filter(filter) => TopicCount::by_filter(&filter, 1)?,
        };
        let queue = queue(1, &self.core.parts.context.config);
        self.join(topic_count, &StreamQueues::shared(Arc::clone(&queue)))?;
        Ok(MessageStream::new(queue, self.stream_parts()))
    }

    /// Joins the group with a number of streams for each topic, and returns them by topic.
    ///
    /// Runs the first rebalance in the calling thread, and later ones in the background. Reads partitions as soon
    /// as they have a leader, and topics as soon as they exist. Without any topic, the member owns nothing.
    ///
    /// # Errors
    /// [`Error::MessageStreamsExist`] at the second call. [`Error::InvalidArgument`] for a topic without streams, with
    /// an illegal name, or named twice. [`Error::RebalanceFailed`] after `rebalance.max.retries` failed attempts.
    /// [`Error::MemberIdTaken`] if another live member has the same `consumer.id`. [`Error::UnknownTopic`] if a topic
    /// does not exist and [`Error::TopicDenied`] if a broker denies access to it, both with `stop.at.end`.
    /// After an error the member is not in the group, and the call may be repeated.
    pub fn create_message_streams<T: Into<String>>(
        &self,
        topics: impl IntoIterator<Item = (T, usize)>,
    ) -> Result<HashMap<String, Vec<MessageStream>>, Error> {
        let topics = topics.into_iter();
        let topics: Vec<_> = topics.map(|(topic, count)| (topic.into(), count)).collect();
        let topic_count = TopicCount::fixed(topics.iter().cloned())?;
        let queues = StreamQueues::new(&topics, &self.core.parts.context.config);
        let streams = self.create(topic_count, &queues)?.into_iter();
        Ok(streams
            .filter_map(|(topic, streams)| Some((topic?, streams)))
            .collect())
    }

    /// Joins the group with a number of streams for all topics that pass a filter.
    ///
    /// Each stream reads every topic: the first gets the partitions of thread 0 of each topic, and so on.
    ///
    /// New topics that pass the filter are read as soon as they are known, and deleted ones are released. With
    /// `exclude.internal.topics`, Kafka's own topics do not pass. A connector creates streams only once.
    ///
    /// # Errors
    /// As [`create_message_streams`](Self::create_message_streams). [`Error::InvalidArgument`] also without streams,
    /// for a filter that needs too many steps to match a topic, and if there would be more than a million threads.
    pub fn create_message_streams_by_filter(
        &self,
        filter: &TopicFilter,
        streams: usize,
    ) -> Result<Vec<MessageStream>, Error> {
        let topic_count = TopicCount::by_filter(filter, streams)?;
        let queues = StreamQueues::of_all_topics(streams, &self.core.parts.context.config);
        let streams = self.create(topic_count, &queues)?;
        Ok(streams.into_values().flatten().collect())
    }

    /// Joins the group and creates the streams, by topic. Streams of a filter have no topic.
    fn create(
        &self,
        topic_count: TopicCount,
        queues: &StreamQueues,
    ) -> Result<HashMap<Option<String>, Vec<MessageStream>>, Error> {
        self.join(topic_count, queues)?;
        if queues.all().next().is_none() {
            // Dropping a context without streams would shut the member down.
            return Ok(HashMap::new());
        }
        Ok(queues.streams(&self.stream_parts()))
    }

    pub(super) fn stream_parts(&self) -> StreamParts {
        let parts = &self.core.parts;
        let session = Arc::clone(&parts.session);
        StreamParts {
            member: Some(MemberOwner::of_streams(self)),
            context: parts.context.clone(),
            committer: Arc::clone(&parts.committer),
            is_leased: Arc::new(move |claim| session.is_leased(claim)),
            closing: parts.closing.signal(),
            closed: parts.closed.signal(),
        }
    }
}

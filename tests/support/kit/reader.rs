//! Threads that collect the messages of streams.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{
    BatchLimits, ConsumerConfigBuilder, ConsumerConnector, Message, MessageStream, StreamError,
    TopicFilter, TopicPartition,
};

use super::{Numbers, TOPIC, connect, events_so_far, numbers, value, values};
use crate::runtime::{JoinHandle, now, sleep, spawn};
use crate::support::{LIMIT, POLL};

/// Longest time for a shutdown.
pub(crate) const SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);

/// Creates streams for one topic.
pub(crate) fn streams(
    connector: &ConsumerConnector,
    topic: &str,
    count: usize,
) -> Vec<MessageStream> {
    let mut streams = connector.create_message_streams([(topic, count)]).unwrap();
    streams.remove(topic).unwrap()
}

/// Creates one stream for one topic.
pub(crate) fn only_stream(connector: &ConsumerConnector, topic: &str) -> MessageStream {
    streams(connector, topic, 1).remove(0)
}

/// Joins with one stream per topic, each read by a thread.
pub(crate) fn join_reading(
    config: ConsumerConfigBuilder,
    topics: &[&str],
) -> (ConsumerConnector, Reader) {
    let connector = connect(config);
    let streams = connector
        .create_message_streams(topics.iter().map(|topic| (*topic, 1)))
        .unwrap();
    (connector, Reader::start(streams.into_values().flatten()))
}

/// Returns the next message or error.
pub(crate) fn next(stream: &mut MessageStream) -> Result<Message, StreamError> {
    match stream.next().expect("the stream continues") {
        Err(StreamError::Timeout) => panic!("no message"),
        next => next,
    }
}

/// Reads the next `count` values.
pub(crate) fn take(stream: &mut MessageStream, count: usize) -> Vec<String> {
    (0..count).map(|_| value(&next(stream).unwrap())).collect()
}

/// Consumes what the stream has returned, without a commit.
pub(crate) fn consume(stream: &mut MessageStream) {
    let nothing = BatchLimits {
        messages: Some(0),
        ..BatchLimits::default()
    };
    assert!(stream.next_batch(nothing).unwrap().unwrap().is_empty());
}

/// Checks that no message arrives for a moment.
#[track_caller]
pub(crate) fn assert_silent(stream: &mut MessageStream) {
    let batch = stream.next_batch(Duration::from_millis(200));
    let values: Vec<String> = batch.unwrap().unwrap().iter().map(value).collect();
    assert_eq!(values, [""; 0]);
}

pub(crate) fn timed<T>(call: impl FnOnce() -> T) -> (T, Duration) {
    let start = now();
    let outcome = call();
    (outcome, now() - start)
}

/// Shuts down and checks the time limit.
#[track_caller]
pub(crate) fn shut_down(connector: &ConsumerConnector) {
    let ((), took) = timed(|| connector.shutdown());
    println!("shut down in {took:?}");
    assert!(took < SHUTDOWN_LIMIT, "the shutdown took {took:?}");
}

pub(crate) fn paused(connector: &ConsumerConnector) -> Vec<TopicPartition> {
    let partitions = connector.stats().partitions.into_iter();
    let paused = partitions.filter(|it| it.paused);
    paused.map(|it| it.topic_partition).collect()
}

pub(crate) fn by_whitelist(
    connector: &ConsumerConnector,
    regex: &str,
    streams: usize,
) -> Vec<MessageStream> {
    let filter = TopicFilter::whitelist(regex).unwrap();
    connector
        .create_message_streams_by_filter(&filter, streams)
        .unwrap()
}

/// Values by topic and partition.
pub(crate) type Values = BTreeMap<(String, i32), Vec<String>>;

/// Returns the next batch, which must contain messages.
pub(crate) fn next_batch(stream: &mut MessageStream) -> Vec<Message> {
    let batch = stream.next_batch(LIMIT).unwrap();
    let batch = batch.expect("the stream continues");
    assert!(!batch.is_empty(), "no message");
    batch
}

/// Reads batches until `count` messages have arrived.
pub(crate) fn read_batches(stream: &mut MessageStream, count: usize) -> Values {
    let mut values = Values::new();
    while values.values().map(Vec::len).sum::<usize>() < count {
        for message in next_batch(stream) {
            let of = (message.topic().to_owned(), message.partition());
            values.entry(of).or_default().push(value(&message));
        }
    }
    values
}

/// Consumes one message during a `fault`, and shuts down. Returns the reason of a failed commit.
pub(crate) fn shut_down_after(
    config: ConsumerConfigBuilder,
    fault: impl FnOnce(),
) -> Option<String> {
    let connector = connect(
        config
            .consumed_on(ConsumedOn::Ack)
            .auto_commit_interval(LIMIT),
    );
    let mut stream = only_stream(&connector, TOPIC);
    let message = stream.next().unwrap().unwrap();
    connector.commit_offsets().unwrap();
    fault();
    message.ack();
    connector.shutdown();
    events_so_far(&connector).find_map(|event| match event {
        Event::CommitFailed { reason, .. } => Some(reason),
        _ => None,
    })
}

/// Collects the messages of streams in order, until their connector shuts down or the reader is dropped.
pub(crate) struct Reader {
    seen: Arc<Mutex<Seen>>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Seen {
    /// Offset and first word of each value. Large values are not kept.
    messages: BTreeMap<TopicPartition, Vec<(i64, String)>>,
    errors: Vec<StreamError>,
}

impl Reader {
    pub(crate) fn start(streams: impl IntoIterator<Item = MessageStream>) -> Self {
        let seen = Arc::<Mutex<Seen>>::default();
        let start = |stream| {
            let seen = Arc::downgrade(&seen);
            spawn(move || keep(stream, &seen))
        };
        Self {
            threads: streams.into_iter().map(start).collect(),
            seen,
        }
    }

    /// Reads streams that end by themselves.
    #[track_caller]
    pub(crate) fn read_to_the_end(streams: impl IntoIterator<Item = MessageStream>) -> Self {
        let reader = Self::start(streams);
        reader.until("the end of all streams", Self::has_ended);
        reader
    }

    /// Values of a partition so far, in order.
    pub(crate) fn values(&self, topic: &str, partition: i32) -> Vec<String> {
        self.of(topic, partition).map(|(_, value)| value).collect()
    }

    /// Offsets of a partition so far, in order.
    pub(crate) fn offsets(&self, topic: &str, partition: i32) -> Vec<i64> {
        let messages = self.of(topic, partition);
        messages.map(|(offset, _)| offset).collect()
    }

    fn of(&self, topic: &str, partition: i32) -> impl Iterator<Item = (i64, String)> + use<> {
        let seen = self.seen.lock().unwrap();
        let messages = seen.messages.get(&TopicPartition::new(topic, partition));
        messages.cloned().unwrap_or_default().into_iter()
    }

    /// Values of all partitions so far, in order within each.
    pub(crate) fn all_values(&self) -> Vec<String> {
        self.seen().into_values().flatten().collect()
    }

    /// Values so far by partition, for tests with one topic.
    pub(crate) fn seen(&self) -> BTreeMap<i32, Vec<String>> {
        let mut all = BTreeMap::<i32, Vec<String>>::new();
        for (of, messages) in &self.seen.lock().unwrap().messages {
            let values = messages.iter().map(|(_, value)| value.clone());
            all.entry(of.partition()).or_default().extend(values);
        }
        all
    }

    /// Number of messages of a topic so far.
    pub(crate) fn count(&self, topic: &str) -> usize {
        let seen = self.seen.lock().unwrap();
        let of_topic = seen.messages.iter().filter(|(of, _)| of.topic() == topic);
        of_topic.map(|(_, messages)| messages.len()).sum()
    }

    /// Reads until a topic has delivered this number of messages.
    #[track_caller]
    pub(crate) fn until_count(&self, topic: &str, count: usize) {
        let what = format!("message {count} of {topic}");
        self.until(&what, |reader| reader.count(topic) >= count);
    }

    pub(crate) fn errors(&self) -> Vec<StreamError> {
        self.seen.lock().unwrap().errors.clone()
    }

    /// Reads until `is_enough`.
    #[track_caller]
    pub(crate) fn until(&self, what: &str, is_enough: impl Fn(&Self) -> bool) {
        let deadline = now() + LIMIT;
        while !is_enough(self) {
            if now() > deadline {
                let counts = self.seen().into_iter().map(|(of, seen)| (of, seen.len()));
                let counts: Vec<(i32, usize)> = counts.collect();
                panic!("no {what} after {counts:?} and {:?}", self.errors());
            }
            sleep(POLL);
        }
    }

    /// Reads until a partition has delivered exactly these plain numbers in order.
    #[track_caller]
    pub(crate) fn wait_for_numbers(&self, topic: &str, partition: i32, numbers: Range<i64>) {
        let expected: Vec<String> = numbers.map(|number| number.to_string()).collect();
        self.until(&format!("{expected:?} of {topic}/{partition}"), |reader| {
            let values = reader.values(topic, partition);
            assert!(
                expected.starts_with(&values),
                "{topic}/{partition} gave {values:?} instead of {expected:?}"
            );
            values.len() == expected.len()
        });
    }

    /// Reads until each partition has delivered all [`numbered`](super::numbered) values below `end`.
    #[track_caller]
    pub(crate) fn until_numbers(&self, partitions: i32, end: i32) {
        self.until("message with the last number", |reader| {
            let seen = reader.seen();
            (0..partitions).all(|partition| {
                let distinct: BTreeSet<&String> =
                    seen.get(&partition).into_iter().flatten().collect();
                distinct.len() >= usize::try_from(end).unwrap()
            })
        });
    }

    /// Checks that each number arrived exactly once and in order.
    #[track_caller]
    pub(crate) fn assert_once_in_order(&self, partitions: i32, end: i32) {
        let seen = self.seen();
        for partition in 0..partitions {
            let expected = values(partition, 0..end);
            assert_eq!(seen.get(&partition), Some(&expected), "{partition}");
        }
        assert_eq!(self.errors(), []);
    }

    /// Checks that each number arrived, and for the first time in order.
    #[track_caller]
    pub(crate) fn assert_nothing_lost(&self, partitions: i32, end: i32) {
        for (partition, mut seen) in self.seen() {
            let mut known = BTreeSet::new();
            seen.retain(|value| known.insert(value.clone()));
            assert_eq!(seen, values(partition, 0..end), "partition {partition}");
        }
        assert_eq!(self.seen().len(), usize::try_from(partitions).unwrap());
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.threads.iter().all(JoinHandle::is_finished)
    }

    /// Waits for the streams to end after a shutdown, and returns all values.
    pub(crate) fn finish(mut self) -> Vec<String> {
        for thread in self.threads.drain(..) {
            thread.join().unwrap();
        }
        self.all_values()
    }

    /// Shuts the member down, and checks that its streams ended without errors.
    #[track_caller]
    pub(crate) fn leave(self, connector: &ConsumerConnector) -> Vec<String> {
        shut_down(connector);
        assert_eq!(self.errors(), []);
        self.finish()
    }
}

/// Ends with the reader. A member that outlived its test would join the next cluster that gets the same port.
fn keep(mut stream: MessageStream, seen: &Weak<Mutex<Seen>>) {
    let one = BatchLimits {
        wait: Duration::from_millis(200),
        messages: Some(1),
        ..BatchLimits::default()
    };
    while let Some(batch) = stream.next_batch(one).transpose()
        && let Some(seen) = seen.upgrade()
    {
        // The drop of a message can change the thread of a simulation, so it must not hold the lock.
        match batch.map(|mut batch| batch.pop()) {
            Ok(Some(message)) => {
                let value = message.value().unwrap_or_default();
                let word = value.split(|byte| *byte == b' ').next().unwrap_or_default();
                let word = String::from_utf8_lossy(word).into_owned();
                let of = message.topic_partition().clone();
                seen.lock()
                    .unwrap()
                    .messages
                    .entry(of)
                    .or_default()
                    .push((message.offset(), word));
            }
            Ok(None) => {}
            Err(error) => seen.lock().unwrap().errors.push(error),
        }
    }
}

/// A member in this process, with one reader thread per stream.
pub(crate) struct InProcess {
    pub(crate) connector: ConsumerConnector,
    reader: Reader,
}

impl InProcess {
    /// Joins the group with this number of streams for one topic.
    pub(crate) fn join(config: ConsumerConfigBuilder, topic: &str, count: usize) -> Self {
        let connector = connect(config);
        Self {
            reader: Reader::start(streams(&connector, topic, count)),
            connector,
        }
    }

    /// Values so far, in order within each partition.
    pub(crate) fn values(&self) -> Vec<String> {
        self.reader.all_values()
    }

    /// Numbers so far, by partition.
    pub(crate) fn numbers(&self) -> Numbers {
        numbers(self.values())
    }

    pub(crate) fn count(&self) -> usize {
        self.values().len()
    }

    /// Leaves the group and returns all values.
    #[track_caller]
    pub(crate) fn leave(self) -> Vec<String> {
        self.reader.leave(&self.connector)
    }
}

/// Runs a job on a topic, which must end without errors. Returns its values and its events.
#[track_caller]
pub(crate) fn run_job_on(config: ConsumerConfigBuilder, topic: &str) -> (Vec<String>, Vec<Event>) {
    let connector = connect(config.stop_at_end(true));
    let reader = Reader::read_to_the_end([only_stream(&connector, topic)]);
    assert_eq!(reader.errors(), []);
    connector.shutdown();
    (reader.all_values(), connector.events().collect())
}

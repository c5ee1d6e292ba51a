//! Fills embedded and real clusters with logs that have a past.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{MessageFormat, MessageSetBuilder, NewMessage, OffsetTime};

use crate::support::{BrokerConnection, LIMIT, RecordBatch, Transaction, epoch_millis, wait_until};

/// The end of the past, in 2020. Transaction markers have the time of the broker, which is later.
pub(crate) const PRESENT: i64 = 1_600_000_000_000;

/// The timestamps of the last three messages of a log, unless its partition is quiet.
pub(crate) const RECENT: [i64; 3] = [PRESENT - 30, PRESENT - 20, PRESENT - 10];

/// When the producers of 0.8 wrote their last message.
pub(crate) const UPGRADE: i64 = PRESENT - DAY;

const DAY: i64 = 86_400_000;

/// Real retention deletes the messages before this time.
const RETAINED: i64 = PRESENT - 10 * DAY;

/// What has happened to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Past {
    Uneventful,
    /// Retention has deleted its first messages.
    Shortened,
    /// Retention has deleted all messages of a quiet partition.
    Emptied,
    /// Compaction has left its first file empty.
    Compacted,
    /// Messages without timestamps precede the newer ones.
    Upgraded,
    /// It has only messages without timestamps, in a file of the time [`UPGRADE`].
    QuietSinceUpgrade,
    /// Its last entry is the marker of a transaction.
    EndsWithMarker,
}

/// The content of a log.
#[derive(Clone, Debug, Default)]
pub(crate) struct OldLog {
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// The offset and the timestamp of each message.
    pub(crate) messages: Vec<(i64, Option<i64>)>,
}

/// A cluster whose logs can get a past.
pub(crate) trait OldCluster {
    /// Creates a topic. A real broker compacts it only if `is_compacted` is set, and otherwise applies retention.
    fn create_old(&self, topic: &str, partitions: i32, is_compacted: bool);

    fn remove(&self, topic: &str);

    fn append(&self, partition: &TopicPartition, message: NewMessage<'_>);

    fn append_in_transaction(&self, partition: &TopicPartition, value: &str, time: i64);

    /// Returns when the log begins at `start`.
    fn expire(&self, partition: &TopicPartition, start: i64);

    /// Appends a message in a separate file. The next one with that key deletes it, in [`clean`](Self::clean).
    fn append_replaced(&self, partition: &TopicPartition, message: NewMessage<'_>);

    /// Returns when the first file is empty.
    fn clean(&self, partition: &TopicPartition);

    /// Changes the time at which all files of a log were last written.
    fn date_files(&self, partition: &TopicPartition, time: i64);

    /// Deletes a topic, and creates it again with this number of partitions.
    fn replace(&self, topic: &str, partitions: i32) {
        self.remove(topic);
        self.create_old(topic, partitions, false);
    }

    /// Gives an empty log a past. `value` returns the value of the message at an offset.
    fn fill(
        &self,
        partition: &TopicPartition,
        past: Past,
        value: impl Fn(i64) -> String,
    ) -> OldLog {
        let first: &[_] = match past {
            Past::Shortened | Past::Emptied => &[Some(RETAINED - 10 * DAY); 2],
            Past::Compacted => &[Some(UPGRADE)],
            Past::Upgraded | Past::QuietSinceUpgrade => &[None; 2],
            Past::Uneventful | Past::EndsWithMarker => &[],
        };
        let recent = RECENT.map(Some).into_iter().filter(|_| !past.is_quiet());
        let mut log = OldLog::default();
        for (offset, timestamp) in (0..).zip(first.iter().copied().chain(recent)) {
            // The cleaner skips the last file. A further pass would merge the empty file with the next one.
            let key = if offset == 2 { 0 } else { offset }.to_string();
            let value = value(offset);
            let message = NewMessage {
                key: (past == Past::Compacted).then_some(key.as_bytes()),
                value: Some(value.as_bytes()),
                timestamp,
                ..NewMessage::default()
            };
            match (past, offset) {
                (Past::Compacted, 0) => self.append_replaced(partition, message),
                (Past::EndsWithMarker, 2) => {
                    self.append_in_transaction(partition, &value, RECENT[2])
                }
                _ => self.append(partition, message),
            }
            log.messages.push((offset, timestamp));
            log.end = offset + 1;
        }
        match past {
            Past::Shortened | Past::Emptied => {
                log.messages.drain(..2);
                log.start = 2;
                self.expire(partition, log.start);
            }
            Past::Compacted => {
                log.messages.remove(0);
                self.clean(partition);
            }
            Past::QuietSinceUpgrade => self.date_files(partition, UPGRADE),
            Past::EndsWithMarker => log.end += 1,
            Past::Uneventful | Past::Upgraded => {}
        }
        log
    }
}

impl Past {
    pub(crate) const ALL: [Self; 7] = [
        Self::Uneventful,
        Self::Shortened,
        Self::Emptied,
        Self::Compacted,
        Self::Upgraded,
        Self::QuietSinceUpgrade,
        Self::EndsWithMarker,
    ];

    pub(crate) fn is_quiet(self) -> bool {
        matches!(self, Self::Emptied | Self::QuietSinceUpgrade)
    }
}

impl OldLog {
    /// Returns the offset of the first message with a timestamp of `time` or later, or the end.
    pub(crate) fn offset_at(&self, time: i64) -> i64 {
        let first = self.messages.iter().find(|it| it.1 >= Some(time));
        first.map_or(self.end, |it| it.0)
    }
}

impl OldCluster for EmbeddedCluster {
    fn create_old(&self, topic: &str, partitions: i32, _: bool) {
        self.create_topic(topic, partitions, 1).unwrap();
    }

    fn remove(&self, topic: &str) {
        self.delete_topic(topic).unwrap();
    }

    fn append(&self, partition: &TopicPartition, message: NewMessage<'_>) {
        self.produce_messages(partition.topic(), partition.partition(), [message])
            .unwrap();
    }

    fn append_in_transaction(&self, partition: &TopicPartition, value: &str, time: i64) {
        let id = self.begin_transaction().unwrap();
        self.produce_in_transaction(
            id,
            partition.topic(),
            partition.partition(),
            [timed_message(value, time)],
        )
        .unwrap();
        self.commit_transaction(id).unwrap();
    }

    fn expire(&self, partition: &TopicPartition, start: i64) {
        self.set_log_start(partition.topic(), partition.partition(), start)
            .unwrap();
    }

    fn append_replaced(&self, partition: &TopicPartition, message: NewMessage<'_>) {
        self.append(partition, message);
        // This closes the file.
        self.compact(partition.topic(), partition.partition(), 0..0)
            .unwrap();
    }

    fn clean(&self, partition: &TopicPartition) {
        self.compact(partition.topic(), partition.partition(), 0..1)
            .unwrap();
    }

    fn date_files(&self, partition: &TopicPartition, time: i64) {
        let time = system_time(time);
        self.set_file_times(partition.topic(), partition.partition(), time)
            .unwrap();
    }
}

/// The only broker of a real cluster, from Kafka 1.0 on. It must run its cleaner and check the retention often.
pub(crate) struct OldBroker {
    pub(crate) address: String,
    /// `log.dirs`.
    folder: PathBuf,
}

impl OldBroker {
    /// Takes the folder of any partition.
    pub(crate) fn new(address: String, partition: &Path) -> Self {
        let folder = partition.parent().unwrap().to_owned();
        Self { address, folder }
    }

    fn open(&self) -> BrokerConnection {
        BrokerConnection::open(&self.address).unwrap()
    }

    fn files(&self, partition: &TopicPartition) -> Vec<PathBuf> {
        let folder = self
            .folder
            .join(format!("{}-{}", partition.topic(), partition.partition()));
        let files = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
        let mut files = Vec::from_iter(files.filter(|it| it.extension() == Some("log".as_ref())));
        files.sort();
        files
    }

    fn await_offset(&self, partition: &TopicPartition, time: OffsetTime, offset: i64) {
        let options = SimpleConsumerOptions::default();
        let client = SimpleConsumer::new(self.address.parse().unwrap(), options).unwrap();
        wait_until(3 * LIMIT, "an end of a log", || {
            client.earliest_or_latest_offset(partition, time).ok() == Some(offset)
        });
    }
}

impl OldCluster for OldBroker {
    fn create_old(&self, topic: &str, partitions: i32, is_compacted: bool) {
        let retention = (epoch_millis() - RETAINED).to_string();
        let policy = if is_compacted { "compact" } else { "delete" };
        let settings = [
            ("cleanup.policy", policy),
            ("min.cleanable.dirty.ratio", "0"),
            ("retention.ms", &retention),
            ("segment.bytes", "1048576"),
        ];
        wait_until(LIMIT, "a new topic", || {
            let created = self.open().create_topic_with(topic, partitions, &settings);
            created.is_ok()
        });
    }

    fn remove(&self, topic: &str) {
        self.open().delete_topic(topic).unwrap();
    }

    /// Kafka 4 rejects the requests of old producers, so this sends the batch into which earlier brokers convert them.
    fn append(&self, partition: &TopicPartition, message: NewMessage<'_>) {
        // The cleaner merges files that fit into one.
        let large = vec![0; 600_000];
        let value = message.key.map_or(message.value, |_| Some(&large));
        let message = NewMessage { value, ..message };
        let mut builder = MessageSetBuilder::new().in_format(MessageFormat::V2);
        builder.add(0, &message).unwrap();
        let (set, mut broker) = (builder.build().unwrap(), self.open());
        wait_until(LIMIT, "a leader", || {
            let appended = broker.produce_batch(
                partition.topic(),
                partition.partition(),
                None,
                set.as_bytes(),
            );
            appended.is_ok()
        });
    }

    fn append_in_transaction(&self, partition: &TopicPartition, value: &str, time: i64) {
        let (id, batch) = (partition.to_string(), RecordBatch::of(&[value]).at(time));
        Transaction::of(
            &self.address,
            &id,
            partition.topic(),
            partition.partition(),
            &batch,
        )
        .commit();
        self.await_offset(partition, OffsetTime::Latest, 4);
    }

    fn expire(&self, partition: &TopicPartition, start: i64) {
        self.await_offset(partition, OffsetTime::Earliest, start);
    }

    fn append_replaced(&self, partition: &TopicPartition, message: NewMessage<'_>) {
        self.append(partition, message);
    }

    fn clean(&self, partition: &TopicPartition) {
        let first = self.files(partition).remove(0);
        wait_until(3 * LIMIT, "an empty first file", || {
            fs::metadata(&first).is_ok_and(|it| it.len() == 0)
        });
    }

    fn date_files(&self, partition: &TopicPartition, time: i64) {
        let time = system_time(time);
        for file in self.files(partition) {
            File::open(file).unwrap().set_modified(time).unwrap();
        }
    }
}

/// Converts a timestamp.
pub(crate) fn system_time(millis: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(millis.unsigned_abs())
}

/// Returns a message with a timestamp.
pub(crate) fn timed_message(value: &str, time: i64) -> NewMessage<'_> {
    NewMessage {
        value: Some(value.as_bytes()),
        timestamp: Some(time),
        ..NewMessage::default()
    }
}

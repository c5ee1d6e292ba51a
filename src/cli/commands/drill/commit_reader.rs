//! Reads every commit of the group, in ZooKeeper and in Kafka.
//!
//! Polling the stored offsets would miss a wrong commit that the owner overwrites at once.

use crossbeam_channel::Receiver;
use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{FetchRequest, MessageAndOffset};

use crate::cli::commands::drill::drill_history::SeenCommit;
use crate::cli::commands::drill::drill_message::TOPIC;
use crate::cli::commit_record::{CommitRecord, OFFSETS_TOPIC};
use crate::cli::exit_error::ExitError;

pub(super) const GROUP: &str = "drill";

pub(super) struct CommitReader {
    writes: Receiver<(String, Vec<u8>)>,
    /// Broker 0, which leads the only partition of the offsets topic.
    coordinator: SimpleConsumer,
    /// The next offset to read in the offsets topic.
    position: i64,
}

impl CommitReader {
    pub(super) fn new(cluster: &EmbeddedCluster) -> Result<Self, ExitError> {
        let address = cluster.bootstrap().into_iter().next();
        let address = address.ok_or(ExitError::Runtime(String::from("no broker is running")))?;
        Ok(Self {
            writes: cluster.zookeeper().record_writes(),
            coordinator: SimpleConsumer::new(address, SimpleConsumerOptions::default())?,
            position: 0,
        })
    }

    /// Returns the commits since the last call, in the order of each storage.
    pub(super) fn take(&mut self, cluster: &EmbeddedCluster) -> Result<Vec<SeenCommit>, ExitError> {
        let writes = self.writes.try_iter().take(self.writes.len());
        let mut commits = Vec::from_iter(writes.filter_map(|(path, data)| in_node(&path, &data)));
        let description = cluster.describe();
        let log = description.partition(OFFSETS_TOPIC, 0);
        if log.is_some_and(|log| log.high_watermark > self.position) {
            let log = TopicPartition::new(OFFSETS_TOPIC, 0);
            let request = FetchRequest::default().fetch(log, self.position, 1 << 20);
            for fetched in self.coordinator.fetch(&request)?.partitions {
                for message in fetched.message_set.messages().map_while(Result::ok) {
                    if message.offset >= self.position {
                        self.position = message.offset + 1;
                        commits.extend(in_record(&message));
                    }
                }
            }
        }
        Ok(commits)
    }
}

fn in_node(path: &str, data: &[u8]) -> Option<SeenCommit> {
    let partition = path.strip_prefix(&format!("/consumers/{GROUP}/offsets/{TOPIC}/"))?;
    Some(SeenCommit {
        storage: OffsetsStorage::ZooKeeper,
        partition: partition.parse().ok()?,
        offset: str::from_utf8(data).ok()?.trim().parse().ok()?,
    })
}

fn in_record(message: &MessageAndOffset) -> Option<SeenCommit> {
    let commit = CommitRecord::decode(message.key.as_deref(), message.value.as_deref()).ok()??;
    if commit.group != GROUP || commit.topic != TOPIC {
        return None;
    }
    Some(SeenCommit {
        storage: OffsetsStorage::Kafka,
        partition: usize::try_from(commit.partition).ok()?,
        offset: usize::try_from(commit.value?.offset).ok()?,
    })
}

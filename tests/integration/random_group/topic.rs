//! The topic that the group consumes.

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{Error, Message};

use crate::random_group::TOPIC;

/// The topic as it was last created.
#[derive(Clone, Copy, Debug)]
pub(super) struct Topic {
    /// How often it was created before.
    pub(super) number: u32,
    /// None while it is deleted.
    pub(super) partitions: i32,
    /// The ZooKeeper transaction that created its znode.
    pub(super) created: i64,
}

/// A partition of one topic. The topic that is created next has other logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Log {
    /// [`Topic::number`]
    pub(super) topic: u32,
    pub(super) partition: i32,
}

impl Topic {
    /// Creates it with a replica on each of `brokers`, dead ones too.
    pub(super) fn create(
        cluster: &EmbeddedCluster,
        number: u32,
        partitions: i32,
        brokers: i32,
    ) -> Result<Self, Error> {
        let replicas = |partition| {
            let brokers = (0..brokers).map(|broker| (partition + broker) % brokers);
            brokers.collect::<Vec<i32>>()
        };
        let assignment: Vec<Vec<i32>> = (0..partitions).map(replicas).collect();
        cluster.create_assigned_topic(TOPIC, &assignment)?;
        let session = cluster.zookeeper().local_session();
        let (_, stat) = session.get(&format!("/brokers/topics/{TOPIC}")).unwrap();
        Ok(Self {
            number,
            partitions,
            created: stat.czxid,
        })
    }

    pub(super) fn log(&self, partition: i32) -> Log {
        Log {
            topic: self.number,
            partition,
        }
    }
}

impl Log {
    /// The value names the topic that the message was written to.
    pub(super) fn of(message: &Message) -> Self {
        let value = std::str::from_utf8(message.value().unwrap()).unwrap();
        let (topic, _) = value.split_once('/').unwrap();
        Self {
            topic: topic.parse().unwrap(),
            partition: message.partition(),
        }
    }
}

impl std::fmt::Display for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{TOPIC}#{}/{}", self.topic, self.partition)
    }
}

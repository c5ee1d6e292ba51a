//! A public copy of the metadata of a connector.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{at, never, select};

use crate::cluster::{Broker, TopicPartition};
use crate::consumer::ConsumerConnector;
use crate::error::ErrorCode;
use crate::net::cluster::cluster_view as present;

/// The brokers and the topics of a member, as of the last metadata response.
#[deprecated = "use `GroupAdmin::topics`"]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    version: u64,
    brokers: BTreeMap<i32, Broker>,
    topics: BTreeMap<String, TopicView>,
}

#[deprecated = "use `GroupAdmin::topics`"]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicView {
    /// The error of the whole topic.
    pub error: Option<ErrorCode>,
    pub partitions: BTreeMap<i32, PartitionView>,
}

/// The ids of the brokers of a partition.
#[deprecated = "use `PartitionLog`"]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionView {
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
}

#[doc(hidden)]
impl ConsumerConnector {
    /// Returns a copy of the present view. Sends no request.
    #[deprecated = "use `GroupAdmin::topics`"]
    pub fn cluster_view(&self) -> Arc<ClusterView> {
        let view = self.core.metadata.view();
        let topics = view.topics.iter();
        Arc::new(ClusterView {
            version: view.version(),
            brokers: view.brokers.clone(),
            topics: topics
                .map(|(name, it)| (name.clone(), TopicView::of(it)))
                .collect(),
        })
    }

    /// Waits for a view after version `known`. `None` after `timeout`, and at the shutdown.
    #[deprecated = "use `GroupAdmin::topics`"]
    pub fn await_cluster_view(&self, known: u64, timeout: Duration) -> Option<Arc<ClusterView>> {
        let timer = Instant::now().checked_add(timeout).map_or_else(never, at);
        loop {
            // Before the check, so that a refresh in between ends the wait.
            let refreshed = self.core.metadata.next_refresh();
            if self.core.metadata.view().version() > known {
                return Some(self.cluster_view());
            }
            select! {
                recv(refreshed.receiver()) -> _ => {}
                recv(self.core.delivery.shutdown_begun.receiver()) -> _ => return None,
                recv(timer) -> _ => return None,
            }
        }
    }
}

impl ClusterView {
    /// Returns the number of successful refreshes.
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn brokers(&self) -> &BTreeMap<i32, Broker> {
        &self.brokers
    }

    pub fn topic(&self, topic: &str) -> Option<&TopicView> {
        self.topics.get(topic)
    }

    pub fn partition(&self, topic_partition: &TopicPartition) -> Option<&PartitionView> {
        let topic = self.topic(topic_partition.topic())?;
        topic.partitions.get(&topic_partition.partition())
    }

    pub fn leader(&self, topic_partition: &TopicPartition) -> Option<&Broker> {
        self.brokers.get(&self.partition(topic_partition)?.leader?)
    }

    /// Returns the partitions that broker `id` leads, sorted.
    pub fn led_by(&self, id: i32) -> Vec<TopicPartition> {
        let led = self.topics.iter().flat_map(|(name, topic)| {
            let led = topic
                .partitions
                .iter()
                .filter(|(_, it)| it.leader == Some(id));
            led.map(|(number, _)| TopicPartition::new(name.as_str(), *number))
        });
        led.collect()
    }

    pub fn topics_in_error(&self) -> impl Iterator<Item = (&str, ErrorCode)> {
        let topics = self.topics.iter();
        topics.filter_map(|(name, topic)| Some((name.as_str(), topic.error?)))
    }
}

impl TopicView {
    fn of(topic: &present::TopicView) -> Self {
        let (mut replicas, mut in_sync) =
            (by_partition(&topic.replicas), by_partition(&topic.in_sync));
        let partitions = topic.partitions.iter().map(|(number, leader)| {
            let partition = PartitionView {
                leader: *leader,
                replicas: replicas.remove(number).unwrap_or_default(),
                in_sync: in_sync.remove(number).unwrap_or_default(),
            };
            (*number, partition)
        });
        Self {
            error: topic.error,
            partitions: partitions.collect(),
        }
    }
}

fn by_partition(pairs: &[(i32, i32)]) -> BTreeMap<i32, Vec<i32>> {
    let mut brokers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (partition, broker) in pairs {
        brokers.entry(*partition).or_default().push(*broker);
    }
    brokers
}

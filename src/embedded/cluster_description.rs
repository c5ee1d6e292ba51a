//! A snapshot of the state of an embedded cluster.

use std::fmt;

use crate::cluster::{BrokerAddress, TopicPartition};
use crate::embedded::broker::control::cluster_state::ClusterState;
use crate::embedded::broker::log::replica_log::ReplicaLog;
use crate::embedded::broker_version::BrokerVersion;

/// All brokers and partitions of a cluster, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDescription {
    /// All brokers, dead ones too.
    pub brokers: Vec<BrokerDescription>,
    /// All partitions of all topics, internal ones too.
    pub partitions: Vec<PartitionDescription>,
}

/// One broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerDescription {
    /// Its id.
    pub id: i32,
    /// Its current address, or the last one.
    pub address: BrokerAddress,
    /// The Kafka version that it emulates.
    pub version: BrokerVersion,
    /// Whether it is running.
    pub is_running: bool,
    /// Whether it is registered in ZooKeeper. A killed broker is, until its session expires.
    pub is_registered: bool,
}

/// One partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDescription {
    /// Topic and number.
    pub topic_partition: TopicPartition,
    /// Id of the leader, if there is one.
    pub leader: Option<i32>,
    /// Brokers with a replica, the preferred leader first.
    pub replicas: Vec<i32>,
    /// Replicas in sync.
    pub isr: Vec<i32>,
    /// The first offset that can be read.
    pub log_start: i64,
    /// The offset after the last message that consumers can read.
    pub high_watermark: i64,
    /// The offset of the next message.
    pub log_end: i64,
    /// Size of the leader's log.
    pub bytes: usize,
}

impl ClusterDescription {
    pub(crate) fn of(state: &ClusterState) -> Self {
        let brokers = state.brokers.iter().map(|(id, broker)| BrokerDescription {
            id: *id,
            address: broker.address.clone(),
            version: state.version(*id),
            is_running: state.is_alive(*id),
            is_registered: broker.is_registered,
        });
        let partitions = state.partitions().map(|(topic_partition, partition)| {
            let log = partition.leading_log();
            PartitionDescription {
                topic_partition,
                leader: partition.leader,
                replicas: partition.replicas.clone(),
                isr: partition.isr.clone(),
                log_start: log.map_or(0, ReplicaLog::log_start),
                high_watermark: partition.high_watermark,
                log_end: log.map_or(0, ReplicaLog::log_end),
                bytes: log.map_or(0, ReplicaLog::size),
            }
        });
        Self {
            brokers: brokers.collect(),
            partitions: partitions.collect(),
        }
    }

    /// Returns a partition, if it exists.
    pub fn partition(&self, topic: &str, partition: i32) -> Option<&PartitionDescription> {
        let wanted = TopicPartition::new(topic, partition);
        let mut partitions = self.partitions.iter();
        partitions.find(|partition| partition.topic_partition == wanted)
    }
}

impl fmt::Display for ClusterDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for broker in &self.brokers {
            let state = match (broker.is_running, broker.is_registered) {
                (true, true) => "up",
                (true, false) => "not registered",
                (false, true) => "down, still registered",
                (false, false) => "down",
            };
            writeln!(f, "broker {} {} {state}", broker.id, broker.address)?;
        }
        for partition in &self.partitions {
            write!(f, "{} leader ", partition.topic_partition)?;
            match partition.leader {
                Some(leader) => write!(f, "{leader}")?,
                None => write!(f, "none")?,
            }
            writeln!(
                f,
                " replicas {:?} isr {:?} offsets {}..{} of {}",
                partition.replicas,
                partition.isr,
                partition.log_start,
                partition.high_watermark,
                partition.log_end
            )?;
        }
        Ok(())
    }
}

//! The Metadata request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use crate::cluster::{Broker, TopicId, TopicPartition};
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, fields};
use crate::protocol::reader::Reader;
use crate::protocol::request::Request;
use crate::protocol::writer::Writer;

/// Requests the metadata of topics and brokers. Versions 0 to 10.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataRequest {
    /// The names of the topics. `None` requests all topics, an empty list none. Version 0 cannot request none.
    pub topics: Option<Vec<String>>,
    /// Whether a broker with `auto.create.topics.enable` creates missing topics. Always the case before version 4.
    pub allow_auto_topic_creation: bool,
}

impl MetadataRequest {
    /// Requests only the brokers and the id of the cluster. Needs version 1.
    pub(crate) const NO_TOPICS: Self = Self {
        topics: Some(Vec::new()),
        allow_auto_topic_creation: false,
    };
}

/// The response to a [`MetadataRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MetadataResponse {
    /// How long a quota delayed the response. `None` before version 3.
    pub throttle_time: Option<Duration>,
    /// The live brokers. Can be empty if the whole request failed, or on a 0.8 cluster without topics.
    pub brokers: Vec<Broker>,
    /// The racks of the brokers that have one, by broker id. From version 1 on.
    pub racks: BTreeMap<i32, String>,
    /// The id of the cluster (KIP-78). From version 2 on.
    pub cluster_id: Option<String>,
    /// The id of the controller. From version 1 on.
    pub controller: Option<i32>,
    /// The topics, each once.
    pub topics: Vec<TopicMetadata>,
    /// From version 10 on.
    pub(crate) topic_ids: BTreeMap<String, TopicId>,
    /// From version 9 on. Brokers without it report wrong epochs during a reassignment (KAFKA-9212).
    pub(crate) leader_epochs: BTreeMap<TopicPartition, i32>,
}

/// One topic of a [`MetadataResponse`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The error of the whole topic.
    pub error: Option<ErrorCode>,
    /// The name of the topic.
    pub topic: String,
    /// Whether the topic is internal, like `__consumer_offsets`. From version 1 on.
    pub is_internal: bool,
    /// The partitions, in any order. The broker can omit some.
    pub partitions: Vec<PartitionMetadata>,
}

/// One partition of a [`MetadataResponse`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The error of the partition. With [`ErrorCode::ReplicaNotAvailable`], the leader is still valid.
    pub error: Option<ErrorCode>,
    /// The number of the partition.
    pub partition: i32,
    /// The id of the leader, which may be missing in the list of brokers. `None` without a leader.
    pub leader: Option<i32>,
    /// The ids of the replicas. Version 0 omits dead ones.
    pub replicas: Vec<i32>,
    /// The ids of the replicas in sync.
    pub isr: Vec<i32>,
    /// The ids of the replicas whose brokers or disks are down (KIP-112). From version 5 on.
    pub offline_replicas: Vec<i32>,
}

/// The first version with topic ids.
pub(crate) const FIRST_WITH_TOPIC_IDS: i16 = 10;

fields! {
    struct RequestedTopic {
        id: Option<TopicId> where version >= 10,
        topics: String,
    }

    struct MetadataBody {
        throttle_time: Option<Duration> where version >= 3,
        brokers: Vec<BrokerEntry>,
        cluster_id: Option<String> where version >= 2,
        controller: Option<i32> where version >= 1,
        topics: Vec<TopicEntry>,
        cluster_authorized_operations: i32 where version >= 8,
    }

    struct BrokerEntry {
        broker: Option<Broker>,
        rack: Option<String> where version >= 1,
    }

    struct TopicEntry {
        error: Option<ErrorCode>,
        topic: String,
        id: Option<TopicId> where version >= 10,
        is_internal: bool where version >= 1,
        partitions: Vec<PartitionEntry>,
        authorized_operations: i32 where version >= 8,
    }

    struct PartitionEntry {
        error: Option<ErrorCode>,
        partition: i32,
        leader: Option<i32>,
        leader_epoch: Option<i32> where version >= 7,
        replicas: Vec<i32>,
        isr: Vec<i32>,
        offline_replicas: Vec<i32> where version >= 5,
    }
}

/// In version 0, an empty list requests all topics.
impl Field for MetadataRequest {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        match &self.topics {
            Some(topics) if body.version == 0 && topics.is_empty() => {
                return Err(EncodeError::Inexpressible {
                    api: Self::API,
                    version: body.version,
                    field: "an empty list of topics",
                });
            }
            None if body.version == 0 => body.count("topics", 0)?,
            topics => {
                let entry = |name: &String| RequestedTopic {
                    id: None,
                    topics: name.clone(),
                };
                let entries = topics
                    .as_ref()
                    .map(|it| it.iter().map(entry).collect::<Vec<_>>());
                entries.write("topics", body)?;
            }
        }
        if body.version >= 4 {
            self.allow_auto_topic_creation
                .write("allow_auto_topic_creation", body)?;
        }
        if body.version >= 8 {
            false.write("include_cluster_authorized_operations", body)?;
            false.write("include_topic_authorized_operations", body)?;
        }
        body.tags();
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let topics: Option<Vec<RequestedTopic>> = Field::read("topics", body)?;
        if body.version == 0 && topics.is_none() {
            return Err(DecodeError::Length {
                field: "topics",
                length: -1,
                left: body.remaining(),
            });
        }
        let topics = topics.filter(|topics| body.version > 0 || !topics.is_empty());
        let request = Self {
            topics: topics.map(|all| all.into_iter().map(|it| it.topics).collect()),
            allow_auto_topic_creation: body.version < 4
                || Field::read("allow_auto_topic_creation", body)?,
        };
        if body.version >= 8 {
            bool::read("include_cluster_authorized_operations", body)?;
            bool::read("include_topic_authorized_operations", body)?;
        }
        body.tags().map(|()| request)
    }
}

impl Field for MetadataResponse {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        let brokers = self.brokers.iter().map(|broker| BrokerEntry {
            broker: Some(broker.clone()),
            rack: self.racks.get(&broker.id).cloned(),
        });
        let fields = MetadataBody {
            throttle_time: self.throttle_time,
            brokers: brokers.collect(),
            cluster_id: self.cluster_id.clone(),
            controller: self.controller,
            topics: self.topics.iter().map(|it| self.entry(it)).collect(),
            cluster_authorized_operations: NO_OPERATIONS,
        };
        fields.write(name, body)
    }

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let fields = MetadataBody::read(name, body)?;
        let mut response = Self {
            throttle_time: fields.throttle_time,
            cluster_id: fields.cluster_id,
            controller: fields.controller,
            ..Self::default()
        };
        for BrokerEntry { broker, rack } in fields.brokers {
            let Some(broker) = broker else { continue };
            response.racks.extend(rack.map(|rack| (broker.id, rack)));
            response.brokers.push(broker);
        }
        for entry in fields.topics {
            response.add(entry, body.version >= 9);
        }
        Ok(response)
    }
}

/// The value of authorized operations that were not requested.
const NO_OPERATIONS: i32 = i32::MIN;

impl MetadataResponse {
    fn add(&mut self, entry: TopicEntry, has_epochs: bool) {
        let name: Arc<str> = entry.topic.as_str().into();
        self.topic_ids
            .extend(entry.id.map(|id| (entry.topic.clone(), id)));
        let partitions = entry.partitions.into_iter().map(|partition| {
            if let Some(epoch) = partition.leader_epoch.filter(|_| has_epochs) {
                let key = TopicPartition::new(Arc::clone(&name), partition.partition);
                self.leader_epochs.insert(key, epoch);
            }
            PartitionMetadata {
                error: partition.error,
                partition: partition.partition,
                leader: partition.leader,
                replicas: partition.replicas,
                isr: partition.isr,
                offline_replicas: partition.offline_replicas,
            }
        });
        self.topics.push(TopicMetadata {
            error: entry.error,
            topic: entry.topic,
            is_internal: entry.is_internal,
            partitions: partitions.collect(),
        });
    }

    fn entry(&self, topic: &TopicMetadata) -> TopicEntry {
        let name: Arc<str> = topic.topic.as_str().into();
        let partitions = topic.partitions.iter().map(|partition| PartitionEntry {
            error: partition.error,
            partition: partition.partition,
            leader: partition.leader,
            leader_epoch: self
                .leader_epochs
                .get(&TopicPartition::new(Arc::clone(&name), partition.partition))
                .copied(),
            replicas: partition.replicas.clone(),
            isr: partition.isr.clone(),
            offline_replicas: partition.offline_replicas.clone(),
        });
        TopicEntry {
            error: topic.error,
            topic: topic.topic.clone(),
            id: self.topic_ids.get(&topic.topic).copied(),
            is_internal: topic.is_internal,
            partitions: partitions.collect(),
            authorized_operations: NO_OPERATIONS,
        }
    }
}

/// A UUID, in which zeros are `None`.
impl Field for Option<TopicId> {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        Uuid::from_u128(self.map_or(0, TopicId::number)).write(name, body)
    }

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Uuid::read(name, body).map(|it| TopicId::new(it.as_u128()))
    }
}

//! The Metadata request.

use std::collections::BTreeMap;
use std::io::Read;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::Broker;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, Item, fields};
use crate::protocol::reader::Reader;
use crate::protocol::request::{Request, Response};
use crate::protocol::writer::Writer;

/// Requests the metadata of topics and brokers. Versions 0 to 5.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataRequest {
    /// The names of the topics. `None` requests all topics, an empty list none. Version 0 cannot request none.
    pub topics: Option<Vec<String>>,
    /// Whether a broker with `auto.create.topics.enable` creates missing topics. Always the case before version 4.
    pub allow_auto_topic_creation: bool,
}

/// The response to a [`MetadataRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
}

fields! {
    /// One topic of a [`MetadataResponse`].
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct TopicMetadata {
        /// The error of the whole topic.
        pub error: Option<ErrorCode>,
        /// The name of the topic.
        pub topic: String,
        /// Whether the topic is internal, like `__consumer_offsets`. From version 1 on.
        pub is_internal: bool where version >= 1,
        /// The partitions, in any order and possibly with gaps.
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
        pub offline_replicas: Vec<i32> where version >= 5,
    }
}

impl Request for MetadataRequest {
    const API: &'static str = "Metadata";
    const KEY: i16 = 3;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    type Response = MetadataResponse;
}

impl Response for MetadataResponse {
    type Request = MetadataRequest;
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
            Some(topics) => topics.write("topics", body)?,
            None if body.version == 0 => body.count("topics", 0)?,
            None => body.null_array(),
        }
        match body.version {
            4.. => self
                .allow_auto_topic_creation
                .write("allow_auto_topic_creation", body),
            _ => Ok(()),
        }
    }

    fn read<R: Read>(_: &'static str, body: &mut Reader<R>) -> Result<Self, DecodeError> {
        let topics = String::read_all("topics", body)?;
        if body.version == 0 && topics.is_none() {
            return Err(DecodeError::Length {
                field: "topics",
                length: -1,
                left: body.remaining(),
            });
        }
        Ok(Self {
            topics: topics.filter(|topics| body.version > 0 || !topics.is_empty()),
            allow_auto_topic_creation: body.version < 4
                || Field::read("allow_auto_topic_creation", body)?,
        })
    }
}

impl Field for MetadataResponse {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        if body.version >= 3 {
            self.throttle_time.write("throttle_time", body)?;
        }
        body.array("brokers", &self.brokers, |body, broker| {
            Some(broker.clone()).write("broker", body)?;
            match body.version {
                0 => Ok(()),
                _ => body.nullable_string("rack", self.racks.get(&broker.id).map(String::as_str)),
            }
        })?;
        if body.version >= 2 {
            self.cluster_id.write("cluster_id", body)?;
        }
        if body.version >= 1 {
            self.controller.write("controller", body)?;
        }
        self.topics.write("topics", body)
    }

    fn read<R: Read>(_: &'static str, body: &mut Reader<R>) -> Result<Self, DecodeError> {
        let mut response = Self::default();
        if body.version >= 3 {
            response.throttle_time = Field::read("throttle_time", body)?;
        }
        for _ in 0..body.length("brokers")? {
            let broker = Option::<Broker>::read("broker", body)?;
            let rack = match body.version {
                0 => None,
                _ => body.nullable_string("rack")?,
            };
            if let Some(broker) = broker {
                response.racks.extend(rack.map(|rack| (broker.id, rack)));
                response.brokers.push(broker);
            }
        }
        if body.version >= 2 {
            response.cluster_id = Field::read("cluster_id", body)?;
        }
        if body.version >= 1 {
            response.controller = Field::read("controller", body)?;
        }
        response.topics = Field::read("topics", body)?;
        Ok(response)
    }
}

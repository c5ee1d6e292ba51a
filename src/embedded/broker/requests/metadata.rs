//! Responses to metadata requests, which can create topics.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{Broker, OFFSETS_TOPIC, TopicPartition};
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::control::cluster_state::ClusterState;
use crate::embedded::broker::control::replica_assignment::{offsets_topic, spread};
use crate::embedded::broker::control::topic_name;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::embedded::broker_version::Behaviour;
use crate::error::ErrorCode;
use crate::protocol::{MetadataRequest, MetadataResponse, PartitionMetadata, TopicMetadata};

impl RequestHandler {
    /// Describes topics, and creates missing ones if `auto.create.topics.enable` is set.
    ///
    /// In Kafka 0.10.2: `KafkaApis.handleTopicMetadataRequest`.
    #[doc(alias = "KafkaApis.handleTopicMetadataRequest")]
    pub(crate) fn metadata(
        &self,
        request: &MetadataRequest,
        context: &RequestContext<'_>,
    ) -> MetadataResponse {
        let cluster_id = self.shared.read(|state| state.settings.cluster_id.clone());
        if let Some(code) = context.fault {
            let mut response = refused(request, code);
            response.cluster_id = cluster_id;
            // An ACL hides only topics. Without brokers, the response would count as incomplete.
            if code == ErrorCode::TopicAuthorizationFailed {
                response.brokers = self.shared.read(ClusterState::registered);
            }
            return response;
        }
        let behaviour = self.behaviour();
        // Duplicate topics get one response.
        let wanted: BTreeSet<&str> = request
            .topics
            .iter()
            .flatten()
            .map(String::as_str)
            .collect();
        let failures = match self.admit(&wanted, request.allow_auto_topic_creation) {
            Ok(failures) => failures,
            Err(code) => return refused(request, code),
        };
        self.shared.read(|state| {
            let is_visible = |topic: &&str| {
                state
                    .denied
                    .check(AccessRight::DescribeTopic, topic, false)
                    .is_ok()
            };
            let all = state.topics.keys().map(String::as_str);
            let wanted = if request.topics.is_none() {
                all.filter(is_visible).collect()
            } else {
                wanted
            };
            let topics = wanted.into_iter().map(|topic| match failures.get(topic) {
                Some(code) => failed(topic, *code),
                None => described(state, topic, context.version),
            });
            let response = MetadataResponse {
                brokers: brokers(state, behaviour),
                controller: state.registered().first().map(|broker| broker.id),
                topics: topics.collect(),
                cluster_id,
                ..MetadataResponse::default()
            };
            identified(state, response)
        })
    }

    /// Checks the rights on `topics`, and creates missing ones. Returns the error of each, or one for all.
    fn admit<'a>(
        &self,
        topics: &BTreeSet<&'a str>,
        may_create: bool,
    ) -> Result<BTreeMap<&'a str, ErrorCode>, ErrorCode> {
        let mut failures = BTreeMap::new();
        for topic in topics {
            let code = match self.authorize(AccessRight::DescribeTopic, topic) {
                Err(code) => code,
                Ok(()) if !may_create => continue,
                Ok(()) => match self.create_when_missing(topic) {
                    Ok(true) => ErrorCode::LeaderNotAvailable,
                    Ok(false) => continue,
                    Err(code) if self.behaviour().fails_whole_metadata => return Err(code),
                    Err(ErrorCode::UnknownServerError) => ErrorCode::InvalidReplicationFactor,
                    Err(code) => code,
                },
            };
            failures.insert(*topic, code);
        }
        Ok(failures)
    }

    /// Creates a missing topic if it may be created automatically. Returns `true` if it was created.
    pub(crate) fn create_when_missing(&self, topic: &str) -> Result<bool, ErrorCode> {
        let (is_known, shape) = self.shared.read(|state| {
            let shape = state.settings.auto_create_topics;
            (state.topics.contains_key(topic), shape)
        });
        if is_known || self.shared.is_isolated() {
            return Ok(false);
        }
        let created = match (topic, shape) {
            (OFFSETS_TOPIC, _) => self.controller.create_topic(topic, offsets_topic),
            (_, None) => return Ok(false),
            (_, Some((partitions, replicas))) => {
                topic_name::check(topic).map_err(|_| ErrorCode::InvalidTopic)?;
                let assign = |state: &_| spread(state, partitions, replicas, 0);
                self.controller.create_topic(topic, assign)
            }
        };
        created.map_err(|error| {
            warn!("cannot create topic {topic}: {error}");
            ErrorCode::UnknownServerError
        })
    }
}

/// Adds the topic ids and leader epochs.
fn identified(state: &ClusterState, mut response: MetadataResponse) -> MetadataResponse {
    for topic in response.topics.iter().filter(|it| it.error.is_none()) {
        let (name, partitions) = (&topic.topic, state.topics.get(&topic.topic));
        let id = partitions.and_then(|it| it.first()?.topic_id);
        response.topic_ids.extend(id.map(|id| (name.clone(), id)));
        for (number, partition) in (0..).zip(partitions.into_iter().flatten()) {
            response.leader_epochs.insert(
                TopicPartition::new(name.as_str(), number),
                partition.leader_epoch,
            );
        }
    }
    response
}

fn refused(request: &MetadataRequest, code: ErrorCode) -> MetadataResponse {
    let wanted: BTreeSet<&String> = request.topics.iter().flatten().collect();
    MetadataResponse {
        topics: wanted
            .into_iter()
            .map(|topic| failed(topic, code))
            .collect(),
        ..MetadataResponse::default()
    }
}

fn brokers(state: &ClusterState, behaviour: &Behaviour) -> Vec<Broker> {
    if behaviour.lists_brokers_without_topics || !state.topics.is_empty() {
        state.registered()
    } else {
        Vec::new()
    }
}

fn described(state: &ClusterState, topic: &str, version: i16) -> TopicMetadata {
    let Some(partitions) = state.topics.get(topic) else {
        return failed(topic, ErrorCode::UnknownTopicOrPartition);
    };
    let partitions = (0..).zip(partitions);
    TopicMetadata {
        error: None,
        topic: topic.to_owned(),
        is_internal: topic == OFFSETS_TOPIC,
        partitions: partitions
            .map(|(number, partition)| described_partition(state, number, partition, version))
            .collect(),
    }
}

/// As in Kafka 0.8.2.2: version 0 omits replicas that are down, and reports error 9 for them.
fn described_partition(
    state: &ClusterState,
    number: i32,
    partition: &Partition,
    version: i16,
) -> PartitionMetadata {
    let live = |ids: &[i32]| -> Vec<i32> {
        let ids = ids.iter().copied();
        ids.filter(|id| version >= 1 || state.is_registered(*id))
            .collect()
    };
    let leader = partition.leader.filter(|id| state.is_registered(*id));
    let replicas = live(&partition.replicas);
    let isr = live(&partition.isr);
    let is_short = replicas.len() < partition.replicas.len() || isr.len() < partition.isr.len();
    let error = match leader {
        None => Some(ErrorCode::LeaderNotAvailable),
        Some(_) if is_short => Some(ErrorCode::ReplicaNotAvailable),
        Some(_) => None,
    };
    PartitionMetadata {
        error,
        partition: number,
        leader,
        replicas,
        isr: if leader.is_some() { isr } else { Vec::new() },
        offline_replicas: Vec::new(),
    }
}

fn failed(topic: &str, code: ErrorCode) -> TopicMetadata {
    TopicMetadata {
        error: Some(code),
        topic: topic.to_owned(),
        is_internal: topic == OFFSETS_TOPIC,
        partitions: Vec::new(),
    }
}

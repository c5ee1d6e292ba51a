//! Requests metadata from one broker after the other.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::cluster::{Broker, BrokerAddress};
use crate::error::Error;
use crate::net::broker_directory::RegisteredBrokers;
use crate::net::broker_order::{BrokerOrder, is_timeout};
use crate::net::canceller::Canceller;
use crate::net::cluster_metadata::ClusterMetadataOptions;
use crate::net::protocol_version::ProtocolVersion;
use crate::net::request_channel::RequestChannel;
use crate::protocol::{
    FullMetadata, FullMetadataRequest, MetadataRequest, MetadataResponse, Request,
};

/// The version that all brokers from 0.8.0 on support.
const OLDEST: i16 = 0;

/// The first version with `allow_auto_topic_creation` (0.11, KAFKA-5291).
const FIRST_WITHOUT_CREATION: i16 = 4;

/// The knowledge of the cluster before a request.
#[derive(Clone, Copy)]
pub(super) struct Expectation<'a> {
    /// Whether a response contradicts what is known. A broker that is cut off from its cluster sends such ones.
    pub(super) is_doubtful: &'a dyn Fn(&FullMetadata) -> bool,
    /// The broker to try last.
    pub(super) avoided: Option<i32>,
}

impl Expectation<'_> {
    pub(super) const NONE: Self = Self {
        is_doubtful: &|_| false,
        avoided: None,
    };
}

/// Sends the request to each broker once, in random order, until one sends a valid response.
pub(super) struct MetadataRound<'a> {
    pub(super) options: &'a ClusterMetadataOptions,
    pub(super) canceller: &'a Canceller,
    pub(super) order: &'a BrokerOrder,
    pub(super) expectation: Expectation<'a>,
    /// For connecting to one broker, and again for its response.
    pub(super) timeout: Duration,
    /// The id of the next request.
    pub(super) correlation_id: i32,
    /// Whether a broker did not respond in time.
    pub(super) has_timed_out: bool,
}

impl MetadataRound<'_> {
    /// Returns the first valid response. A doubtful one counts only if the brokers that it lists agree.
    ///
    /// Before 0.11, a broker with `auto.create.topics.enable` creates those of `topics` that are missing. With
    /// `finds_all`, requests all topics instead, which never creates one.
    pub(super) fn run(
        &mut self,
        registered: &RegisteredBrokers,
        topics: &[String],
        finds_all: bool,
    ) -> Result<FullMetadata, Error> {
        let names = if finds_all { &[][..] } else { topics };
        let mut brokers = self.order.sort(&registered.brokers);
        brokers.sort_by_key(|it| Some(it.id) == self.expectation.avoided);
        // By id, so that the error does not depend on the random order.
        let mut failures = BTreeMap::new();
        let mut quorum = Quorum::default();
        let mut brokers = VecDeque::from(brokers);
        while let Some(broker) = &brokers.pop_front() {
            if self.canceller.is_cancelled() {
                return Err(Error::Closed);
            }
            // A broker that only a response lists counts as old as the oldest registered one.
            let oldest = || {
                registered
                    .versions
                    .values()
                    .min()
                    .filter(|_| quorum.has_begun())
            };
            let registration = registered.versions.get(&broker.id).or_else(oldest);
            let version = ProtocolVersion::of_registration(registration.copied()).without_probe();
            let response = self.request(&broker.address, version, names);
            self.order.note(broker.id, &response);
            match response {
                Ok(response) if !(self.expectation.is_doubtful)(&response) => return Ok(response),
                Ok(response) => {
                    if !quorum.has_begun() {
                        // The directory may have its list from a broker that is cut off.
                        brokers = other_brokers(&response, broker, registered);
                        brokers.retain(|it| !failures.contains_key(&it.id));
                    }
                    if let Some(response) = quorum.add(response) {
                        return Ok(response);
                    }
                }
                Err(Error::Closed) => return Err(Error::Closed),
                Err(error) => {
                    self.has_timed_out |= is_timeout(&error);
                    log::debug!("no metadata from broker {broker}: {}", error.chain());
                    failures.insert(broker.id, Box::new(error));
                }
            }
        }
        quorum.without_others().ok_or_else(|| Error::Metadata {
            topics: topics.to_vec(),
            brokers: registered
                .brokers
                .iter()
                .map(|it| it.address.to_string())
                .collect(),
            source: failures.into_values().next(),
        })
    }

    fn request(
        &mut self,
        address: &BrokerAddress,
        version: ProtocolVersion,
        topics: &[String],
    ) -> Result<FullMetadata, Error> {
        let options = self.options.for_channel(version, self.timeout);
        let mut channel = RequestChannel::new(address.clone(), options, self.canceller.clone())
            .numbered_from(self.correlation_id);
        let mut response = FullMetadata::default();
        let version = channel.common_version::<FullMetadataRequest>(FullMetadataRequest::VERSIONS);
        let result = version.and_then(|common| {
            let version = match common {
                FIRST_WITHOUT_CREATION.. => common,
                _ => OLDEST,
            };
            request_in_parts(&mut channel, version, topics, &mut response)
        });
        self.correlation_id = channel.next_correlation_id();
        result.map(|()| response)
    }
}

/// Requests all topics together, or in smaller parts if the whole request fails.
///
/// A 0.8 broker fails it because of a single topic.
fn request_in_parts(
    channel: &mut RequestChannel,
    version: i16,
    topics: &[String],
    response: &mut FullMetadata,
) -> Result<(), Error> {
    let request = MetadataRequest {
        topics: Some(topics.to_vec()).filter(|topics| !topics.is_empty()),
        allow_auto_topic_creation: false,
    };
    let part = channel.call(&FullMetadataRequest(request), version)?;
    if topics.len() > 1 && has_failed(&part.basic) {
        let (left, right) = topics.split_at(topics.len() / 2);
        request_in_parts(channel, version, left, response)?;
        return request_in_parts(channel, version, right, response);
    }
    response.basic.brokers.extend(part.basic.brokers);
    response.basic.topics.extend(part.basic.topics);
    response.topic_ids.extend(part.topic_ids);
    response.leader_epochs.extend(part.leader_epochs);
    Ok(())
}

/// Counts the brokers that agree on doubtful metadata.
#[derive(Default)]
struct Quorum {
    response: Option<FullMetadata>,
    count: usize,
}

impl Quorum {
    fn has_begun(&self) -> bool {
        self.count > 0
    }

    /// Returns the response once three brokers agree, or all that it lists.
    fn add(&mut self, response: FullMetadata) -> Option<FullMetadata> {
        self.count += 1;
        self.response = Some(response);
        self.response
            .take_if(|it| self.count >= it.basic.brokers.len().min(3))
    }

    /// Returns the response if two brokers agree, and the others cannot be reached.
    fn without_others(self) -> Option<FullMetadata> {
        self.response.filter(|_| self.count >= 2)
    }
}

/// Returns the brokers that `source` lists beside itself, with their registered addresses if they have any.
fn other_brokers(
    response: &FullMetadata,
    source: &Broker,
    registered: &RegisteredBrokers,
) -> VecDeque<Broker> {
    // A bootstrap server has no real id.
    let is_other = |it: &&Broker| it.id != source.id && it.address != source.address;
    let known = |listed: &Broker| {
        let mut all = registered.brokers.iter();
        all.find(|it| it.id == listed.id).unwrap_or(listed).clone()
    };
    response
        .basic
        .brokers
        .iter()
        .filter(is_other)
        .map(known)
        .collect()
}

/// Whether the whole request failed. One illegal topic name suffices.
fn has_failed(response: &MetadataResponse) -> bool {
    response.brokers.is_empty()
        && !response.topics.is_empty()
        && response.topics.iter().all(|topic| topic.error.is_some())
}

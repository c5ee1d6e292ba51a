//! Requests metadata from one broker after the other.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::broker_directory::RegisteredBrokers;
use crate::net::broker_order::{BrokerOrder, is_timeout};
use crate::net::canceller::Canceller;
use crate::net::cluster_metadata::ClusterMetadataOptions;
use crate::net::protocol_version::ProtocolVersion;
use crate::net::request_channel::RequestChannel;
use crate::protocol::{MetadataRequest, MetadataResponse, Request};

/// The version that all brokers from 0.8.0 on support.
const OLDEST: i16 = 0;

/// The first version with `allow_auto_topic_creation` (0.11, KAFKA-5291).
const FIRST_WITHOUT_CREATION: i16 = 4;

/// Sends the request to each broker once, in random order, until one sends a valid response.
pub(super) struct MetadataRound<'a> {
    pub(super) options: &'a ClusterMetadataOptions,
    pub(super) canceller: &'a Canceller,
    pub(super) order: &'a BrokerOrder,
    /// For connecting to one broker, and again for its response.
    pub(super) timeout: Duration,
    /// The id of the next request.
    pub(super) correlation_id: i32,
    /// Whether a broker did not respond in time.
    pub(super) has_timed_out: bool,
}

impl MetadataRound<'_> {
    /// Returns the first valid response.
    ///
    /// Before 0.11, a broker with `auto.create.topics.enable` creates those of `topics` that are missing. With
    /// `finds_all`, requests all topics instead, which never creates one.
    pub(super) fn run(
        &mut self,
        registered: &RegisteredBrokers,
        topics: &[String],
        finds_all: bool,
    ) -> Result<MetadataResponse, Error> {
        let names = if finds_all { &[][..] } else { topics };
        let brokers = self.order.sort(&registered.brokers);
        // By id, so that the error does not depend on the random order.
        let mut failures = BTreeMap::new();
        for broker in &brokers {
            if self.canceller.is_cancelled() {
                return Err(Error::Closed);
            }
            let registration = registered.versions.get(&broker.id).copied();
            let version = ProtocolVersion::of_registration(registration).without_probe();
            let response = self.request(&broker.address, version, names);
            self.order.note(broker.id, &response);
            match response {
                Ok(response) => return Ok(response),
                Err(Error::Closed) => return Err(Error::Closed),
                Err(error) => {
                    self.has_timed_out |= is_timeout(&error);
                    log::debug!("no metadata from broker {broker}: {}", error.chain());
                    failures.insert(broker.id, Box::new(error));
                }
            }
        }
        Err(Error::Metadata {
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
    ) -> Result<MetadataResponse, Error> {
        let options = self.options.for_channel(version, self.timeout);
        let mut channel = RequestChannel::new(address.clone(), options, self.canceller.clone())
            .numbered_from(self.correlation_id);
        let mut response = MetadataResponse::default();
        let version = channel.common_version::<MetadataRequest>(MetadataRequest::VERSIONS);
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
    response: &mut MetadataResponse,
) -> Result<(), Error> {
    let request = MetadataRequest {
        topics: Some(topics.to_vec()).filter(|topics| !topics.is_empty()),
        allow_auto_topic_creation: false,
    };
    let part = channel.call(&request, version)?;
    if topics.len() > 1 && has_failed(&part) {
        let (left, right) = topics.split_at(topics.len() / 2);
        request_in_parts(channel, version, left, response)?;
        return request_in_parts(channel, version, right, response);
    }
    response.brokers.extend(part.brokers);
    response.topics.extend(part.topics);
    Ok(())
}

/// Whether the whole request failed. One illegal topic name suffices.
fn has_failed(response: &MetadataResponse) -> bool {
    response.brokers.is_empty()
        && !response.topics.is_empty()
        && response.topics.iter().all(|topic| topic.error.is_some())
}

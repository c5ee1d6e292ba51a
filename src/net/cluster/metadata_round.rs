//! Requests metadata from one broker after the other.

mod quorum;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::cluster::{Broker, BrokerAddress};
use crate::error::{Error, NO_LISTENER};
use crate::net::broker::canceller::CallEnd;
use crate::net::broker::cluster_identity::ForeignBroker;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::{is_refused, is_timeout};
use crate::net::cluster::broker_directory::{BrokerDirectory, RegisteredBrokers};
use crate::net::cluster::broker_order::BrokerOrder;
use crate::net::cluster::metadata_round::quorum::{Opinion, Quorum};
use crate::protocol::{
    FullMetadata, FullMetadataRequest, MetadataRequest, MetadataResponse, Request,
};
use crate::thread::guarded_log;

/// The version that all brokers from 0.8.0 on support.
const OLDEST: i16 = 0;

/// The first version with `allow_auto_topic_creation` (0.11, KAFKA-5291).
const FIRST_WITHOUT_CREATION: i16 = 4;

/// Whether metadata needs the response of a second broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// Only if it contradicts what the client knows.
    IfDoubtful,
    /// Unless no other broker responds.
    IfReachable,
    /// Unless ZooKeeper lists the only broker that responds, or the others refuse connections.
    Required,
}

/// What to request, and when to believe a response.
#[derive(Clone, Copy)]
pub(super) struct MetadataQuery<'a> {
    /// Before 0.11, a broker with `auto.create.topics.enable` creates missing ones.
    pub(super) topics: &'a [String],
    /// Whether to request all topics instead, which never creates one.
    pub(super) finds_all: bool,
    /// Whether later brokers may create missing topics too.
    pub(super) may_create: bool,
    /// Limits the first request to each broker, if it is shorter than the usual time.
    pub(super) first_timeout: Duration,
    pub(super) confirmation: Confirmation,
    /// Whether a response contradicts what is known. A broker that is cut off from its cluster sends such ones.
    pub(super) is_doubtful: &'a dyn Fn(&FullMetadata) -> bool,
}

impl<'a> MetadataQuery<'a> {
    pub(super) fn new(topics: &'a [String], confirmation: Confirmation) -> Self {
        Self {
            topics,
            finds_all: false,
            may_create: false,
            first_timeout: Duration::MAX,
            confirmation,
            is_doubtful: &|_| false,
        }
    }
}

/// Sends the request to each broker once, in random order, until the responses suffice.
pub(super) struct MetadataRound<'a> {
    pub(super) directory: &'a dyn BrokerDirectory,
    pub(super) options: SimpleConsumerOptions,
    pub(super) end: &'a CallEnd,
    pub(super) order: &'a BrokerOrder,
    pub(super) query: MetadataQuery<'a>,
    /// Receives whether the last responding broker reports a denied topic as unknown.
    pub(super) hides_topics: &'a AtomicBool,
    /// Whether the member works without the result. The round then uses only spare connections, and opens few.
    pub(super) is_background: bool,
    /// Whether a broker did not respond in time.
    pub(super) has_timed_out: bool,
    /// Whether the result would also have passed [`Confirmation::Required`].
    pub(super) is_confirmed: bool,
    /// The brokers of other clusters, if none of ours has responded.
    pub(super) foreign: Vec<ForeignBroker>,
}

impl MetadataRound<'_> {
    /// Returns the response that the [`Quorum`] chooses, or the first one that needs no confirmation.
    pub(super) fn run(&mut self, registered: &RegisteredBrokers) -> Result<FullMetadata, Error> {
        let mut queue = self.first_order(&registered.brokers);
        let (mut tried, mut failures) = (Vec::new(), Vec::new());
        let mut quorum = Quorum::default();
        while let Some(broker) = queue.pop_front().filter(|_| !quorum.is_complete()) {
            if self.end.is_reached() {
                return Err(Error::Closed);
            }
            let response = self.request(&broker, self.version_of(&broker, registered));
            self.order.note(broker.id, &response);
            tried.push(broker.address.clone());
            let response = match response {
                Ok(response) => response,
                Err(Error::Closed) => return Err(Error::Closed),
                Err(error) => {
                    if self.is_background && error.is_rejection() {
                        self.order.put_last(broker.id);
                        // A login at each further broker could lock the account. A failed TLS handshake cannot.
                        if matches!(error, Error::Authentication { .. }) {
                            return Err(error);
                        }
                    }
                    self.has_timed_out |= is_timeout(&error);
                    guarded_log(|| {
                        log::debug!("no metadata from broker {broker}: {}", error.chain())
                    });
                    failures.push((broker, error));
                    continue;
                }
            };
            let is_doubtful = (self.query.is_doubtful)(&response);
            if !is_doubtful && self.query.confirmation == Confirmation::IfDoubtful {
                return Ok(response);
            }
            self.learn_brokers(&broker, &response.basic.brokers, &mut queue);
            quorum.add(Opinion::new(
                real_id(&broker, &response),
                response,
                is_doubtful,
            ));
            self.keep_witnesses(&mut queue, &tried, &quorum);
        }
        self.conclude(quorum, failures, registered)
    }

    fn first_order(&self, brokers: &[Broker]) -> VecDeque<Broker> {
        let mut order = self.order.sort(brokers);
        let pool = self.directory.connections();
        if order.first().is_some_and(Broker::is_bootstrap) {
            // All brokers count as silent, perhaps for one fetch each. A bootstrap server would need a new connection.
            let listed = Vec::from_iter(order.iter().filter(|it| !it.is_bootstrap()).cloned());
            order.sort_by_cached_key(|it| (!pool.has_idle(it), pool.cluster.is_alias(it, &listed)));
        } else if self.is_background {
            // An idle member repeats these rounds forever. In a random order, it would connect to every broker.
            order.sort_by_cached_key(|it| (self.order.is_last(it.id), !pool.has_idle(it)));
        }
        order.into()
    }

    /// Updates `queue` with the brokers that `source` has listed.
    fn learn_brokers(&self, source: &Broker, listed: &[Broker], queue: &mut VecDeque<Broker>) {
        let cluster = self.directory.identity();
        if source.is_bootstrap() {
            cluster.on_listed(&source.address, listed);
        }
        queue.retain(|it| !cluster.is_alias(it, listed));
        // A directory without ZooKeeper may have its list from a broker that is cut off.
        for broker in listed.iter().filter(|_| !self.directory.is_authoritative()) {
            match queue.iter_mut().find(|it| it.address == broker.address) {
                Some(queued) => queued.clone_from(broker),
                None => queue.push_back(broker.clone()),
            }
        }
    }

    /// Keeps the brokers that can add an opinion, the listed ones first.
    fn keep_witnesses(
        &self,
        queue: &mut VecDeque<Broker>,
        tried: &[BrokerAddress],
        quorum: &Quorum,
    ) {
        let is_done = |it: &Broker| quorum.has_heard(it.id) || tried.contains(&it.address);
        // A silent address that no broker lists would delay each request.
        let is_hopeless = |it: &Broker| !quorum.lists(it.id) && self.order.is_last(it.id);
        queue.retain(|it| !is_done(it) && !is_hopeless(it));
        queue
            .make_contiguous()
            .sort_by_key(|it| !quorum.lists(it.id));
    }

    fn conclude(
        &mut self,
        quorum: Quorum,
        mut failures: Vec<(Broker, Error)>,
        registered: &RegisteredBrokers,
    ) -> Result<FullMetadata, Error> {
        // By id, so that the error does not depend on the random order.
        failures.sort_by_key(|(broker, _)| broker.id);
        let brokers = if registered.lacks_listener() {
            vec![format!("the cluster, because {NO_LISTENER}")]
        } else if quorum.is_empty() {
            let errors = failures.iter().map(|(_, error)| error);
            self.foreign = ForeignBroker::among(errors);
            let addresses = registered.brokers.iter().map(|it| it.address.to_string());
            addresses.collect()
        } else {
            // A broker that may be running can have replaced the responding one as leader.
            failures.retain(|(broker, error)| quorum.lists(broker.id) && !is_refused(error));
            self.is_confirmed = self.directory.is_authoritative() || failures.is_empty();
            let accepts_single =
                self.is_confirmed || self.query.confirmation != Confirmation::Required;
            if let Some(response) = quorum.decide(accepts_single) {
                return Ok(response);
            }
            vec![String::from("a second broker that confirms the metadata")]
        };
        let source = failures.into_iter().next();
        Err(Error::Metadata {
            topics: self.query.topics.to_vec(),
            brokers,
            source: source.map(|(_, error)| Box::new(error)),
        })
    }

    fn version_of(&self, broker: &Broker, registered: &RegisteredBrokers) -> ProtocolVersion {
        // A broker that only a response lists counts as old as the oldest registered one.
        let is_registered = registered.brokers.iter().any(|it| it.id == broker.id);
        let oldest = || {
            registered
                .versions
                .values()
                .min()
                .filter(|_| !is_registered)
        };
        let registration = registered.versions.get(&broker.id).or_else(oldest);
        let version = ProtocolVersion::of_registration(registration.copied());
        version.without_needless_probe(&self.directory.identity(), self.options.security.protocol())
    }

    fn request(&self, broker: &Broker, version: ProtocolVersion) -> Result<FullMetadata, Error> {
        let options = self.options.with_version(version);
        let (query, pool) = (self.query, self.directory.connections());
        pool.call(broker, options, self.end, |channel| {
            if self.is_background {
                channel.use_only_spare_connections();
            }
            let ours = FullMetadataRequest::VERSIONS;
            let version = match channel.common_version::<FullMetadataRequest>(ours)? {
                common @ FIRST_WITHOUT_CREATION.. => common,
                _ => OLDEST,
            };
            // The list of all topics omits denied ones, so it replaces names only if those could create topics.
            let avoids_names =
                version == OLDEST && !query.may_create && self.directory.may_create_topics();
            let topics = if query.finds_all || avoids_names {
                &[]
            } else {
                query.topics
            };
            let mut response = FullMetadata::default();
            request_in_parts(channel, version, topics, query.may_create, &mut response)?;
            self.hides_topics
                .store(channel.hides_topics(), Ordering::Relaxed);
            if avoids_names && !query.finds_all {
                response
                    .basic
                    .topics
                    .retain(|it| query.topics.contains(&it.topic));
            }
            // The client may not have had an id before.
            let found = response.basic.cluster_id.as_deref();
            let checked = pool.cluster.check(&broker.address, found);
            checked.inspect_err(|_| channel.disconnect())?;
            Ok(response)
        })
    }
}

/// Returns the id of the broker that sent `response`. `None` for a bootstrap server that it does not list.
fn real_id(source: &Broker, response: &FullMetadata) -> Option<i32> {
    let mut listed = response.basic.brokers.iter();
    let broker = listed
        .find(|it| it.address == source.address)
        .unwrap_or(source);
    (!broker.is_bootstrap()).then_some(broker.id)
}

/// Requests all topics together, or in smaller parts if the whole request fails.
///
/// A 0.8 broker fails it because of a single topic.
fn request_in_parts(
    channel: &mut RequestChannel,
    version: i16,
    topics: &[String],
    may_create: bool,
    response: &mut FullMetadata,
) -> Result<(), Error> {
    let request = MetadataRequest {
        topics: Some(topics.to_vec()).filter(|topics| !topics.is_empty()),
        allow_auto_topic_creation: may_create,
    };
    let part = channel.call(&FullMetadataRequest(request), version)?;
    if topics.len() > 1 && has_failed(&part.basic) {
        let (left, right) = topics.split_at(topics.len() / 2);
        request_in_parts(channel, version, left, may_create, response)?;
        return request_in_parts(channel, version, right, may_create, response);
    }
    response.basic.cluster_id = part.basic.cluster_id;
    response.basic.controller = part.basic.controller;
    response.basic.racks.extend(part.basic.racks);
    response.basic.brokers.extend(part.basic.brokers);
    response.basic.topics.extend(part.basic.topics);
    response.topic_ids.extend(part.topic_ids);
    response.leader_epochs.extend(part.leader_epochs);
    Ok(())
}

/// Whether the whole request failed. One illegal topic name suffices.
fn has_failed(response: &MetadataResponse) -> bool {
    response.brokers.is_empty()
        && !response.topics.is_empty()
        && response.topics.iter().all(|topic| topic.error.is_some())
}

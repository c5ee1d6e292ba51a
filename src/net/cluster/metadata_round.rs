//! Requests metadata from one broker after the other.
//!
//! The first response often suffices. But a broker that is cut off from its cluster responds with old metadata, so a
//! response can need a [`Confirmation`] by other brokers.
//! Say that we know leader epoch 5 of a partition, and broker 1 reports epoch 4. That response is *doubtful*, so the
//! round continues. Brokers 2 and 3 report epoch 5, and the [`Quorum`] chooses their response.
//! Without epochs, two brokers can be tied, and ZooKeeper decides; see [`TieBreaker`], and [`OpenTies`].
//!
//! A broker is *registered* if the [`BrokerDirectory`] has it, and *listed* if a response names it as alive. A
//! *bootstrap server* is only an address from `bootstrap.servers`, and can be another name of any broker. A broker is
//! *silent* if [`BrokerOrder`] puts it last, usually after a timeout.

pub(super) mod open_ties;
mod quorum;
pub(super) mod tie_breaker;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::cluster::{Broker, BrokerAddress, TopicPartition};
use crate::error::{Error, ErrorCode, NO_LISTENER};
use crate::net::broker::canceller::CallEnd;
use crate::net::broker::cluster_identity::ForeignBroker;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::{is_connection_refused, is_timeout};
use crate::net::cluster::broker_directory::{BrokerDirectory, RegisteredBrokers};
use crate::net::cluster::broker_order::BrokerOrder;
use crate::net::cluster::metadata_round::open_ties::OpenTies;
use crate::net::cluster::metadata_round::quorum::{BrokerResponse, ChosenResponse, Quorum};
use crate::net::cluster::metadata_round::tie_breaker::TieBreaker;
use crate::protocol::{MetadataRequest, MetadataResponse, Request};

/// The version that all brokers from 0.8.0 on support.
const OLDEST_VERSION: i16 = 0;

/// The first version with `allow_auto_topic_creation` (0.11, KAFKA-5291).
const FIRST_WITHOUT_CREATION: i16 = 4;

/// A log line counts the topics of a request if there are more than this.
const MAX_LOGGED_TOPICS: usize = 3;

/// Whether metadata needs the response of a second broker.
///
/// A doubtful response always does, unless the cluster has only one broker. A lower leader epoch, another topic id or
/// a deleted topic would move the position of a running member, so it waits until two brokers report that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// Accept the first response, unless it contradicts what the client knows.
    IfDoubtful,
    /// Try a second broker, but accept a single response if no other broker responds.
    /// Leader searches, `kzc produce` and the ordinary lookups of `GroupAdmin` use this.
    IfReachable,
    /// Accept a single response only if ZooKeeper lists its broker, or the other brokers refuse connections.
    /// With ZooKeeper, the state nodes then decide its leaders that have no epoch.
    Required,
}

/// What to request, and when to believe a response.
#[derive(Clone, Copy)]
pub(super) struct MetadataQuery<'a> {
    /// Before 0.11, a broker with `auto.create.topics.enable` creates missing ones.
    pub(super) topics: &'a [String],
    /// Whether to request all topics instead, which never creates one.
    pub(super) finds_all: bool,
    /// Whether a missing topic counts as deleted, so that the partial list of a starting cluster must be an error.
    pub(super) finds_deletions: bool,
    /// Whether brokers from 0.11 on may create missing topics too.
    pub(super) may_create: bool,
    /// Limits the first request to each broker, if it is shorter than the usual time.
    pub(super) first_timeout: Duration,
    pub(super) confirmation: Confirmation,
    /// Whether a response contradicts what is known. A broker that is cut off from its cluster sends such ones.
    pub(super) is_doubtful: &'a dyn Fn(&MetadataResponse) -> bool,
    /// If set, receives the partitions whose leaders only one broker names. The caller then reads their state nodes.
    pub(super) deferred: Option<&'a Cell<Vec<TopicPartition>>>,
}

impl<'a> MetadataQuery<'a> {
    pub(super) fn new(topics: &'a [String], confirmation: Confirmation) -> Self {
        Self {
            topics,
            finds_all: false,
            finds_deletions: false,
            may_create: false,
            first_timeout: Duration::MAX,
            confirmation,
            is_doubtful: &|_| false,
            deferred: None,
        }
    }
}

/// Sends the request to each broker once, in random order, until the responses suffice.
pub(super) struct MetadataRound<'a> {
    pub(super) directory: &'a dyn BrokerDirectory,
    pub(super) options: SimpleConsumerOptions,
    pub(super) end: &'a CallEnd,
    pub(super) order: &'a BrokerOrder,
    pub(super) tie_breaker: &'a TieBreaker,
    /// `None` if the client may choose either of two tied leaders.
    pub(super) open_ties: Option<&'a OpenTies>,
    /// Is called if no broker responds.
    pub(super) on_outage: &'a dyn Fn(),
    pub(super) query: MetadataQuery<'a>,
    /// Receives whether the last responding broker reports a denied topic as unknown.
    pub(super) hides_topics: &'a AtomicBool,
    /// Whether the member works without the result. The round then uses only spare connections, and opens few.
    pub(super) is_background: bool,
}

pub(super) enum RoundOutcome {
    Accepted {
        response: MetadataResponse,
        /// Whether the response would also have passed [`Confirmation::Required`].
        is_confirmed: bool,
    },
    Failed {
        error: Error,
        /// Whether a broker did not respond in time, so that a longer timeout may help.
        has_timed_out: bool,
        /// The brokers of other clusters, if none of ours has responded.
        foreign: Vec<ForeignBroker>,
    },
}

impl RoundOutcome {
    /// The outcome of a round that `error` has ended before its last broker.
    fn aborted(error: Error, failures: &[(Broker, Error)]) -> Self {
        Self::Failed {
            error,
            has_timed_out: has_timeout(failures),
            foreign: Vec::new(),
        }
    }
}

impl MetadataRound<'_> {
    /// Accepts the first response that needs no confirmation, or else the response that the [`Quorum`] chooses.
    ///
    /// In Kafka 0.10.2: `DefaultMetadataUpdater.maybeUpdate`.
    #[doc(alias = "DefaultMetadataUpdater.maybeUpdate")]
    pub(super) fn run(&self, registered: &RegisteredBrokers) -> RoundOutcome {
        let mut queue = self.initial_queue(&registered.brokers);
        let mut tried = Vec::new();
        let mut failures = Vec::new();
        let mut quorum = Quorum::default();
        while let Some(broker) = queue.pop_front()
            && !quorum.is_complete()
        {
            if self.end.is_reached() {
                return RoundOutcome::aborted(Error::Closed, &failures);
            }
            debug!("{}", self.describe_request(&broker));
            let result = self.request(&broker, self.version_of(&broker, registered));
            self.order.note(broker.id, &result);
            tried.push(broker.address.clone());
            let response = match result {
                Ok(response) => response,
                Err(Error::Closed) => return RoundOutcome::aborted(Error::Closed, &failures),
                Err(error) => {
                    if self.is_background && error.is_rejection() {
                        self.order.put_last(broker.id);
                        // A login at each further broker could lock the account. A failed TLS handshake cannot.
                        if matches!(error, Error::Authentication { .. }) {
                            return RoundOutcome::aborted(error, &failures);
                        }
                    }
                    debug!("no metadata from broker {broker}: {}", error.chain());
                    failures.push((broker, error));
                    continue;
                }
            };
            let is_doubtful = (self.query.is_doubtful)(&response);
            if !is_doubtful && self.query.confirmation == Confirmation::IfDoubtful {
                let chosen = ChosenResponse {
                    response,
                    support: BTreeMap::new(),
                    tied: BTreeSet::new(),
                };
                return self.accept(chosen, registered, false);
            }
            self.learn_brokers(&broker, &response.brokers, &mut queue);
            let sender = real_id(&broker, &response);
            quorum.add(BrokerResponse::new(sender, response, is_doubtful));
            self.prune_queue(&mut queue, &tried, &quorum);
        }
        self.conclude(quorum, failures, registered)
    }

    /// Returns the order in which to try `brokers`: usually at random, then bootstrap servers, then silent brokers.
    fn initial_queue(&self, brokers: &[Broker]) -> VecDeque<Broker> {
        let mut order = self.order.sort(brokers);
        let pool = self.directory.connections();
        let needs_connection = |broker: &Broker| !pool.has_idle(broker);
        if order.first().is_some_and(Broker::is_bootstrap) {
            // A bootstrap server comes first only if every known broker counts as silent. One silent fetch is enough
            // for that, so those brokers may well respond. Prefer an open connection to them, because a bootstrap
            // server needs a new one for each request. Another name of the only broker comes last.
            let known = Vec::from_iter(order.iter().filter(|it| !it.is_bootstrap()).cloned());
            order
                .sort_by_cached_key(|it| (needs_connection(it), pool.cluster.is_alias(it, &known)));
        } else if self.is_background {
            // An idle member repeats these rounds forever. In a random order, it would connect to every broker.
            order.sort_by_cached_key(|it| (self.order.is_last(it.id), needs_connection(it)));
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
        if self.directory.is_authoritative() {
            return;
        }
        // A directory without ZooKeeper may have its list from a broker that is cut off, so add the listed brokers.
        // A bootstrap server at a listed address gets its real id.
        for broker in listed {
            match queue.iter_mut().find(|it| it.address == broker.address) {
                Some(queued) => queued.clone_from(broker),
                None => queue.push_back(broker.clone()),
            }
        }
    }

    /// Keeps the brokers that can still confirm or contradict the responses, the listed ones first.
    fn prune_queue(&self, queue: &mut VecDeque<Broker>, tried: &[BrokerAddress], quorum: &Quorum) {
        let is_done = |it: &Broker| quorum.has_heard(it.id) || tried.contains(&it.address);
        // A silent address that no broker lists would delay each request.
        let is_hopeless = |it: &Broker| !quorum.lists(it.id) && self.order.is_last(it.id);
        queue.retain(|it| !is_done(it) && !is_hopeless(it));
        queue
            .make_contiguous()
            .sort_by_key(|it| !quorum.lists(it.id));
    }

    fn conclude(
        &self,
        quorum: Quorum,
        mut failures: Vec<(Broker, Error)>,
        registered: &RegisteredBrokers,
    ) -> RoundOutcome {
        // By id, so that the error does not depend on the random order.
        failures.sort_by_key(|(broker, _)| broker.id);
        let has_timed_out = has_timeout(&failures);
        let failed = |error, foreign| RoundOutcome::Failed {
            error,
            has_timed_out,
            foreign,
        };
        if registered.lacks_listener() {
            let cluster = format!("the cluster, because {NO_LISTENER}");
            return failed(self.no_metadata_from(vec![cluster], failures), Vec::new());
        }
        if quorum.is_empty() {
            (self.on_outage)();
            let foreign = ForeignBroker::among(failures.iter().map(|(_, error)| error));
            let addresses = registered.brokers.iter().map(|it| it.address.to_string());
            return failed(
                self.no_metadata_from(addresses.collect(), failures),
                foreign,
            );
        }

        // A listed broker that has failed may still be running, unless it refuses connections. It can then have
        // replaced the responding broker as leader. With ZooKeeper, a broker that is cut off is not registered.
        failures.retain(|(broker, error)| quorum.lists(broker.id) && !is_connection_refused(error));
        let is_confirmed = self.directory.is_authoritative() || failures.is_empty();
        let accepts_single = is_confirmed || self.query.confirmation != Confirmation::Required;
        if let Some(chosen) = quorum.decide(accepts_single) {
            return self.accept(chosen, registered, is_confirmed);
        }
        let second = String::from("a second broker that confirms the metadata");
        failed(self.no_metadata_from(vec![second], failures), Vec::new())
    }

    /// Ends the round with the `chosen` response. Fails if one of its leaders needs ZooKeeper, which does not respond.
    fn accept(
        &self,
        mut chosen: ChosenResponse,
        registered: &RegisteredBrokers,
        is_confirmed: bool,
    ) -> RoundOutcome {
        if let Some(open_ties) = self.open_ties {
            open_ties.apply(&mut chosen);
        }
        match self.follow_state_nodes(&mut chosen, registered) {
            Ok(()) => RoundOutcome::Accepted {
                response: chosen.response,
                is_confirmed,
            },
            Err(error) => RoundOutcome::aborted(error, &[]),
        }
    }

    /// Replaces each leader that the brokers have not proven by the leader in its state node.
    fn follow_state_nodes(
        &self,
        chosen: &mut ChosenResponse,
        registered: &RegisteredBrokers,
    ) -> Result<(), Error> {
        let has_several = shows_several(&chosen.response) || registered.brokers.len() > 1;
        let needs_second = has_several && self.query.confirmation == Confirmation::Required;
        self.tie_breaker.forget_agreed(chosen);
        let mut unproven = self.tie_breaker.unproven(chosen, needs_second);
        if needs_second && let Some(deferred) = self.query.deferred {
            deferred.set(unproven);
            unproven = self.tie_breaker.unproven(chosen, false);
        }
        if unproven.is_empty() {
            return Ok(());
        }
        // We wait as long as for the list of brokers. With a shorter limit, a slow ZooKeeper would leave a reset or the
        // end of a job to chance.
        let mut stored = BTreeMap::new();
        for (partition, leader) in self.directory.leaders(&unproven, None, &self.end.stop) {
            stored.insert(partition, leader?);
        }
        self.tie_breaker
            .apply(&stored, &registered.brokers, &mut chosen.response);
        Ok(())
    }

    /// Creates the error of a round, with the first failure as its cause. `brokers` are addresses, or a description.
    fn no_metadata_from(&self, brokers: Vec<String>, failures: Vec<(Broker, Error)>) -> Error {
        let first = failures.into_iter().next();
        Error::Metadata {
            topics: self.query.topics.to_vec(),
            brokers,
            source: first.map(|(_, error)| Box::new(error)),
        }
    }

    fn version_of(&self, broker: &Broker, registered: &RegisteredBrokers) -> ProtocolVersion {
        let mut registration = registered.versions.get(&broker.id);
        let is_registered = registered.brokers.iter().any(|it| it.id == broker.id);
        // A broker that only a response lists counts as old as the oldest registered one.
        if registration.is_none() && !is_registered {
            registration = registered.versions.values().min();
        }
        let version = ProtocolVersion::of_registration(registration.copied());
        version.without_needless_probe(&self.directory.identity(), self.options.security.protocol())
    }

    fn describe_request(&self, broker: &Broker) -> String {
        let topics = if self.query.finds_all {
            String::from("all topics")
        } else if self.query.topics.len() > MAX_LOGGED_TOPICS {
            format!("{} topics", self.query.topics.len())
        } else {
            self.query.topics.join(", ")
        };
        let client = &self.options.client_id;
        let mut line = format!("{client} requests metadata of {topics} from broker {broker}");
        if self.is_background {
            line.push_str(", in the background");
        }
        line
    }

    fn request(
        &self,
        broker: &Broker,
        version: ProtocolVersion,
    ) -> Result<MetadataResponse, Error> {
        let options = self.options.with_version(version);
        let query = self.query;
        let pool = self.directory.connections();
        pool.call(broker, options, self.end, |channel| {
            if self.is_background {
                channel.use_only_spare_connections();
            }
            let ours = MetadataRequest::VERSIONS;
            let version = match channel.common_version::<MetadataRequest>(ours)? {
                common @ FIRST_WITHOUT_CREATION.. => common,
                _ => OLDEST_VERSION,
            };
            // An old broker can create a missing topic that a request names. We then request all topics, with an
            // empty list, and filter the response. Otherwise we use names, because the full list omits denied topics.
            let avoids_names = version == OLDEST_VERSION
                && !query.may_create
                && self.directory.may_create_topics();
            let topics = if query.finds_all || avoids_names {
                &[]
            } else {
                query.topics
            };
            let mut response = MetadataResponse::default();
            request_in_parts(channel, version, topics, query.may_create, &mut response)?;
            self.hides_topics
                .store(channel.hides_topics(), Ordering::Relaxed);
            if avoids_names && !query.finds_all {
                response
                    .topics
                    .retain(|it| query.topics.contains(&it.topic));
            }
            // The handshake has checked the cluster only if the client already knew its cluster's id.
            let found = response.cluster_id.as_deref();
            if let Err(error) = pool.cluster.check(&broker.address, found) {
                channel.disconnect();
                return Err(error);
            }
            Ok(response)
        })
    }
}

/// Whether the cluster has several brokers. Dead ones count, because one may have been the leader in the meantime.
fn shows_several(response: &MetadataResponse) -> bool {
    let mut partitions = response.topics.iter().flat_map(|it| &it.partitions);
    // Version 0 omits dead replicas, and reports an error instead.
    let dead_replica = Some(ErrorCode::ReplicaNotAvailable);
    response.brokers.len() > 1
        || partitions.any(|it| it.replicas.len() > 1 || it.error == dead_replica)
}

fn has_timeout(failures: &[(Broker, Error)]) -> bool {
    failures.iter().any(|(_, error)| is_timeout(error))
}

/// Returns the id of the broker that sent `response`. `None` for a bootstrap server that it does not list.
fn real_id(source: &Broker, response: &MetadataResponse) -> Option<i32> {
    let mut listed = response.brokers.iter();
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
    response: &mut MetadataResponse,
) -> Result<(), Error> {
    let request = MetadataRequest {
        topics: Some(topics.to_vec()).filter(|topics| !topics.is_empty()),
        allow_auto_topic_creation: may_create,
    };
    let part = channel.call(&request, version)?;
    if topics.len() > 1 && has_failed(&part) {
        let (left, right) = topics.split_at(topics.len() / 2);
        request_in_parts(channel, version, left, may_create, response)?;
        return request_in_parts(channel, version, right, may_create, response);
    }
    response.cluster_id = part.cluster_id;
    response.controller = part.controller;
    response.racks.extend(part.racks);
    response.brokers.extend(part.brokers);
    response.topics.extend(part.topics);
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

//! Knows the brokers of a cluster without ZooKeeper.

use parking_lot::Mutex;

use crate::cluster::{Broker, BrokerAddress};
use crate::config::ConsumerConfig;
use crate::error::Error;
use crate::net::broker::canceller::Canceller;
use crate::net::broker::cluster_identity::ForeignBroker;
use crate::net::broker::connection_pool::{CheckoutMode, ConnectionPool};
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::cluster::broker_directory::{BrokerDirectory, RegisteredBrokers};
use crate::net::cluster::cluster_metadata::FIRST_TIMEOUT;
use crate::protocol::group::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};
use crate::protocol::{MetadataRequest, MetadataResponse, Request};
use crate::thread::StopSignal;

/// A version of registrations that means [`ProtocolVersion::V0_10`].
const REGISTRATION: i32 = 5;

/// The brokers of the latest metadata, and `bootstrap.servers` with the ids -1, -2, and so on.
pub(crate) struct BootstrapDirectory {
    servers: Vec<BrokerAddress>,
    listed: Mutex<Vec<Broker>>,
    connections: ConnectionPool,
    /// The first broker is older than 2.4. The others may then have any version.
    is_old: bool,
}

impl BootstrapDirectory {
    /// Requests the brokers from the first of `bootstrap.servers` that responds.
    ///
    /// Fails for a broker before 2.4, which cannot coordinate the group.
    pub(crate) fn connect(config: &ConsumerConfig) -> Result<Self, Error> {
        Self::connect_with(config, &SimpleConsumerOptions::of(config), true)
    }

    /// As [`connect`](Self::connect), but accepts brokers of every version.
    pub(crate) fn connect_without_group(config: &ConsumerConfig) -> Result<Self, Error> {
        Self::connect_with(config, &SimpleConsumerOptions::of(config), false)
    }

    /// Returns whether the first broker is older than 2.4.
    pub(crate) fn is_old(&self) -> bool {
        self.is_old
    }

    /// Requests the brokers and the cluster id from the first of `bootstrap.servers` that responds.
    pub(crate) fn connect_with(
        config: &ConsumerConfig,
        options: &SimpleConsumerOptions,
        needs_group: bool,
    ) -> Result<Self, Error> {
        let (servers, longest) = (config.bootstrap_addresses()?, options.socket_timeout);
        let (mut failures, mut rejections) = (Vec::new(), Vec::new());
        // A silent server must not delay the request to the next one for long.
        for timeout in [FIRST_TIMEOUT.min(longest), longest] {
            failures.clear();
            for server in &servers {
                // A second login with a wrong password could lock the account.
                if rejections.iter().any(|(it, _)| *it == server) {
                    continue;
                }
                let options = options.with_timeout(timeout);
                let mut channel = RequestChannel::new(server.clone(), options, Canceller::new());
                match request_brokers(&mut channel, needs_group) {
                    Err(error) if error.is_rejection() => rejections.push((server, error)),
                    Err(error) if error.is_retriable() => failures.push(error),
                    found => {
                        let (response, is_old) = found?;
                        return Ok(Self {
                            connections: first_pool(config, server, channel, &response),
                            servers,
                            listed: Mutex::new(response.brokers),
                            is_old,
                        });
                    }
                }
            }
        }
        // An unreachable server must not hide a rejection.
        let rejection = rejections.pop().map(|(_, error)| error);
        Err(rejection.unwrap_or(Error::Bootstrap { failures }))
    }
}

impl BrokerDirectory for BootstrapDirectory {
    fn brokers(&self, _: &StopSignal) -> Result<RegisteredBrokers, Error> {
        let mut brokers = self.listed.lock().clone();
        for (address, id) in self.servers.iter().cloned().zip((i32::MIN..0).rev()) {
            if brokers.iter().all(|broker| broker.address != address) {
                brokers.push(Broker { id, address });
            }
        }
        let mut registered = RegisteredBrokers::in_version(REGISTRATION, brokers);
        if self.is_old {
            // Without a version, each broker is probed.
            registered.versions.clear();
        }
        Ok(registered)
    }

    fn is_authoritative(&self) -> bool {
        false
    }

    fn connections(&self) -> ConnectionPool {
        self.connections.clone()
    }

    /// Follows the bootstrap servers if they agree, and outnumber the absent ones of the old cluster.
    ///
    /// Otherwise one reused address would move the client during an outage of its cluster.
    fn follow_successor(&self, foreign: &[ForeignBroker], _: &StopSignal) -> bool {
        let found_at = |server: &BrokerAddress| foreign.iter().find(|it| it.address == *server);
        let named: Vec<&ForeignBroker> = self.servers.iter().filter_map(found_at).collect();
        let mut listed = self.listed.lock();
        let was_ours = |server: &&BrokerAddress| listed.iter().any(|it| it.address == **server);
        let absent = self.servers.iter().filter(|it| found_at(it).is_none());
        let absent = absent.filter(was_ours).count();
        let agrees = |first: &ForeignBroker| named.iter().all(|it| it.found == first.found);
        let Some(successor) = named
            .first()
            .filter(|it| agrees(it) && named.len() > absent)
        else {
            return false;
        };
        listed.clear();
        drop(listed);
        self.identity().follow(successor);
        true
    }

    /// Returns all `topics`, because the metadata requests create none.
    fn existing_topics(&self, topics: &[String], _: &StopSignal) -> Result<Vec<String>, Error> {
        Ok(topics.to_vec())
    }

    fn may_create_topics(&self) -> bool {
        self.is_old
    }

    fn version_of(&self, _: i32, _: &StopSignal) -> Result<ProtocolVersion, Error> {
        Ok(if self.is_old {
            ProtocolVersion::Probe
        } else {
            ProtocolVersion::V0_10
        })
    }

    fn update(&self, listed: &[Broker]) {
        if !listed.is_empty() {
            *self.listed.lock() = listed.to_vec();
        }
    }
}

/// Returns a pool for the cluster of `response`. It has the `channel` to `server`, if that is a listed broker.
fn first_pool(
    config: &ConsumerConfig,
    server: &BrokerAddress,
    mut channel: RequestChannel,
    response: &MetadataResponse,
) -> ConnectionPool {
    let pool = ConnectionPool::new(config);
    pool.cluster.learn(response.cluster_id.as_deref());
    pool.cluster.on_listed(server, &response.brokers);
    if let Some(broker) = response.brokers.iter().find(|it| it.address == *server) {
        channel.use_pool(&pool, broker, CheckoutMode::Borrowed);
    }
    pool
}

/// Returns metadata with the brokers, and whether the server is older than 2.4.
///
/// Probes it first, because ApiVersions harms a 0.9.0 broker.
fn request_brokers(
    channel: &mut RequestChannel,
    needs_group: bool,
) -> Result<(MetadataResponse, bool), Error> {
    let is_old = match check_group_versions(channel) {
        Err(Error::UnsupportedVersion { .. }) if !needs_group => true,
        checked => checked.map(|()| false)?,
    };
    let version = channel.common_version::<MetadataRequest>(MetadataRequest::VERSIONS)?;
    let request = MetadataRequest {
        // Version 0 cannot request an empty list of topics.
        topics: (version > 0).then(Vec::new),
        allow_auto_topic_creation: false,
    };
    let response = channel.call(&request, version)?;
    Ok((response, is_old))
}

fn check_group_versions(channel: &mut RequestChannel) -> Result<(), Error> {
    channel.common_version::<JoinGroupRequest>(JoinGroupRequest::VERSIONS)?;
    channel.common_version::<SyncGroupRequest>(SyncGroupRequest::VERSIONS)?;
    channel.common_version::<HeartbeatRequest>(HeartbeatRequest::VERSIONS)?;
    channel.common_version::<LeaveGroupRequest>(LeaveGroupRequest::VERSIONS)?;
    Ok(())
}

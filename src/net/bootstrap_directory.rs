//! Knows the brokers of a cluster without ZooKeeper.

use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::{Broker, BrokerAddress};
use crate::config::ConsumerConfig;
use crate::error::Error;
use crate::net::broker_directory::{BrokerDirectory, RegisteredBrokers};
use crate::net::canceller::Canceller;
use crate::net::cluster_metadata::FIRST_TIMEOUT;
use crate::net::protocol_version::ProtocolVersion;
use crate::net::request_channel::RequestChannel;
use crate::net::simple_consumer_options::SimpleConsumerOptions;
use crate::protocol::group::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};
use crate::protocol::{FullMetadataRequest, MetadataRequest, Request};
use crate::thread::StopSignal;

/// A version of registrations that means [`ProtocolVersion::V0_10`].
const REGISTRATION: i32 = 5;

/// The brokers of the latest metadata, and `bootstrap.servers` with the ids -1, -2, and so on.
pub(crate) struct BootstrapDirectory {
    servers: Vec<BrokerAddress>,
    listed: Mutex<Vec<Broker>>,
}

impl BootstrapDirectory {
    /// Requests the brokers from the first of `bootstrap.servers` that responds.
    pub(crate) fn connect(config: &ConsumerConfig) -> Result<Self, Error> {
        let servers = config.bootstrap_addresses()?;
        let longest = config.socket_timeout();
        let (mut failures, mut rejections) = (Vec::new(), Vec::new());
        // A silent server must not delay the request to the next one for long.
        for timeout in [FIRST_TIMEOUT.min(longest), longest] {
            failures.clear();
            for server in &servers {
                // A second login with a wrong password could lock the account.
                if rejections.iter().any(|(it, _)| *it == server) {
                    continue;
                }
                match request_brokers(server, timeout, config) {
                    Err(error) if error.is_rejection() => rejections.push((server, error)),
                    Err(error) if error.is_retriable() => failures.push(error),
                    listed => {
                        let listed = Mutex::new(listed?);
                        return Ok(Self { servers, listed });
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
        Ok(RegisteredBrokers::in_version(REGISTRATION, brokers))
    }

    /// Returns all `topics`, because metadata requests to these brokers create none.
    fn existing_topics(&self, topics: &[String], _: &StopSignal) -> Result<Vec<String>, Error> {
        Ok(topics.to_vec())
    }

    fn version_of(&self, _: i32, _: &StopSignal) -> Result<ProtocolVersion, Error> {
        Ok(ProtocolVersion::V0_10)
    }

    fn update(&self, listed: &[Broker]) {
        if !listed.is_empty() {
            *self.listed.lock() = listed.to_vec();
        }
    }
}

/// Fails for a broker before 2.4. Probes it first, because ApiVersions harms a 0.9.0 broker.
fn request_brokers(
    server: &BrokerAddress,
    socket_timeout: Duration,
    config: &ConsumerConfig,
) -> Result<Vec<Broker>, Error> {
    let options = SimpleConsumerOptions {
        socket_timeout,
        ..SimpleConsumerOptions::of(config)
    };
    let mut channel = RequestChannel::new(server.clone(), options, Canceller::new());
    channel.common_version::<JoinGroupRequest>(JoinGroupRequest::VERSIONS)?;
    channel.common_version::<SyncGroupRequest>(SyncGroupRequest::VERSIONS)?;
    channel.common_version::<HeartbeatRequest>(HeartbeatRequest::VERSIONS)?;
    channel.common_version::<LeaveGroupRequest>(LeaveGroupRequest::VERSIONS)?;
    let version = channel.common_version::<FullMetadataRequest>(FullMetadataRequest::VERSIONS)?;
    let request = MetadataRequest {
        topics: Some(Vec::new()),
        allow_auto_topic_creation: false,
    };
    Ok(channel
        .call(&FullMetadataRequest(request), version)?
        .basic
        .brokers)
}

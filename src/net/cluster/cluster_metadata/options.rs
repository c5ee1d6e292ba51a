//! The settings of metadata requests.

use std::time::Duration;

use crate::config::{BrokerAddressMap, ConsumerConfig};
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::security::Security;

/// The options of [`ClusterMetadata`](crate::net::ClusterMetadata).
#[derive(Clone, Debug)]
pub(crate) struct ClusterMetadataOptions {
    /// `client.id`.
    pub(crate) client_id: String,
    /// `socket.timeout.ms`: for connecting to one broker, and again for its response.
    pub(crate) socket_timeout: Duration,
    /// `refresh.leader.backoff.ms`: the minimum time between the starts of two refreshes.
    pub(crate) backoff: Duration,
    /// `metadata.max.age.ms`: the age at which [`view_of`](crate::net::ClusterMetadata::view_of) refreshes the view.
    pub(crate) max_age: Duration,
    /// `broker.address.map`.
    pub(crate) address_map: BrokerAddressMap,
    /// TLS and login.
    pub(crate) security: Security,
}

impl ClusterMetadataOptions {
    pub(crate) fn of(config: &ConsumerConfig) -> Self {
        Self {
            client_id: config.client_id().to_owned(),
            socket_timeout: config.socket_timeout(),
            backoff: config.refresh_leader_backoff(),
            max_age: config.metadata_max_age(),
            address_map: config.broker_address_map().clone(),
            security: config.security().clone(),
        }
    }

    pub(in crate::net) fn for_channel(
        &self,
        broker_version: ProtocolVersion,
        socket_timeout: Duration,
    ) -> SimpleConsumerOptions {
        SimpleConsumerOptions {
            socket_timeout,
            receive_buffer_bytes: 0,
            client_id: self.client_id.clone(),
            broker_version,
            address_map: self.address_map.clone(),
            security: self.security.clone(),
        }
    }
}

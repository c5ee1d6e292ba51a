//! The options of a connection to one broker.

use std::time::Duration;

use crate::config::{BrokerAddressMap, ConsumerConfig};
use crate::error::Error;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::security::Security;

/// The options of a [`SimpleConsumer`](crate::net::SimpleConsumer).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimpleConsumerOptions {
    /// Limits connecting, and each request. It restarts after each 4 KiB of the response. Default 30 s.
    pub socket_timeout: Duration,
    /// `SO_RCVBUF` in bytes. With 0, the kernel adapts it to the connection. Default 0.
    pub receive_buffer_bytes: usize,
    /// Names this client in the broker's logs, quotas and metrics. Default empty.
    ///
    /// Allowed are ASCII letters, digits, `.`, `_` and `-`, and with [`ProtocolVersion::V0_10`] all characters.
    pub client_id: String,
    /// The Kafka version of the broker. Default [`ProtocolVersion::Probe`], which detects it.
    pub broker_version: ProtocolVersion,
    /// Replaces addresses that brokers advertise. Default empty.
    pub address_map: BrokerAddressMap,
    /// TLS and login. Default clear text.
    pub security: Security,
}

impl Default for SimpleConsumerOptions {
    fn default() -> Self {
        Self {
            socket_timeout: Duration::from_secs(30),
            receive_buffer_bytes: 0,
            client_id: String::new(),
            broker_version: ProtocolVersion::default(),
            address_map: BrokerAddressMap::default(),
            security: Security::default(),
        }
    }
}

impl SimpleConsumerOptions {
    pub(crate) fn of(config: &ConsumerConfig) -> Self {
        Self {
            socket_timeout: config.socket_timeout(),
            client_id: config.client_id().to_owned(),
            address_map: config.broker_address_map().clone(),
            security: config.security().clone(),
            receive_buffer_bytes: 0,
            broker_version: ProtocolVersion::Probe,
        }
    }

    pub(crate) fn with_version(&self, broker_version: ProtocolVersion) -> Self {
        Self {
            broker_version,
            ..self.clone()
        }
    }

    pub(crate) fn with_timeout(&self, socket_timeout: Duration) -> Self {
        Self {
            socket_timeout,
            ..self.clone()
        }
    }

    /// Rejects characters that are invalid in the name of an old broker's metric, and timeouts out of range.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || matches!(it, '.' | '_' | '-');
        if self.broker_version != ProtocolVersion::V0_10 && !self.client_id.chars().all(is_allowed)
        {
            return Err(Error::invalid_argument(
                "client id",
                format!(
                    "{:?} contains other characters than ASCII letters, digits, `.`, `_` and `-`; \
                     for brokers from 0.10.0 on, set broker_version to V0_10",
                    self.client_id
                ),
            ));
        }
        self.check_timeout()
    }

    pub(super) fn check_timeout(&self) -> Result<(), Error> {
        let milliseconds = self.socket_timeout.as_millis();
        if milliseconds == 0 || i32::try_from(milliseconds).is_err() {
            return Err(Error::invalid_argument(
                "socket timeout",
                format!(
                    "{:?} is not within 1 to {} ms",
                    self.socket_timeout,
                    i32::MAX
                ),
            ));
        }
        Ok(())
    }

    /// Rejects a time that a broker may wait if it is longer than the socket timeout.
    pub(crate) fn check_wait(&self, name: &'static str, wait: Duration) -> Result<(), Error> {
        if wait <= self.socket_timeout {
            return Ok(());
        }
        let (wait, timeout) = (wait.as_millis(), self.socket_timeout.as_millis());
        Err(Error::invalid_argument(
            name,
            format!("{wait} ms is longer than the socket timeout of {timeout} ms"),
        ))
    }
}

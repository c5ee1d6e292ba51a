use std::time::Duration;

use crate::config::ConsumerConfig;
use crate::security::Security;

/// Addresses, timeouts and credentials of ZooKeeper.
#[derive(Clone, Debug)]
pub(crate) struct ZkConfig {
    /// `host:port[,host:port][/chroot]`.
    pub(crate) connect: String,
    /// The requested timeout; the servers may grant another.
    pub(crate) session_timeout: Duration,
    /// The limit for the first connection.
    pub(crate) connection_timeout: Duration,
    #[cfg_attr(not(feature = "security"), expect(dead_code))]
    pub(crate) security: Security,
}

impl ZkConfig {
    pub(crate) fn of(config: &ConsumerConfig) -> Self {
        Self {
            connect: config.zookeeper_connect().unwrap_or_default().to_owned(),
            session_timeout: config.zookeeper_session_timeout(),
            connection_timeout: config.zookeeper_connection_timeout(),
            security: config.security().clone(),
        }
    }
}

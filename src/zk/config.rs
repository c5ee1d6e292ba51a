use std::time::Duration;

use crate::config::ConsumerConfig;
use crate::error::Error;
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

    pub(super) fn check_timeouts(&self) -> Result<(), Error> {
        let timeouts = [
            ("zookeeper.session.timeout.ms", self.session_timeout),
            ("zookeeper.connection.timeout.ms", self.connection_timeout),
        ];
        for (key, timeout) in timeouts {
            let millis = timeout.as_millis();
            if millis == 0 || i32::try_from(millis).is_err() {
                return Err(Error::InvalidConfig {
                    key: key.into(),
                    reason: format!("{millis} is not between 1 and {}", i32::MAX),
                });
            }
        }
        Ok(())
    }
}

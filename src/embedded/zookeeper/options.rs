//! The settings of the server.

use std::path::PathBuf;
use std::time::Duration;

use crate::error::Error;

/// The configuration of an [`EmbeddedZooKeeper`](crate::embedded::EmbeddedZooKeeper).
#[derive(Clone, Debug)]
pub struct EmbeddedZooKeeperOptions {
    /// `clientPort`, on the loopback interface. Default 0, any free port.
    pub port: u16,
    /// `tickTime`: sessions expire up to one tick late. Default 2 s.
    pub tick: Duration,
    /// `minSessionTimeout`. Default two ticks.
    pub min_session_timeout: Option<Duration>,
    /// `maxSessionTimeout`. Default twenty ticks.
    pub max_session_timeout: Option<Duration>,
    /// `dataDir`: stores the persistent nodes for the next server. Only one server may use it at a time.
    ///
    /// By default the nodes are lost when the server is dropped.
    pub data_dir: Option<PathBuf>,
}

impl Default for EmbeddedZooKeeperOptions {
    fn default() -> Self {
        Self {
            port: 0,
            tick: Duration::from_secs(2),
            min_session_timeout: None,
            max_session_timeout: None,
            data_dir: None,
        }
    }
}

impl EmbeddedZooKeeperOptions {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let (min, max) = (self.min(), self.max());
        let invalid = |name, reason| Err(Error::invalid_argument(name, reason));
        if self.tick.is_zero() {
            return invalid("tick", String::from("must be more than 0 s"));
        }
        if min > max {
            let reason = format!("{min:?} is more than max_session_timeout, {max:?}");
            return invalid("min_session_timeout", reason);
        }
        Ok(())
    }

    /// Returns the session timeout for a client that requests `wanted`.
    pub(crate) fn negotiate(&self, wanted: Duration) -> Duration {
        wanted.min(self.max()).max(self.min())
    }

    fn min(&self) -> Duration {
        self.min_session_timeout.unwrap_or(self.tick * 2)
    }

    fn max(&self) -> Duration {
        self.max_session_timeout.unwrap_or(self.tick * 20)
    }
}

//! A connection to a broker, after its handshake.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::net::broker::node_api_versions::NodeApiVersions;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_stream::RequestStream;
use crate::net::broker::throttle::Throttle;
use crate::sync;

/// A connection that has passed TLS, the login and the check of the cluster. Only `Dialer::open` creates one.
pub(super) struct Connection {
    pub(super) stream: RequestStream,
    /// One of the addresses of the broker's name.
    pub(super) target: SocketAddr,
    pub(super) version: ProtocolVersion,
    pub(super) supported: NodeApiVersions,
    /// The id of the cluster with which it was checked.
    pub(super) cluster: Option<String>,
    /// When to replace it, before its login expires. That needs no re-authentication (KIP-368).
    pub(super) renewal: Option<Instant>,
    /// The end of the last request. `None` before the first.
    pub(super) used: Option<Instant>,
    /// The longest duration of recent requests that the broker does not delay on purpose.
    pub(super) latency: Duration,
    /// The quota that applies to the next borrower.
    pub(super) throttle: Throttle,
}

impl Connection {
    pub(super) fn idle_time(&self) -> Duration {
        self.used.map_or(Duration::ZERO, |it| sync::now() - it)
    }

    /// Whether its login is about to end, or it has been idle for longer than `max_idle`.
    pub(super) fn has_expired(&self, max_idle: Option<Duration>) -> bool {
        self.renewal.is_some_and(|it| it <= sync::now())
            || max_idle.is_some_and(|it| it < self.idle_time())
    }
}

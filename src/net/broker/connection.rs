//! A connection to a broker, after its handshake.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::net::broker::node_api_versions::NodeApiVersions;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_stream::RequestStream;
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

    /// Measures the request that has just ended. A slow one raises `latency` at once, and a quick one lowers it by 1/8.
    pub(super) fn record_latency(&mut self) {
        let elapsed = sync::now() - self.stream.sent;
        self.latency = elapsed.max(self.latency * 7 / 8);
    }

    /// Whether its login is about to end, or it has been idle for longer than `max_idle`.
    pub(super) fn has_expired(&self, max_idle: Option<Duration>) -> bool {
        self.renewal.is_some_and(|it| it <= sync::now())
            || max_idle.is_some_and(|it| it < self.idle_time())
    }
}

/// The throttle time of the last response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Throttle {
    #[default]
    None,
    /// The broker reads nothing from the connection until this time, as from 2.0 on (KIP-219).
    Muted(Instant),
    /// The broker has delayed the response by this time, or its version is unknown. The next one can be as late.
    Delayed(Duration),
}

impl Throttle {
    pub(super) fn new(time: Duration, mutes: bool) -> Self {
        if time.is_zero() {
            Self::None
        } else if mutes {
            Self::Muted(sync::now() + time)
        } else {
            Self::Delayed(time)
        }
    }

    /// The time to wait before the next request.
    pub(super) fn wait(self) -> Duration {
        match self {
            Self::Muted(end) => end.saturating_duration_since(sync::now()),
            Self::None | Self::Delayed(_) => Duration::ZERO,
        }
    }

    /// The time to add to the deadline of the next request.
    pub(super) fn delay(self) -> Duration {
        match self {
            Self::Delayed(time) => time,
            Self::None | Self::Muted(_) => Duration::ZERO,
        }
    }
}

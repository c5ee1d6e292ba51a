//! The effect of a broker's quota on the next request.

use std::time::{Duration, Instant};

use crate::sync;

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

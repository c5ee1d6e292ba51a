//! Distinguishes a distant broker from one that is only slow.

use std::time::Duration;

/// The shortest round trip of a distant broker.
const DISTANT: Duration = Duration::from_millis(1);

/// The same through a local proxy, which completes the handshake itself. A cold or busy broker needs milliseconds too.
const DISTANT_THROUGH_PROXY: Duration = Duration::from_millis(10);

/// The shortest times that were measured for a broker.
#[derive(Clone, Copy)]
pub(super) struct Distance {
    /// The handshake of TCP, which needs no work of the broker.
    pub(super) handshake: Duration,
    /// From a request to the start of its response.
    pub(super) response: Duration,
}

impl Distance {
    pub(super) fn merge(&mut self, other: Self) {
        self.handshake = self.handshake.min(other.handshake);
        self.response = self.response.min(other.response);
    }

    pub(super) fn is_near(self) -> bool {
        self.handshake.min(self.response) < DISTANT && self.response < DISTANT_THROUGH_PROXY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_broker_on_this_host_is_near() {
        let is_near = |micros: [u64; 2]| {
            let [handshake, response] = micros.map(Duration::from_micros);
            Distance {
                handshake,
                response,
            }
            .is_near()
        };
        assert!(is_near([80, 4000]) && is_near([3000, 400]));
        assert!(!is_near([2000, 2500]) && !is_near([80, 20_000]));
    }
}

//! Gives more time to the hosts whose handshakes we have cut off. Reads no clock.
//!
//! With three hosts and a session of 6 s, an attempt to connect gets 1.5 s, so that silent hosts leave time for a
//! healthy one. A handshake that needs 1.6 s would then fail forever. But each one renews the session at the server, so
//! the member would keep its partitions without reading them.
//!
//! So after a whole session timeout without contact, such a host gets 3 s, then 6 s, and then 12 s. A silent host does
//! not use all that time, because zookeeper-client gives up after 2.4 s without a response.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::BrokerAddress;

const MAX_FACTOR: u32 = 8;

/// The hosts whose last handshake has reached our limit, each with the factor of that attempt.
#[derive(Default)]
pub(super) struct SlowHosts(BTreeMap<BrokerAddress, u32>);

impl SlowHosts {
    /// Returns the factor for the usual time of this attempt. The next one gets 1, unless this one is cut off.
    pub(super) fn begin_attempt(
        &mut self,
        server: &BrokerAddress,
        without_contact: Duration,
        session_timeout: Duration,
    ) -> u32 {
        match self.0.remove(server) {
            Some(last) if without_contact >= session_timeout => (last * 2).min(MAX_FACTOR),
            _ => 1,
        }
    }

    /// Records that the time with this `factor` was too short for an address of `server`.
    pub(super) fn on_cut_off(&mut self, server: &BrokerAddress, factor: u32) {
        self.0.insert(server.clone(), factor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cut_off_host_gets_more_time_after_the_session() {
        let mut hosts = SlowHosts::default();
        for (label, host, seconds, expected, is_cut_off) in [
            ("the first attempt", "a", 0, 1, true),
            ("within the session", "a", 5, 1, true),
            ("after the session", "a", 6, 2, true),
            ("another host", "b", 7, 1, false),
            ("that host has refused", "b", 8, 1, false),
            ("cut off again", "a", 9, 4, true),
            ("the most", "a", 10, 8, true),
            ("still the most", "a", 11, 8, false),
            ("after a refusal", "a", 12, 1, true),
            ("from the start", "a", 13, 2, true),
        ] {
            let server = BrokerAddress::new(host, 2181);
            let without_contact = Duration::from_secs(seconds);
            let factor = hosts.begin_attempt(&server, without_contact, Duration::from_secs(6));
            assert_eq!(factor, expected, "{label}");
            if is_cut_off {
                hosts.on_cut_off(&server, factor);
            }
        }
    }
}

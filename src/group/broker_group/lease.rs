//! The time for which no other member of a broker group can own our partitions.

use std::time::Instant;

use crate::cluster::BrokerAddress;

/// A lease, which needs a heartbeat and a confirmation of the same coordinator.
///
/// A heartbeat alone is not enough, because a broker responds to it from memory even after its replacement.
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// The broker of the latest heartbeat, and the end that it allows.
    heartbeat: Option<(BrokerAddress, Instant)>,
    /// The broker of the latest confirmation, and the end that it allows.
    confirmation: Option<(BrokerAddress, Instant)>,
    ends: Option<Instant>,
}

impl Lease {
    /// `None` before the first heartbeat of the generation at a confirmed coordinator.
    pub(super) fn ends(&self) -> Option<Instant> {
        self.ends
    }

    /// Returns the end that the latest confirmation allows, if it concerns `coordinator`.
    pub(super) fn confirmed_until(&self, coordinator: &BrokerAddress) -> Option<Instant> {
        let (confirmed, end) = self.confirmation.as_ref()?;
        (confirmed == coordinator).then_some(*end)
    }

    pub(super) fn on_heartbeat(&mut self, coordinator: BrokerAddress, end: Instant) {
        self.heartbeat = Some((coordinator, end));
        self.extend();
    }

    pub(super) fn on_confirmation(&mut self, coordinator: BrokerAddress, end: Instant) {
        self.confirmation = Some((coordinator, end));
        self.extend();
    }

    /// Ends the lease. The confirmation does not depend on the generation, so it remains.
    pub(super) fn on_new_generation(&mut self) {
        (self.heartbeat, self.ends) = (None, None);
    }

    fn extend(&mut self) {
        if let Some((coordinator, end)) = &self.heartbeat {
            let allowed = self.confirmed_until(coordinator).map(|it| it.min(*end));
            self.ends = self.ends.max(allowed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn lasts_while_one_broker_responds_and_is_confirmed() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let broker = |port| BrokerAddress::new("broker", port);
        let mut lease = Lease::default();
        lease.on_heartbeat(broker(1), at(10));
        assert_eq!(lease.ends(), None);
        lease.on_confirmation(broker(1), at(12));
        assert_eq!(lease.ends(), Some(at(10)));
        lease.on_heartbeat(broker(1), at(14));
        assert_eq!(lease.ends(), Some(at(12)));

        lease.on_confirmation(broker(2), at(16));
        lease.on_heartbeat(broker(1), at(18));
        assert_eq!(lease.ends(), Some(at(12)), "broker 1 was replaced");
        lease.on_heartbeat(broker(2), at(20));
        assert_eq!(lease.ends(), Some(at(16)));

        lease.on_new_generation();
        lease.on_confirmation(broker(2), at(22));
        assert_eq!(lease.ends(), None);
    }
}

//! The cluster and the network of a history, and the times that depend on them.

use std::time::Duration;

use crate::config::SecurityProtocol::{self, Plaintext, SaslPlaintext, SaslSsl, Ssl};
use crate::support::Random;
use crate::tests::group_checker::pick;

#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    /// Each partition has replicas on two of them.
    pub(super) brokers: i32,
    /// The group's first coordinator.
    pub(super) coordinator: i32,
    /// In microseconds.
    pub(super) round_trip: u64,
    /// A login uses SCRAM over TLS, and PLAIN without.
    pub(super) protocol: SecurityProtocol,
    /// The number of addresses of the brokers' name.
    pub(super) addresses: u8,
    /// Whether `bootstrap.servers` has another name than the brokers advertise.
    pub(super) has_alias: bool,
    /// `max.connections.per.ip`.
    pub(super) limit: Option<usize>,
    /// The factor for all timeouts and waits. With 4, a session has Kafka's minimum of 6 s.
    pub(super) pace: u64,
}

impl Layout {
    /// Its timeouts are short, so that a history needs few requests.
    pub(super) const NEAR: Self = Self {
        brokers: 3,
        coordinator: 0,
        round_trip: 10,
        protocol: Plaintext,
        addresses: 1,
        has_alias: false,
        limit: None,
        pace: 1,
    };

    pub(super) fn near(random: &mut Random) -> Self {
        Self {
            coordinator: pick(random, &[0, 0, 1, 2]),
            round_trip: pick(random, &[10, 10, 400]),
            limit: random.is_one_in(4).then_some(3),
            ..Self::NEAR
        }
    }

    pub(super) fn far(random: &mut Random) -> Self {
        let protocol = pick(random, &[Plaintext, Plaintext, Ssl, SaslPlaintext, SaslSsl]);
        Self {
            brokers: pick(random, &[3, 3, 3, 6]),
            round_trip: 1000 * pick(random, &[2, 20, 150, 200]),
            protocol: if cfg!(feature = "security") {
                protocol
            } else {
                Plaintext
            },
            addresses: pick(random, &[1, 3]),
            has_alias: random.is_one_in(4),
            pace: pick(random, &[4, 7]),
            ..Self::near(random)
        }
    }

    pub(super) fn is_far(&self) -> bool {
        self.pace > 1
    }

    /// Converts the milliseconds of a step or a timeout.
    pub(super) fn time(&self, millis: u64) -> Duration {
        Duration::from_millis(millis * self.pace)
    }

    /// The time after the last fault in which all partitions flow again, and all jobs end.
    pub(super) fn recovery(&self) -> Duration {
        // The round trips are for the start of a job, with its logins.
        self.time(5000) + Duration::from_micros(150 * self.round_trip)
    }

    /// `stop.wait.ms`.
    pub(super) fn stop_wait(&self) -> Duration {
        Duration::from_millis((self.recovery().as_millis() * 6 / 5).try_into().unwrap())
    }
}

//! Decides when a fetcher whose partitions are all idle lets the broker wait for longer.
//!
//! The broker still responds at the first message. But no request can cancel a fetch, so a seek waits for its end.

use std::time::{Duration, Instant};

use crate::config::ConsumerConfig;
use crate::net::SHORTEST_RESTART;

/// The wait of a long poll, as in Java's consumer.
pub(super) const LONG_POLL: Duration = Duration::from_millis(500);

// Otherwise a long poll whose connection is closed would fail without a retry.
const _: () = assert!(LONG_POLL.as_millis() < SHORTEST_RESTART.as_millis());

/// How long all partitions must be idle before the first long poll.
const FIRST_DELAY: Duration = Duration::from_secs(1);

pub(super) struct LongPolls {
    is_allowed: bool,
    idle_since: Option<Instant>,
}

impl LongPolls {
    pub(super) fn new(config: &ConsumerConfig) -> Self {
        let is_allowed = !config.is_explicit("fetch.wait.max.ms")
            && config.fetch_min_bytes() == 1
            && config.socket_timeout() >= 4 * LONG_POLL;
        Self {
            is_allowed,
            idle_since: None,
        }
    }

    /// Records whether all partitions of the next request are idle. Returns whether it is a long poll.
    pub(super) fn on_request(&mut self, is_idle: bool, now: Instant) -> bool {
        self.idle_since = is_idle.then(|| self.idle_since.unwrap_or(now));
        self.is_allowed && self.idle_since.is_some_and(|it| now >= it + FIRST_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Context;

    fn long_polls(properties: &[(&str, &str)]) -> LongPolls {
        LongPolls::new(&Context::with(properties).0.config)
    }

    /// Returns the second in which the first long poll begins, if one does.
    fn first(polls: &mut LongPolls) -> Option<u64> {
        let start = Instant::now();
        (0..1000).find(|it| polls.on_request(true, start + Duration::from_secs(*it)))
    }

    #[test]
    fn a_busy_request_restarts_the_delay() {
        let mut polls = long_polls(&[]);
        assert_eq!(first(&mut polls), Some(1));
        assert!(!polls.on_request(false, Instant::now() + FIRST_DELAY));
        assert_eq!(first(&mut polls), Some(1));
    }

    #[test]
    fn explicit_waits_exclude_long_polls() {
        for property in [
            ("fetch.wait.max.ms", "100"),
            ("fetch.min.bytes", "2"),
            ("fetch.min.bytes", "0"),
            ("socket.timeout.ms", "1999"),
        ] {
            assert_eq!(first(&mut long_polls(&[property])), None, "{property:?}");
        }
    }
}

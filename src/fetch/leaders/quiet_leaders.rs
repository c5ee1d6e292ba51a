//! Notices leaders that respond to our fetches, but have no messages.
//!
//! Such a leader is *quiet*. Usually its topics are just idle, but a leader that is cut off from its cluster looks the
//! same. A paused, full or finished partition is not fetched, so it makes no leader quiet.

use std::collections::BTreeMap;
use std::mem;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a leader must have had no messages.
const MIN_QUIET_TIME: Duration = Duration::from_secs(10);

/// The leaders whose last response was empty, by their ids. The fetchers write it, and the leader finder reads it.
///
/// It outlives an assignment, because frequent rebalances would otherwise hide a quiet leader forever.
#[derive(Default)]
pub(crate) struct QuietLeaders(Mutex<BTreeMap<i32, EmptyResponses>>);

struct EmptyResponses {
    first: Instant,
    /// Whether the last one came at least `MIN_QUIET_TIME` after the first, and after the last call of `take_any`.
    is_quiet: bool,
}

impl QuietLeaders {
    pub(crate) fn on_messages(&self, leader: i32) {
        self.0.lock().remove(&leader);
    }

    pub(crate) fn on_empty_response(&self, leader: i32, now: Instant) {
        let mut leaders = self.0.lock();
        let responses = leaders.entry(leader).or_insert(EmptyResponses {
            first: now,
            is_quiet: false,
        });
        responses.is_quiet = now - responses.first >= MIN_QUIET_TIME;
    }

    /// Returns whether a quiet leader has responded since the last call.
    pub(super) fn take_any(&self) -> bool {
        let mut is_any_quiet = false;
        for responses in self.0.lock().values_mut() {
            is_any_quiet |= mem::take(&mut responses.is_quiet);
        }
        is_any_quiet
    }
}

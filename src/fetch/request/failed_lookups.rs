//! Keeps a lookup that fails again and again from taking the turns of other partitions.

use std::mem::{self, Discriminant};
use std::time::{Duration, Instant};

use crate::fetch::checks::Lookup;

/// The kinds of lookup that have failed, and are postponed until the other kinds and a fetch have run.
///
/// The leader finder can return a failed partition within a round trip, so its lookup would always be due. A failure
/// can also take a socket timeout. So the fetches then get as much time, as long as they return messages.
#[derive(Default)]
pub(super) struct FailedLookups {
    kinds: Vec<Discriminant<Lookup>>,
    until: Option<Instant>,
}

impl FailedLookups {
    /// Records that `lookup` has failed for a partition, which `took` this long.
    pub(super) fn add(&mut self, lookup: &Lookup, took: Duration, now: Instant) {
        self.kinds.push(mem::discriminant(lookup));
        self.until = self.until.max(Some(now + took));
    }

    pub(super) fn allows(&self, lookup: &Lookup) -> bool {
        !self.kinds.contains(&mem::discriminant(lookup))
    }

    /// Records a fetch, or the attempt to plan one. `is_busy` is whether partitions have messages, or wait for room.
    pub(super) fn on_fetch(&mut self, is_busy: bool, now: Instant) {
        if !is_busy || self.until <= Some(now) {
            *self = Self::default();
        }
    }
}

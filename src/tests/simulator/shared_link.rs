//! A line with a rate and a queue, which all responses share.

#![cfg_attr(not(feature = "embedded"), allow(dead_code))]

use std::time::{Duration, Instant};

use crate::tests::simulator::scheduler::now;

/// Senders take turns in packets of this many milliseconds, as connections of TCP share a line.
const PACKET_MILLIS: usize = 50;

#[derive(Clone, Copy, Debug)]
pub(crate) struct SharedLink {
    /// In bytes a second.
    pub(crate) rate: usize,
    /// The longest time that bytes wait before the line. A sender blocks while the queue is full.
    pub(crate) queue: Duration,
    /// When the last queued byte has passed.
    free_at: Option<Instant>,
}

impl SharedLink {
    pub(crate) const fn new(rate: usize, queue: Duration) -> Self {
        Self {
            rate,
            queue,
            free_at: None,
        }
    }

    /// Returns the time that `bytes` need on the line.
    pub(crate) fn time_of(&self, bytes: usize) -> Duration {
        Duration::from_nanos((bytes * 1_000_000_000 / self.rate).try_into().unwrap())
    }

    pub(super) fn queue_time(&self) -> Duration {
        self.free_at.map_or(Duration::ZERO, |it| it - now())
    }

    /// Queues a packet of up to `bytes`. Returns its size, and the time until the queue has room again.
    pub(super) fn carry(&mut self, bytes: usize) -> (usize, Duration) {
        let count = bytes.min((self.rate * PACKET_MILLIS).div_ceil(1000));
        let time = self.queue_time() + self.time_of(count);
        self.free_at = Some(now() + time);
        (count, time.saturating_sub(self.queue))
    }
}

//! Decides whether a broker has one fetcher or several.
//!
//! In one round trip, a connection carries at most the broker's send buffer. So several connections can read a
//! *backlog* of unfetched messages faster from a distant broker. We measure one connection, try several, and compare.
//!
//! Suppose that one connection carries 10 MiB a second, its *capacity*, while the streams wait and 500 MiB remain. We
//! then open further connections. If all together carry 30 MiB a second, their *gain* is 3, and they stay. If they
//! still carry 10, the limit is elsewhere, so we return to one fetcher and pause before the next attempt.
//!
//! ```text
//!  One --- busy, streams wait, long backlog ---> Opening --- all open ---> Several
//!   ^                                               |                         |
//!   +--------------- a pause that depends on the `ScalingEnd` ----------------+
//! ```
//!
//! Several fetchers end when one could carry their load. An empty backlog or a full queue would not show that: with a
//! producer or a handler twice as fast as a connection, the fetchers would start and end forever.
//!
//! The fetchers call `on_request`, `on_chunk` and `on_response` for each fetch. The leader finder opens and closes the
//! connections as `phase` demands, and calls `on_open` and `review`.

use std::collections::HashSet;
use std::mem;
use std::time::{Duration, Instant};

use crate::fetch::scaling::backlog::BrokerBacklog;
use crate::queue::QueueId;

/// A *large* response has at least this many bytes. A smaller one is not limited by the broker's send buffer.
///
/// It must also carry this many bytes per second. On a slower link, further fetchers gain nothing, and each partition
/// that moves to them discards a message set that has taken many seconds.
const LARGE_RESPONSE: usize = 64 << 10;

/// The limit for the first response of a backlog. One of `fetch.max.bytes` could delay the decision for many seconds.
const MAX_FIRST_RESPONSE: usize = 3 << 20;

/// The shortest measurement of one fetcher.
const MIN_TRIAL_TIME: Duration = Duration::from_millis(100);

/// The shortest measurement of several fetchers.
const MIN_REVIEW_TIME: Duration = Duration::from_secs(2);

/// A backlog that one fetcher reads in less time is not worth the handshakes.
const LONG_BACKLOG: Duration = Duration::from_secs(1);

/// How long the first fetcher waits for the further connections.
///
/// Most of its partitions are about to move to those, so most of its next response would be discarded.
const MAX_FETCH_DELAY: Duration = Duration::from_millis(500);

/// The longest time between an ending and the next attempt.
const MAX_PAUSE: Duration = Duration::from_mins(10);

/// The shortest time between a throttled response and the next attempt.
const THROTTLE_PAUSE: Duration = Duration::from_mins(1);

/// During a long backlog, several fetchers must have this gain to be worth their connections.
const MIN_USEFUL_GAIN: f64 = 1.1;

/// Without a long backlog, they end below this gain, at which one connection has capacity to spare.
const CAUGHT_UP_GAIN: f64 = 0.8;

/// From this gain on, an attempt counts as a success.
const SUCCESSFUL_GAIN: f64 = 2.0;

/// The state of one broker. It has no lock and reads no clock.
pub(super) struct ScalingRule {
    phase: ScalingPhase,
    sample: Sample,
    /// The bytes of consecutive large responses. While it is 0, no backlog is being measured.
    streak_bytes: usize,
    /// The most bytes per second that one connection has carried in this backlog.
    capacity: f64,
    /// The last measured size of a message, in bytes.
    message_size: f64,
    largest_chunk: usize,
    /// The pause after the last attempt, which doubles if the next one fails too.
    pause: Duration,
    next_attempt: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScalingPhase {
    One,
    Opening,
    Several,
}

/// Why a broker returns to one fetcher.
#[derive(Clone, Copy, Debug)]
pub(super) enum ScalingEnd {
    /// The backlog has ended.
    CaughtUp,
    /// The member rebalances, or has its maximum of fetchers. The next attempt can follow after this time.
    Postponed(Duration),
    /// The application, the broker or the network is the limit.
    NoGain,
    /// A further connection has broken, or has yielded to a necessary one.
    Lost,
    /// A further connection could not be opened.
    NoConnection,
}

/// The responses and their *chunks* (the pieces that go into the queues of the streams) since the last decision.
struct Sample {
    since: Instant,
    bytes: usize,
    messages: u64,
    /// The duration of the requests.
    busy: Duration,
    /// The queues that have received a chunk.
    queues: HashSet<QueueId>,
    /// The number of chunks, except for the first of each queue, because even a slow stream waits for that one.
    chunks: usize,
    /// The number of those chunks for which the stream has waited.
    awaited: usize,
}

impl ScalingRule {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            phase: ScalingPhase::One,
            sample: Sample::new(now),
            streak_bytes: 0,
            capacity: 0.0,
            message_size: 0.0,
            largest_chunk: 0,
            pause: Duration::ZERO,
            next_attempt: now,
        }
    }

    pub(super) fn phase(&self) -> ScalingPhase {
        self.phase
    }

    /// Whether the first fetcher must delay its next request.
    pub(super) fn delays_fetch(&self, now: Instant) -> bool {
        // `on_response` began a new sample just before the decision to open connections.
        let decided_at = self.sample.since;
        self.phase == ScalingPhase::Opening && now < decided_at + MAX_FETCH_DELAY
    }

    /// Records that a request begins. Returns the size limit for its response, while a decision is pending.
    ///
    /// We decide only between responses, so the first ones must be short. The limit is the sum of the large responses
    /// so far, and so grows as 3, 3, 6, 12 MiB.
    pub(super) fn on_request(&mut self, now: Instant) -> Option<usize> {
        // This request may begin a new backlog, to which the old measurements do not apply.
        if self.phase == ScalingPhase::One && self.streak_bytes == 0 {
            self.sample = Sample::new(now);
            self.capacity = 0.0;
            self.largest_chunk = 0;
        }
        let is_undecided = self.phase != ScalingPhase::Several && self.next_attempt <= now;
        is_undecided.then_some(self.streak_bytes.max(MAX_FIRST_RESPONSE))
    }

    /// Records a chunk for `queue`. It `is_awaited` if the stream is waiting for messages.
    pub(super) fn on_chunk(
        &mut self,
        queue: QueueId,
        bytes: usize,
        messages: u64,
        is_awaited: bool,
    ) {
        let sample = &mut self.sample;
        sample.bytes = sample.bytes.saturating_add(bytes);
        sample.messages = sample.messages.saturating_add(messages);
        let is_first_of_queue = sample.queues.insert(queue);
        if !is_first_of_queue {
            sample.chunks += 1;
            sample.awaited += usize::from(is_awaited);
        }
        self.message_size = sample.bytes as f64 / sample.messages.max(1) as f64;
        self.largest_chunk = self.largest_chunk.max(bytes);
    }

    /// Records a response, and returns whether the only connection limits the speed.
    ///
    /// The caller then reports the [backlog](Self::on_backlog).
    pub(super) fn on_response(&mut self, bytes: usize, took: Duration, now: Instant) -> bool {
        // Up to one second, this tests the size of the response. After that, it tests the bytes per second.
        let is_small = (bytes as f64) < LARGE_RESPONSE as f64 * took.as_secs_f64().max(1.0);
        if is_small || now < self.next_attempt {
            self.streak_bytes = 0;
            return false;
        }
        self.streak_bytes = self.streak_bytes.saturating_add(bytes);
        self.capacity = self.capacity.max(bytes as f64 / took.as_secs_f64());
        self.sample.busy += took;
        let time = now - self.sample.since;
        let has_enough_data = time >= MIN_TRIAL_TIME && self.sample.chunks >= 2;
        if self.phase != ScalingPhase::One || !has_enough_data {
            return false;
        }
        let sample = mem::replace(&mut self.sample, Sample::new(now));
        let is_fetcher_busy = sample.busy >= time * 3 / 4;
        // A third is enough: small chunks can arrive together, and even a fast stream waits only for the first.
        let are_streams_waiting = sample.awaited * 3 >= sample.chunks;
        is_fetcher_busy && are_streams_waiting
    }

    /// Begins an attempt if the backlog is long and can be divided. Returns whether connections must be opened.
    pub(super) fn on_backlog(&mut self, backlog: BrokerBacklog) -> bool {
        if self.phase == ScalingPhase::One && backlog.partitions > 1 && self.is_long(backlog) {
            self.phase = ScalingPhase::Opening;
        }
        self.phase == ScalingPhase::Opening
    }

    /// Records that the further fetchers are running.
    pub(super) fn on_open(&mut self, now: Instant) {
        if self.phase == ScalingPhase::Opening {
            self.phase = ScalingPhase::Several;
            self.sample = Sample::new(now);
        }
    }

    /// Ends several fetchers if one would suffice.
    pub(super) fn review(&mut self, backlog: BrokerBacklog, now: Instant) {
        let time = now - self.sample.since;
        let bytes_of_one_fetcher = self.capacity * time.as_secs_f64();
        // Each of up to four fetchers can have a chunk under way, so a short sample would understate the gain.
        let has_enough_data =
            time >= MIN_REVIEW_TIME && bytes_of_one_fetcher >= 4.0 * self.largest_chunk as f64;
        if self.phase != ScalingPhase::Several || !has_enough_data {
            return;
        }
        let gain = self.sample.bytes as f64 / bytes_of_one_fetcher;
        self.sample = Sample::new(now);
        if self.is_long(backlog) && gain < MIN_USEFUL_GAIN {
            self.end(ScalingEnd::NoGain, now);
        } else if gain < CAUGHT_UP_GAIN {
            self.end(ScalingEnd::CaughtUp, now);
        } else if gain >= SUCCESSFUL_GAIN {
            // Even useful connections end as `Lost`, as when `connections.max.reauth.ms` expires their login. If each
            // such end doubled the pause, a long backlog would have one fetcher most of the time.
            self.pause = Duration::ZERO;
        }
    }

    /// Whether one connection would need more than `LONG_BACKLOG` to fetch `backlog`.
    pub(super) fn is_long(&self, backlog: BrokerBacklog) -> bool {
        backlog.messages as f64 * self.message_size > self.capacity * LONG_BACKLOG.as_secs_f64()
    }

    /// Records a throttle time. One quota covers all connections of a client, so further ones cannot help.
    pub(super) fn on_throttle(&mut self, now: Instant) {
        self.end(ScalingEnd::NoGain, now);
        self.next_attempt = self.next_attempt.max(now + THROTTLE_PAUSE);
    }

    /// Returns to one fetcher. Each further attempt without success doubles the pause.
    pub(super) fn end(&mut self, ending: ScalingEnd, now: Instant) {
        if self.phase == ScalingPhase::One {
            return;
        }
        self.phase = ScalingPhase::One;
        self.streak_bytes = 0;
        self.pause = match ending {
            ScalingEnd::Postponed(time) => {
                self.next_attempt = now + time;
                return;
            }
            ScalingEnd::CaughtUp => Duration::ZERO,
            ScalingEnd::NoGain => self.doubled_pause(Duration::from_secs(10)),
            ScalingEnd::Lost => self.doubled_pause(Duration::from_mins(1)),
            ScalingEnd::NoConnection => self.doubled_pause(Duration::from_mins(5)),
        };
        self.next_attempt = now + self.pause;
    }

    fn doubled_pause(&self, min: Duration) -> Duration {
        (self.pause * 2).clamp(min, MAX_PAUSE)
    }
}

impl Sample {
    fn new(since: Instant) -> Self {
        Self {
            since,
            bytes: 0,
            messages: 0,
            busy: Duration::ZERO,
            queues: HashSet::new(),
            chunks: 0,
            awaited: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::queue::ChunkQueue;

    use super::*;

    #[test]
    fn attempts_without_gain_become_rare() {
        // The network carries 3 MiB a second over any number of connections.
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let (mut rule, queue) = (ScalingRule::new(start), ChunkQueue::without_acks(1, 1));
        let backlog = BrokerBacklog {
            partitions: 8,
            messages: u64::MAX,
        };
        let mut attempts = Vec::new();
        for time in 1..2000 {
            let now = start + time * second;
            rule.on_request(now - second);
            (0..3).for_each(|_| rule.on_chunk(queue.id(), 1 << 20, 1000, true));
            if rule.on_response(3 << 20, second, now) && rule.on_backlog(backlog) {
                attempts.push(time);
                rule.on_open(now);
            }
            rule.review(backlog, now);
        }
        assert_eq!(attempts, [1, 13, 35, 77, 159, 321, 643, 1245, 1847]);
    }

    #[test]
    fn a_thin_link_keeps_one_fetcher() {
        for (seconds, is_limit) in [(40, true), (50, false)] {
            let (start, took) = (Instant::now(), Duration::from_secs(seconds));
            let (mut rule, queue) = (ScalingRule::new(start), ChunkQueue::without_acks(1, 1));
            (0..3).for_each(|_| rule.on_chunk(queue.id(), 1 << 20, 1000, true));
            assert_eq!(rule.on_response(3 << 20, took, start + took), is_limit);
        }
    }
}

//! Decides whether a broker has one fetcher or several.
//!
//! ```text
//!  One --- busy, streams wait, long backlog ---> Opening --- all open ---> Several
//!   ^                                               |                         |
//!   +------------------- a pause that depends on the `ScalingEnd` ----------------+
//! ```
//!
//! Several fetchers end when one could carry their load. An empty backlog or a full queue would not show that: with a
//! producer or a handler twice as fast as a connection, the fetchers would start and end forever.

use std::collections::HashSet;
use std::mem;
use std::time::{Duration, Instant};

use crate::fetch::scaling::backlog::BrokerBacklog;
use crate::queue::QueueId;

/// A smaller response is not limited by the broker's send buffer, nor is one with fewer bytes in a second.
///
/// On so thin a link, further fetchers would only discard the message sets that are under way.
const LARGE_RESPONSE: usize = 64 << 10;

/// The limit for the first response of a backlog. One of `fetch.max.bytes` could delay the decision for many seconds.
const FIRST_RESPONSE: usize = 3 << 20;

/// The shortest measurement of one fetcher.
const SHORTEST_TRIAL: Duration = Duration::from_millis(100);

/// The shortest measurement of several fetchers.
const SHORTEST_REVIEW: Duration = Duration::from_secs(2);

/// A backlog that one fetcher reads in less time is not worth the handshakes.
const LONG_BACKLOG: Duration = Duration::from_secs(1);

/// How long the first fetcher waits for the connections. Most of its next response would be for moved partitions.
const LONGEST_DELAY: Duration = Duration::from_millis(500);

/// The longest time between an ending and the next attempt.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);

/// The state of one broker. It has no lock and reads no clock.
pub(super) struct ScalingRule {
    phase: ScalingPhase,
    sample: Sample,
    /// The bytes of consecutive large responses.
    streak: usize,
    /// The most bytes per second that one connection has carried in this backlog.
    capacity: f64,
    /// The last measured size of a message, in bytes.
    message_size: f64,
    largest_chunk: usize,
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

/// The chunks and responses since the last decision.
struct Sample {
    since: Instant,
    bytes: usize,
    messages: u64,
    /// The duration of the requests.
    busy: Duration,
    queues: HashSet<QueueId>,
    /// Without the first one of each queue, for which even a slow stream waits.
    chunks: usize,
    /// The number of those chunks for which the stream has waited.
    awaited: usize,
}

impl ScalingRule {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            phase: ScalingPhase::One,
            sample: Sample::new(now),
            streak: 0,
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
        self.phase == ScalingPhase::Opening && now < self.sample.since + LONGEST_DELAY
    }

    /// Returns the most bytes for the response, if there is a limit. It doubles during a backlog.
    pub(super) fn on_request(&mut self, now: Instant) -> Option<usize> {
        if self.phase == ScalingPhase::One && self.streak == 0 {
            (self.sample, self.capacity, self.largest_chunk) = (Sample::new(now), 0.0, 0);
        }
        let is_undecided = self.phase != ScalingPhase::Several && self.next_attempt <= now;
        is_undecided.then_some(self.streak.max(FIRST_RESPONSE))
    }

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
        if !sample.queues.insert(queue) {
            sample.chunks += 1;
            sample.awaited += usize::from(is_awaited);
        }
        self.message_size = sample.bytes as f64 / sample.messages.max(1) as f64;
        self.largest_chunk = self.largest_chunk.max(bytes);
    }

    /// Returns whether the only connection is the limit. The caller then reports the [backlog](Self::on_backlog).
    pub(super) fn on_response(&mut self, bytes: usize, took: Duration, now: Instant) -> bool {
        let is_small = (bytes as f64) < LARGE_RESPONSE as f64 * took.as_secs_f64().max(1.0);
        if is_small || now < self.next_attempt {
            self.streak = 0;
            return false;
        }
        self.streak = self.streak.saturating_add(bytes);
        self.capacity = self.capacity.max(bytes as f64 / took.as_secs_f64());
        self.sample.busy += took;
        let time = now - self.sample.since;
        if self.phase != ScalingPhase::One || time < SHORTEST_TRIAL || self.sample.chunks < 2 {
            return false;
        }
        let sample = mem::replace(&mut self.sample, Sample::new(now));
        // Several small chunks can arrive together, and even a fast stream waits only for the first.
        sample.busy >= time * 3 / 4 && sample.awaited * 3 >= sample.chunks
    }

    /// Returns whether further connections must be opened.
    pub(super) fn on_backlog(&mut self, backlog: BrokerBacklog) -> bool {
        if self.phase == ScalingPhase::One && backlog.partitions > 1 && self.is_long(backlog) {
            self.phase = ScalingPhase::Opening;
        }
        self.phase == ScalingPhase::Opening
    }

    pub(super) fn on_open(&mut self, now: Instant) {
        if self.phase == ScalingPhase::Opening {
            (self.phase, self.sample) = (ScalingPhase::Several, Sample::new(now));
        }
    }

    /// Ends several fetchers if one would suffice.
    pub(super) fn review(&mut self, backlog: BrokerBacklog, now: Instant) {
        let time = now - self.sample.since;
        let of_one = self.capacity * time.as_secs_f64();
        // Each fetcher can have a chunk under way, which the sample lacks.
        let is_exact = time >= SHORTEST_REVIEW && of_one >= 4.0 * self.largest_chunk as f64;
        if self.phase != ScalingPhase::Several || !is_exact {
            return;
        }
        let gain = mem::replace(&mut self.sample, Sample::new(now)).bytes as f64 / of_one;
        if self.is_long(backlog) && gain < 1.1 {
            self.end(ScalingEnd::NoGain, now);
        } else if gain < 0.8 {
            self.end(ScalingEnd::CaughtUp, now);
        } else if gain >= 2.0 {
            // The attempt has succeeded. Otherwise each renewal of a login would double the pause.
            self.pause = Duration::ZERO;
        }
    }

    pub(super) fn is_long(&self, backlog: BrokerBacklog) -> bool {
        backlog.messages as f64 * self.message_size > self.capacity * LONG_BACKLOG.as_secs_f64()
    }

    /// Records a throttle time. One quota covers all connections of a client.
    pub(super) fn on_throttle(&mut self, now: Instant) {
        self.end(ScalingEnd::NoGain, now);
        self.next_attempt = self.next_attempt.max(now + Duration::from_secs(60));
    }

    /// Returns to one fetcher. Each further attempt without success doubles the pause.
    pub(super) fn end(&mut self, ending: ScalingEnd, now: Instant) {
        if mem::replace(&mut self.phase, ScalingPhase::One) == ScalingPhase::One {
            return;
        }
        self.streak = 0;
        let doubled = |least| (self.pause * 2).clamp(Duration::from_secs(least), LONGEST_PAUSE);
        self.pause = match ending {
            ScalingEnd::Postponed(time) => {
                self.next_attempt = now + time;
                return;
            }
            ScalingEnd::CaughtUp => Duration::ZERO,
            ScalingEnd::NoGain => doubled(10),
            ScalingEnd::Lost => doubled(60),
            ScalingEnd::NoConnection => doubled(300),
        };
        self.next_attempt = now + self.pause;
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

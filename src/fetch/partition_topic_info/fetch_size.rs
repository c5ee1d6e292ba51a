//! Enlarges the fetches of a partition with a backlog, if that makes them faster.
//!
//! Each fetch begins with a wait: for the round trip, and for the broker's search in the log. Larger fetches wait less
//! often, but leave the CPU's cache and delay other partitions. So the size grows only while the wait is the bottleneck.

use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use crate::config::ConsumerConfig;
use crate::fetch::chunk_queue::StreamPace;

/// The largest size.
const MAX_BYTES: i32 = 8 << 20;

/// The queue must have room for this many message sets, so that the stream reads some while others arrive.
const SETS_IN_QUEUE: usize = 8;

/// A wait up to this time costs less than the cache misses of a larger fetch.
const SHORT_WAIT: Duration = Duration::from_micros(200);

/// The size grows until a fetch takes this many times as long as its wait.
const WAITS_IN_FETCH: u32 = 8;

/// The longest time for which a large fetch may delay new messages of other partitions.
const LONGEST_FETCH: Duration = Duration::from_secs(1);

/// The bytes to request for a partition. 0 before the first full message set.
#[derive(Debug, Default)]
pub(crate) struct FetchSize(AtomicI32);

/// The time from a request to the start and to the end of its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchTimes {
    pub(crate) wait: Duration,
    pub(crate) total: Duration,
}

impl FetchSize {
    /// Returns the size, which is at least `configured`.
    pub(crate) fn bytes(&self, configured: i32) -> i32 {
        self.0.load(Ordering::Relaxed).max(configured)
    }

    /// Doubles, keeps or halves the size after a full message set. `room` is the size of the stream's queue.
    pub(crate) fn adapt(
        &self,
        config: &ConsumerConfig,
        times: FetchTimes,
        pace: StreamPace,
        room: usize,
    ) {
        if config.is_fetch_size_explicit() {
            return;
        }
        let FetchTimes { wait, total } = times;
        let longest = LONGEST_FETCH.min(config.socket_timeout() / 2);
        let costly = SHORT_WAIT.max(total / WAITS_IN_FETCH);
        // Every stream waits for its first set. The size is 0 then, so it does not grow.
        let mut size = self.0.load(Ordering::Relaxed);
        if pace == StreamPace::Lagging || wait < costly / 2 || total > longest {
            size /= 2;
        } else if pace == StreamPace::Waiting && wait > costly && total < longest / 2 {
            size = size.saturating_mul(2);
        }
        let most = i32::try_from(room / SETS_IN_QUEUE).map_or(MAX_BYTES, |it| it.min(MAX_BYTES));
        self.0.store(
            size.min(most).max(config.fetch_message_max_bytes()),
            Ordering::Relaxed,
        );
    }

    /// Returns to the configured size.
    pub(crate) fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::StreamPace::{Lagging, Reading, Waiting};
    use super::*;
    use crate::context::Context;

    /// Wait and total time in microseconds, and the pace of the stream.
    type Fetch = (u64, u64, StreamPace);

    const LONG_LINK: Fetch = (50_000, 100_000, Waiting);

    /// Returns the size in MiB after each fetch, for a queue of `room` MiB.
    fn sizes(properties: &[(&str, &str)], room: usize, fetches: &[Fetch]) -> Vec<i32> {
        let config = Context::with(properties).0.config;
        let size = FetchSize::default();
        let adapt = |&(wait, total, pace): &Fetch| {
            let [wait, total] = [wait, total].map(Duration::from_micros);
            size.adapt(&config, FetchTimes { wait, total }, pace, room << 20);
            size.bytes(config.fetch_message_max_bytes()) >> 20
        };
        fetches.iter().map(adapt).collect()
    }

    #[test]
    fn grows_within_its_limits_on_a_long_link() {
        assert_eq!(sizes(&[], 1024, &[LONG_LINK; 5]), [1, 2, 4, 8, 8]);
        assert_eq!(sizes(&[], 16, &[LONG_LINK; 3]), [1, 2, 2]);
        assert_eq!(sizes(&[], 1, &[LONG_LINK; 3]), [1, 1, 1]);
    }

    #[test]
    fn explicit_size_or_short_timeout_prevents_growth() {
        for property in [
            ("fetch.message.max.bytes", "1048576"),
            ("socket.timeout.ms", "300"),
        ] {
            assert_eq!(sizes(&[property], 64, &[LONG_LINK; 3]), [1, 1, 1]);
        }
    }

    #[test]
    fn grows_only_while_the_wait_is_the_bottleneck() {
        for (fetch, expected) in [
            ((50_000, 100_000, Reading), 4),
            ((50_000, 100_000, Lagging), 2),
            ((10_000, 100_000, Waiting), 4),
            ((5_000, 100_000, Waiting), 2),
            ((400, 800, Waiting), 8),
            ((80, 160, Waiting), 2),
            ((300_000, 600_000, Waiting), 4),
            ((600_000, 1_200_000, Waiting), 2),
        ] {
            let sizes = sizes(&[], 64, &[LONG_LINK, LONG_LINK, LONG_LINK, fetch]);
            assert_eq!(sizes, [1, 2, 4, expected], "{fetch:?}");
        }
    }
}

//! Enlarges the fetches of a partition with a backlog, if that makes them faster.
//!
//! Each fetch begins with a wait: for the round trip, and for the broker's search in the log. Larger fetches wait less
//! often, but delay other partitions, and fill the queue of a slow stream. So they grow only while the stream waits.

use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use crate::config::ConsumerConfig;

/// The largest size.
const MAX_BYTES: i32 = 8 << 20;

/// The queue must have room for this many message sets, so that the stream reads some while others arrive.
const SETS_IN_QUEUE: usize = 8;

/// The size grows until a fetch takes this many times as long as its wait.
const WAITS_IN_FETCH: u32 = 64;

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

/// How well a stream kept up with a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StreamProgress {
    /// Whether earlier message sets were still in its queue at its first chunk of the response.
    pub(crate) is_lagging: bool,
    /// The number of chunks of the response for which it waited.
    pub(crate) waits: u32,
}

impl FetchSize {
    /// Returns the size, which is at least `configured`.
    pub(crate) fn bytes(&self, configured: i32) -> i32 {
        self.0.load(Ordering::Relaxed).max(configured)
    }

    /// Adapts the size after a full message set. `room` is the size of the stream's queue.
    ///
    /// The size doubles for each wait of the stream, as long as the fetch stays within its target time.
    pub(crate) fn adapt(
        &self,
        config: &ConsumerConfig,
        times: FetchTimes,
        stream: StreamProgress,
        room: usize,
    ) {
        if config.is_fetch_size_explicit() {
            return;
        }
        let FetchTimes { wait, total } = times;
        let longest = LONGEST_FETCH.min(config.socket_timeout() / 2);
        let target = wait.saturating_mul(WAITS_IN_FETCH).min(longest / 2);
        let mut size = self.bytes(config.fetch_message_max_bytes());
        if stream.is_lagging || total > target * 2 {
            size /= 2;
        } else {
            // Even a slow stream waits for the first set of a backlog.
            let is_first = self.0.load(Ordering::Relaxed) == 0;
            let waits = stream.waits.saturating_sub(u32::from(is_first));
            let in_time = (target.as_micros() / total.as_micros().max(1)).checked_ilog2();
            size = size.saturating_mul(2_i32.saturating_pow(waits.min(in_time.unwrap_or(0))));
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
    use super::*;
    use crate::context::Context;

    /// Wait and total time in microseconds, whether the stream lags, and how often it waited.
    type Fetch = (u64, u64, bool, u32);

    const LONG_LINK: Fetch = (50_000, 100_000, false, 1);

    /// Returns the size in MiB after each fetch, for a queue of `room` MiB.
    fn sizes(properties: &[(&str, &str)], room: usize, fetches: &[Fetch]) -> Vec<i32> {
        let config = Context::with(properties).0.config;
        let size = FetchSize::default();
        let adapt = |&(wait, total, is_lagging, waits): &Fetch| {
            let [wait, total] = [wait, total].map(Duration::from_micros);
            size.adapt(
                &config,
                FetchTimes { wait, total },
                StreamProgress { is_lagging, waits },
                room << 20,
            );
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
    fn doubles_for_each_wait_except_the_first() {
        for (waits, expected) in [(0, 1), (1, 1), (2, 2), (3, 4), (4, 8), (u32::MAX, 8)] {
            assert_eq!(sizes(&[], 64, &[(1_000, 4_000, false, waits)]), [expected]);
        }
    }

    #[test]
    fn grows_only_while_the_wait_is_the_bottleneck() {
        for (fetch, expected) in [
            ((50_000, 100_000, false, 0), 4),
            ((50_000, 100_000, true, 9), 2),
            ((1_000, 100_000, false, 9), 4),
            ((500, 100_000, false, 9), 2),
            ((80, 800, false, 1), 8),
            ((0, 0, false, 9), 4),
            ((300_000, 600_000, false, 9), 4),
            ((600_000, 1_200_000, false, 9), 2),
        ] {
            let sizes = sizes(&[], 64, &[LONG_LINK, LONG_LINK, LONG_LINK, fetch]);
            assert_eq!(sizes, [1, 2, 4, expected], "{fetch:?}");
        }
    }
}

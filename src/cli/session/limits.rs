//! Limits the messages of a run, and the time without one.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use kafka_zk_consumer::BatchLimits;
use parking_lot::Mutex;

/// Bytes that make a batch full. Its messages keep their buffers, which `queued.max.bytes` does not count.
const BATCH_BYTES: usize = 1024 * 1024;

/// Returns the limits for a batch of up to `messages`, or fewer large ones.
pub(crate) const fn batch_limits(messages: usize, wait: Duration) -> BatchLimits {
    BatchLimits {
        wait,
        fill: false,
        messages: Some(messages),
        bytes: BATCH_BYTES,
    }
}

/// Number of messages that all streams together can still deliver.
#[derive(Debug)]
pub(crate) struct MessageLimit {
    /// `None` without a limit.
    remaining: Option<Mutex<u64>>,
}

impl MessageLimit {
    pub(crate) fn new(messages: Option<u64>) -> Self {
        Self {
            remaining: messages.map(Mutex::new),
        }
    }

    /// Returns `batch`, or the number of messages left if that is smaller. Does not claim them.
    pub(crate) fn at_most(&self, batch: usize) -> usize {
        let remaining = self.remaining.as_ref();
        remaining.map_or(batch, |remaining| bounded(batch, *remaining.lock()))
    }

    /// Claims up to `batch` messages and returns their number.
    pub(crate) fn claim(&self, batch: usize) -> usize {
        let Some(remaining) = &self.remaining else {
            return batch;
        };
        let mut remaining = remaining.lock();
        let granted = bounded(batch, *remaining);
        *remaining = remaining.saturating_sub(u64::try_from(granted).unwrap_or(u64::MAX));
        granted
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.at_most(1) == 0
    }
}

pub(crate) fn bounded(batch: usize, remaining: u64) -> usize {
    usize::try_from(remaining).map_or(batch, |remaining| remaining.min(batch))
}

/// Measures the time since any stream had a message.
#[derive(Debug)]
pub(crate) struct IdleTimeout {
    /// `None` waits forever.
    timeout: Option<Duration>,
    last_message: Mutex<Instant>,
    /// Number of streams that are processing messages.
    busy: AtomicUsize,
}

impl IdleTimeout {
    /// Longest wait before a thread checks whether the run has ended.
    const SLICE: Duration = Duration::from_millis(100);

    pub(crate) fn new(timeout: Option<Duration>) -> Self {
        Self {
            timeout,
            last_message: Mutex::new(Instant::now()),
            busy: AtomicUsize::new(0),
        }
    }

    /// Returns the longest time that a stream may wait for a message before the next check.
    pub(crate) fn poll_interval(&self) -> Duration {
        let shortest = Duration::from_millis(1);
        self.timeout
            .map_or(Self::SLICE, |timeout| timeout.clamp(shortest, Self::SLICE))
    }

    /// Processes messages. The time for it does not count as idle.
    pub(crate) fn while_busy<T>(&self, work: impl FnOnce() -> T) -> T {
        self.busy.fetch_add(1, Ordering::SeqCst);
        let result = work();
        self.restart();
        self.busy.fetch_sub(1, Ordering::SeqCst);
        result
    }

    /// Restarts the measurement, for example after a message.
    pub(crate) fn restart(&self) {
        *self.last_message.lock() = Instant::now();
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.has_expired_for(Duration::ZERO)
    }

    /// Returns whether the timeout and then the time `extra` have passed without a message.
    pub(crate) fn has_expired_for(&self, extra: Duration) -> bool {
        let is_busy = self.busy.load(Ordering::SeqCst) > 0;
        let idle = self.last_message.lock().elapsed();
        !is_busy && self.timeout.is_some_and(|timeout| idle >= timeout + extra)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn concurrent_claims_do_not_exceed_the_limit() {
        let message_limit = MessageLimit::new(Some(1_000));
        let claim_all = || -> usize {
            std::iter::repeat_with(|| message_limit.claim(7))
                .take_while(|granted| *granted > 0)
                .sum()
        };
        let total: usize = thread::scope(|scope| {
            let threads: Vec<_> = (0..4).map(|_| scope.spawn(claim_all)).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap())
                .sum()
        });
        assert_eq!(total, 1_000);
        assert!(message_limit.is_spent());
        assert_eq!(message_limit.at_most(7), 0);
    }

    #[test]
    #[cfg(feature = "embedded")]
    fn two_large_messages_fill_a_batch() {
        use kafka_zk_consumer::configuration::AutoOffsetReset;
        use kafka_zk_consumer::embedded::EmbeddedCluster;
        use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
        let cluster = EmbeddedCluster::builder().topic("t", 1, 1).start().unwrap();
        for _ in 0..3 {
            cluster.produce("t", 0, ["x".repeat(800_000)]).unwrap();
        }
        let config = ConsumerConfig::builder()
            .zookeeper_connect(cluster.connect_string())
            .group_id("g")
            .auto_offset_reset(AutoOffsetReset::Smallest);
        let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
        let mut stream = connector.create_message_stream("t").unwrap();
        // Without `fill`, the result would depend on the speed of the fetcher.
        let limits = BatchLimits {
            fill: true,
            ..batch_limits(3, Duration::from_mins(2))
        };
        assert_eq!(stream.next_batch(limits).unwrap().unwrap().len(), 2);
    }

    #[test]
    fn grants_everything_without_a_limit() {
        let message_limit = MessageLimit::new(None);
        assert_eq!((message_limit.claim(7), message_limit.at_most(9)), (7, 9));
        assert!(!message_limit.is_spent());
    }

    #[test]
    fn a_busy_stream_is_not_idle() {
        let idle = IdleTimeout::new(Some(Duration::ZERO));
        assert!(idle.has_expired());
        idle.while_busy(|| assert!(!idle.has_expired()));
        assert!(idle.has_expired());
        assert!(!IdleTimeout::new(None).has_expired());
        assert!(!IdleTimeout::new(Some(Duration::from_hours(1))).has_expired());
    }
}

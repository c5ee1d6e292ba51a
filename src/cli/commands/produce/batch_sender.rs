//! Sends a batch until the leaders have acknowledged all of it.

use std::collections::{BTreeMap, HashSet};
use std::iter;
use std::time::{Duration, Instant};

use kafka_zk_consumer::protocol::MessageFormat;

use crate::cli::commands::produce::line_batch::{EncodedSet, LineBatch, SizeLimits};
use crate::cli::commands::produce::producer::{FailureKind, Producer, SendFailure, chain};
use crate::cli::commands::produce::send_window::SendWindow;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::message_progress::MessageProgress;
use crate::cli::printable::printable;

/// How long a batch is retried without any acknowledgement. Far longer than the session of a killed broker.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) const BACKOFF: Duration = Duration::from_millis(250);

/// Maximum bytes of a message set. The lowest default of `message.max.bytes` is 1,000,000.
const LARGEST_SET: usize = 990_000;

/// Sends one message set of each partition at a time. With more in flight, a retry would change the order.
pub(super) struct BatchSender<'a> {
    producer: Producer,
    /// Maximum number of retries of a batch. `None` limits only their time.
    pub(super) retries: Option<usize>,
    /// Keys use the default partitioner, because no option selects one.
    pub(super) has_default_partitioner: bool,
    window: SendWindow,
    /// Falls when a broker refuses a set as too large.
    largest_set: usize,
    /// The warning about the version of the brokers was logged.
    has_warned: bool,
    produced: u64,
    progress: MessageProgress,
    ending: &'a Ending,
}

impl<'a> BatchSender<'a> {
    pub(super) fn new(producer: Producer, progress: MessageProgress, ending: &'a Ending) -> Self {
        Self {
            producer,
            retries: None,
            has_default_partitioner: false,
            window: SendWindow::default(),
            largest_set: LARGEST_SET,
            has_warned: false,
            produced: 0,
            progress,
            ending,
        }
    }

    /// Returns the number of acknowledged messages.
    pub(super) fn produced(&self) -> u64 {
        self.produced
    }

    pub(super) fn partitions(&self) -> Vec<i32> {
        self.producer.partitions()
    }

    /// Returns the limits that are likely to apply after another `bytes` were sent.
    pub(super) fn limits_after(&self, bytes: usize) -> SizeLimits {
        SizeLimits {
            set: self.largest_set,
            total: self.window.bytes_after(bytes),
        }
    }

    /// Sends all messages. Fails after a permanent error, too many retries, or [`DELIVERY_TIMEOUT`].
    pub(super) fn send(&mut self, mut batch: LineBatch<'_>) -> Result<(), ExitError> {
        let (mut retries, mut since) = (0, Instant::now());
        let mut reported = HashSet::new();
        while !batch.is_empty() {
            // A signal would not end the wait of a request.
            if !self.await_quota() {
                return Err(not_appended(
                    batch.len(),
                    "interrupted during the wait for a quota",
                ));
            }
            let before = self.produced;
            let failure = self.send_once(&mut batch)?;
            if self.produced > before {
                since = Instant::now();
            }
            let Some(failure) = failure else {
                continue;
            };
            let is_last = since.elapsed() >= DELIVERY_TIMEOUT || self.retries == Some(retries);
            let is_hopeless = !failure.kind.is_retriable() || is_last;
            if is_hopeless || !self.ending.pause(BACKOFF) || !self.await_quota() {
                return Err(not_appended(batch.len(), &failure.reason));
            }
            let refreshed = self.producer.refresh().err();
            let refreshed = refreshed.map(|it| format!("cannot find the leaders: {}", chain(&it)));
            let refused = format!("retrying: {}", failure.reason);
            for warning in iter::once(refused).chain(refreshed) {
                if !reported.contains(&warning) {
                    log::warn!("{warning}");
                    reported.insert(warning);
                }
            }
            retries += 1;
        }
        Ok(())
    }

    /// Waits for the throttle time. Returns `false` after a signal.
    fn await_quota(&self) -> bool {
        let time = self.producer.throttle_time();
        time.is_none_or(|time| self.ending.pause(time))
    }

    /// Sends the next sets, and removes acknowledged ones. Returns the worst failure that smaller sets cannot fix.
    fn send_once(&mut self, batch: &mut LineBatch<'_>) -> Result<Option<SendFailure>, ExitError> {
        let sets = batch.next_sets(SizeLimits {
            set: self.largest_set,
            total: self.window.bytes(),
        });
        let mut sets = sets.map_err(|error| ExitError::runtime("making messages", &error))?;
        let mut failures = self.send_sets(&sets);
        self.warn_of_version(batch);
        failures.retain_mut(|failure| match sets.remove(&failure.partition) {
            Some(set) if failure.kind == FailureKind::TooLarge => {
                self.largest_set = self.largest_set.min(set.bytes / 2);
                failure.reason = format!("line {}: {}", set.first_line, failure.reason);
                set.messages == 1
            }
            _ => true,
        });
        for (partition, set) in sets {
            batch.acknowledge(partition);
            self.produced += set.messages as u64;
            self.progress.add(set.messages as u64);
        }
        Ok(failures.into_iter().min_by_key(|it| it.kind.is_retriable()))
    }

    /// Sends the sets, and adapts the window to the result.
    fn send_sets(&mut self, sets: &BTreeMap<i32, EncodedSet>) -> Vec<SendFailure> {
        let bytes = sets.values().map(|it| it.bytes).sum();
        let sets = sets.iter().map(|(number, it)| (*number, it.set.clone()));
        let began = Instant::now();
        let failures = self.producer.send(sets.collect());
        if failures.iter().any(|it| it.kind == FailureKind::Lost) {
            self.window.on_loss(bytes);
        } else if failures.is_empty() {
            let throttle = self.producer.throttle_time().unwrap_or_default();
            self.window.on_responses(bytes, began.elapsed() + throttle);
        }
        failures
    }

    /// Warns once if the version of the brokers does not suit the messages.
    fn warn_of_version(&mut self, batch: &LineBatch<'_>) {
        let has_hashed = batch.has_keys && self.has_default_partitioner;
        let warning = match self.producer.message_format() {
            Some(MessageFormat::V0) if batch.has_timestamps => {
                "brokers before Kafka 0.10 cannot store timestamps; the messages are written without them"
            }
            Some(format) if format > MessageFormat::V0 && has_hashed => {
                "keys select their partitions as in Kafka 0.8; pass --partitioner murmur2 to match \
                 Java's producer, crc32 to match librdkafka, or hash-code to keep this"
            }
            _ => return,
        };
        if !std::mem::replace(&mut self.has_warned, true) {
            log::warn!("{warning}");
        }
    }
}

fn not_appended(count: usize, reason: &str) -> ExitError {
    let noun = if count == 1 { "message" } else { "messages" };
    ExitError::Runtime(format!(
        "{count} {noun} not appended: {}",
        printable(reason)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_for_one_message_uses_the_singular() {
        for (count, expected) in [
            (1, "1 message not appended: timeout"),
            (2, "2 messages not appended: timeout"),
        ] {
            let error = not_appended(count, "timeout");
            assert!(matches!(error, ExitError::Runtime(text) if text == expected));
        }
    }
}

//! Sends a batch until the leaders have acknowledged all of it.

use std::collections::{BTreeMap, HashSet};
use std::iter;
use std::mem;
use std::time::Duration;

use crate::error::Error;
use crate::producer::message_batch::{EncodedSet, MessageBatch, SizeLimits};
use crate::producer::send_deadline::SendDeadline;
use crate::producer::send_failure::{FailureKind, SendFailure};
use crate::producer::topic_leaders::{BACKOFF, TopicLeaders};
use crate::protocol::MessageFormat;
use crate::sync;
use crate::thread::Stopper;

/// Maximum bytes of a message set. The lowest default of `message.max.bytes` is 1,000,000.
const LARGEST_SET: usize = 990_000;

/// The least time for a lookup during a doubt. Only a response ends the doubt, so this must suit a slow cluster.
const DOUBT_LOOKUP: Duration = Duration::from_secs(6);

/// Sends one message set of each partition at a time. With more in flight, a retry would change the order.
pub struct BatchSender {
    leaders: TopicLeaders,
    /// How long a batch may take without any acknowledgement.
    pub(super) timeout: Duration,
    /// Maximum number of retries of a batch. `None` limits only their time.
    pub retries: Option<usize>,
    /// Whether to divide a set until its invalid message is alone. That appends the messages before it.
    pub(super) finds_invalid_message: bool,
    window: SendWindow,
    /// Falls when a broker refuses a set as too large.
    largest_set: usize,
    /// The warning about timestamps was logged.
    has_warned: bool,
}

/// Receives the progress of a [`BatchSender`], and can end its waits.
pub trait SendObserver {
    /// Waits for `time`. Returns `false` to give up the batch.
    fn pause(&self, time: Duration) -> bool;

    /// Called when a leader has stored this number of messages.
    fn on_acknowledged(&mut self, messages: usize);

    /// Reports a problem that does not end the batch.
    fn warn(&self, text: &str);
}

/// Why a batch still has messages.
#[derive(Debug)]
pub enum BatchError {
    /// The messages cannot be encoded.
    Encoding(Error),
    /// The observer has ended the wait for a quota.
    Interrupted,
    /// A final failure, or the last temporary one.
    Failed(SendFailure),
}

impl BatchSender {
    /// Creates a sender that gives a batch up after `timeout` without an acknowledgement.
    pub fn new(leaders: TopicLeaders, timeout: Duration) -> Self {
        Self {
            leaders,
            timeout,
            retries: None,
            finds_invalid_message: false,
            window: SendWindow::default(),
            largest_set: LARGEST_SET,
            has_warned: false,
        }
    }

    /// Returns the known leaders of the topic.
    pub fn leaders(&self) -> &TopicLeaders {
        &self.leaders
    }

    /// Returns the limits that are likely to apply after another `bytes` were sent.
    pub fn limits_after(&self, bytes: usize) -> SizeLimits {
        SizeLimits {
            set: self.largest_set,
            total: self.window.bytes_after(bytes),
        }
    }

    /// Sends all messages. Fails after a permanent error, too many retries, or the timeout.
    pub fn send(
        &mut self,
        batch: &mut MessageBatch<'_>,
        observer: &mut dyn SendObserver,
    ) -> Result<(), BatchError> {
        if batch.hashes_keys() {
            self.leaders.keys.set_used();
        }
        let mut deadline = SendDeadline::new(sync::now(), self.timeout);
        // The known leaders may still work, so they keep half of the time.
        if self.leaders.is_stale(batch.keyless_total() > 0)
            && let Err(error) = self.leaders.refresh(deadline.timeout() / 2)
        {
            debug!("cannot find the leaders: {}", error.chain());
        }
        self.await_key_partitions(batch, &mut deadline, observer)?;
        batch.set_partitions(self.leaders.partitions(), self.leaders.keyless_partitions());
        let (mut retries, mut reported) = (0, HashSet::new());
        while !batch.is_empty() {
            // The observer could not end this wait within a request.
            if !self.await_quota(&mut deadline, observer) {
                return Err(BatchError::Interrupted);
            }
            let Some(failure) = self.send_once(batch, &mut deadline, observer)? else {
                continue;
            };
            let is_hopeless = !failure.kind.is_retriable() || self.retries == Some(retries);
            if is_hopeless || !self.await_retry(&mut deadline, observer) {
                return Err(BatchError::Failed(failure));
            }
            let lookup = self.leaders.refresh(deadline.remaining(sync::now())).err();
            self.await_key_partitions(batch, &mut deadline, observer)?;
            // A request that the deadline ends at once would hide the cause of the failures.
            let remaining = deadline.remaining(sync::now());
            if remaining < BACKOFF {
                observer.pause(remaining);
                return Err(BatchError::Failed(failure));
            }
            let lookup = lookup.map(|it| format!("cannot find the leaders: {}", it.chain()));
            for warning in iter::once(format!("retrying: {}", failure.reason)).chain(lookup) {
                if !reported.contains(&warning) {
                    observer.warn(&warning);
                    reported.insert(warning);
                }
            }
            self.leave_removed_partitions(batch);
            retries += 1;
        }
        Ok(())
    }

    /// Distributes the batch again if the brokers no longer list one of its partitions.
    ///
    /// No other change moves messages, because a moved message could arrive after a later one.
    fn leave_removed_partitions(&self, batch: &mut MessageBatch<'_>) {
        let partitions = self.leaders.partitions();
        // Keys keep the partitions after the last listed one, but other messages need not wait for them.
        let mut keyless = batch.keyless_partitions().iter();
        let is_omitted = keyless.any(|it| !self.leaders.is_listed(*it));
        if is_omitted || partitions.len() < batch.partitions().len() {
            batch.set_partitions(partitions, self.leaders.keyless_partitions());
        }
    }

    /// Waits until the partitions of keys are known. Fails at the deadline if the brokers still omit one.
    ///
    /// A list such as 0 and 2 does not show the number of partitions, and a hash over it would misplace most keys.
    fn await_key_partitions(
        &mut self,
        batch: &MessageBatch<'_>,
        deadline: &mut SendDeadline,
        observer: &dyn SendObserver,
    ) -> Result<(), BatchError> {
        if !batch.hashes_keys() {
            return Ok(());
        }
        let mut has_warned = false;
        loop {
            self.await_doubt(deadline);
            let Some(omitted) = self.leaders.keys.first_omitted() else {
                return Ok(());
            };
            let reason = format!(
                "the brokers omit {}/{omitted}, so the partitions of keys are unknown; start the missing brokers",
                self.leaders.topic()
            );
            if !self.await_retry(deadline, observer) {
                let failure = SendFailure::new(FailureKind::Temporary, reason);
                return Err(BatchError::Failed(failure));
            }
            if !mem::replace(&mut has_warned, true) {
                observer.warn(&format!("retrying: {reason}"));
            }
            self.find_partitions(deadline.remaining(sync::now()));
        }
    }

    /// Waits until a shorter list of partitions is believed or disproved. The last request begins after the doubt.
    ///
    /// This uses up neither the timeout nor a retry, and the observer cannot interrupt it. Otherwise a topic that is
    /// really smaller could fail the batch.
    fn await_doubt(&mut self, deadline: &mut SendDeadline) {
        let Some(end) = self.leaders.keys.doubt_end() else {
            return;
        };
        let began = sync::now();
        let mut requested = began;
        while requested < end && self.leaders.keys.doubt_end().is_some() {
            Stopper::new().signal().wait(BACKOFF);
            requested = sync::now();
            self.find_partitions(end.saturating_duration_since(requested).max(DOUBT_LOOKUP));
        }
        deadline.postpone(sync::now() - began);
    }

    fn find_partitions(&mut self, limit: Duration) {
        if let Err(error) = self.leaders.refresh(limit) {
            debug!("cannot find the partitions: {}", error.chain());
        }
    }

    /// Waits for the backoff. Returns `false` at the deadline, or if the observer ends the wait.
    fn await_retry(&self, deadline: &mut SendDeadline, observer: &dyn SendObserver) -> bool {
        observer.pause(BACKOFF.min(deadline.remaining(sync::now())))
            && sync::now() < deadline.end()
            && self.await_quota(deadline, observer)
    }

    /// Waits for the throttle time. Returns `false` if the observer ends the wait.
    fn await_quota(&self, deadline: &mut SendDeadline, observer: &dyn SendObserver) -> bool {
        let Some(time) = self.leaders.throttle_time() else {
            return true;
        };
        deadline.postpone(time);
        observer.pause(time)
    }

    /// Sends the next sets, and removes acknowledged ones. Returns the worst failure that smaller sets cannot fix.
    fn send_once(
        &mut self,
        batch: &mut MessageBatch<'_>,
        deadline: &mut SendDeadline,
        observer: &mut dyn SendObserver,
    ) -> Result<Option<SendFailure>, BatchError> {
        let sets = batch.next_sets(SizeLimits {
            set: self.largest_set,
            total: self.window.bytes(),
        });
        let mut sets = sets.map_err(BatchError::Encoding)?;
        let mut failures = Vec::new();
        for (partition, mut failure) in self.send_sets(&sets, deadline) {
            let Some(set) = sets.remove(&partition) else {
                continue;
            };
            match failure.kind {
                FailureKind::TooLarge | FailureKind::InvalidMessage if set.messages == 1 => {
                    failure.message = Some(set.first_number);
                }
                FailureKind::TooLarge => {
                    self.largest_set = self.largest_set.min(set.bytes / 2);
                    continue;
                }
                FailureKind::InvalidMessage if self.finds_invalid_message => {
                    batch.limit_sets(partition, set.messages / 2);
                    continue;
                }
                FailureKind::Headers => failure.message = batch.first_with_headers(partition),
                FailureKind::Unexplained if batch.first_with_headers(partition).is_some() => {
                    failure.reason += "; headers need message.format.version 0.11 or later";
                }
                _ => {}
            }
            failures.push(failure);
        }
        for (partition, set) in sets {
            batch.acknowledge(partition);
            observer.on_acknowledged(set.messages);
        }
        self.warn_of_timestamps(batch, observer);
        let rank = |it: &SendFailure| (it.kind.is_retriable(), it.message.unwrap_or(u64::MAX));
        Ok(failures.into_iter().min_by_key(rank))
    }

    /// Sends the sets, and adapts the window to the result.
    fn send_sets(
        &mut self,
        sets: &BTreeMap<i32, EncodedSet>,
        deadline: &mut SendDeadline,
    ) -> Vec<(i32, SendFailure)> {
        let bytes = sets.values().map(|it| it.bytes).sum();
        let sets = sets.iter().map(|(number, it)| (*number, it.set.clone()));
        let began = sync::now();
        let failures = self.leaders.send(sets.collect(), deadline);
        if failures.iter().any(|(_, it)| it.kind == FailureKind::Lost) {
            self.window.on_loss(bytes);
        } else if failures.is_empty() {
            let throttle = self.leaders.throttle_time().unwrap_or_default();
            self.window
                .on_responses(bytes, sync::now() - began + throttle);
        }
        failures
    }

    fn warn_of_timestamps(&mut self, batch: &MessageBatch<'_>, observer: &dyn SendObserver) {
        let is_old_broker = self.leaders.message_format() == Some(MessageFormat::V0);
        if is_old_broker && batch.has_timestamps && !mem::replace(&mut self.has_warned, true) {
            observer.warn(
                "brokers before Kafka 0.10 cannot store timestamps; the messages are written without them",
            );
        }
    }
}

const MIN_BYTES: usize = 256 << 10;
const FIRST: usize = 512 << 10;
const MAX_BYTES: usize = 8 << 20;

/// Intended duration of a request, far below its timeout.
const TARGET: Duration = Duration::from_secs(1);

/// The maximum bytes in flight, to all leaders together.
///
/// A large window hides the round trip. On a slow link or over a quota, it would cause timeouts and so duplicates.
#[derive(Clone, Copy, Debug)]
struct SendWindow {
    bytes: usize,
    has_lost: bool,
}

impl Default for SendWindow {
    fn default() -> Self {
        Self {
            bytes: FIRST,
            has_lost: false,
        }
    }
}

impl SendWindow {
    fn bytes(self) -> usize {
        self.bytes
    }

    /// Returns the size of the window after `sent` bytes, if their responses arrive quickly.
    fn bytes_after(self, sent: usize) -> usize {
        let growth = if self.has_lost { sent / 128 } else { 2 * sent };
        (sent + growth).clamp(self.bytes, MAX_BYTES)
    }

    /// Records that `sent` bytes took `time`, including the throttle time.
    fn on_responses(&mut self, sent: usize, time: Duration) {
        let possible = sent as u128 * TARGET.as_micros() / time.as_micros().max(1);
        let possible = usize::try_from(possible).unwrap_or(usize::MAX);
        // Small requests take a round trip too, so their rate is not that of the link.
        let least = if time > TARGET { MIN_BYTES } else { self.bytes };
        self.bytes = possible.clamp(least, self.bytes_after(sent));
    }

    /// Records a lost request. A broker closes the connection if one exceeds `socket.request.max.bytes`.
    fn on_loss(&mut self, sent: usize) {
        if sent > MIN_BYTES {
            self.bytes = (sent / 2).clamp(MIN_BYTES, self.bytes);
            self.has_lost = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the window after ten full requests with a round trip of 20 ms.
    fn settled(mut window: SendWindow, bytes_per_milli: usize) -> SendWindow {
        for _ in 0..10 {
            let millis = 20 + window.bytes / bytes_per_milli;
            window.on_responses(window.bytes, Duration::from_millis(millis as u64));
        }
        window
    }

    #[test]
    fn follows_the_speed_of_the_link() {
        let fast = settled(SendWindow::default(), 100_000);
        assert_eq!(fast.bytes(), MAX_BYTES);
        assert!((900_000..1_000_000).contains(&settled(fast, 1_000).bytes()));
        assert_eq!(settled(fast, 30).bytes(), MIN_BYTES);
    }

    #[test]
    fn small_requests_leave_it_unchanged() {
        let mut window = SendWindow::default();
        window.on_responses(100, Duration::ZERO);
        window.on_responses(100, Duration::from_millis(20));
        window.on_loss(100);
        assert_eq!(window.bytes(), FIRST);
    }

    #[test]
    fn halves_after_a_loss_and_then_grows_slowly() {
        let mut window = settled(SendWindow::default(), 100_000);
        window.on_loss(MAX_BYTES);
        assert_eq!(window.bytes(), MAX_BYTES / 2);
        let later = settled(window, 100_000).bytes();
        assert!((MAX_BYTES / 2 + 1..MAX_BYTES * 6 / 10).contains(&later));
    }
}

//! The messages that the application has received and not acknowledged.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::fetch::partition_topic_info::{Fetching, PartitionTopicInfo, REPORT_INTERVAL};

/// Offset of a message, the serial number of its buffer, and its place there.
///
/// An offset can return after a seek, a reset or a truncation. Messages of a nested compressed message share one.
pub(crate) type MessageId = (i64, u64, usize);

/// The unacknowledged messages of a partition, with `consumed.on=ack`.
#[derive(Debug, Default)]
pub(super) struct Unacknowledged {
    /// When each message was returned.
    messages: BTreeMap<MessageId, Instant>,
    /// Offset of the first message that was taken back from a batch. No commit passes it.
    discarded: Option<i64>,
    last_report: Option<Instant>,
}

impl Unacknowledged {
    /// The lowest unacknowledged offset, and when its message was returned.
    fn oldest(&self) -> Option<(i64, Instant)> {
        let ((offset, ..), returned) = self.messages.first_key_value()?;
        Some((*offset, *returned))
    }

    /// Returns the next offset to commit if the stream is at `position`.
    pub(super) fn consumed(&self, position: Option<i64>) -> Option<i64> {
        let oldest = self.oldest().map(|(offset, _)| offset);
        // The position is lower after a truncation.
        [oldest, self.discarded, position]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    /// Offset and age of the oldest message.
    pub(super) fn oldest_age(&self, now: Instant) -> Option<(i64, Duration)> {
        let (offset, returned) = self.oldest()?;
        Some((offset, now.saturating_duration_since(returned)))
    }

    /// Returns offset and age of an overdue message, at most once a minute.
    pub(super) fn overdue(&mut self, now: Instant) -> Option<(i64, Duration)> {
        let oldest = self.oldest_age(now)?;
        let is_recent = |last| now.saturating_duration_since(last) < REPORT_INTERVAL;
        if oldest.1 < REPORT_INTERVAL || self.last_report.is_some_and(is_recent) {
            return None;
        }
        self.last_report = Some(now);
        Some(oldest)
    }
}

/// Tracks the acknowledgements of a partition.
pub(crate) struct Acks<'a> {
    pub(super) info: &'a PartitionTopicInfo,
}

impl Acks<'_> {
    /// Records that the stream returns a message. Returns whether it may return another one.
    pub(crate) fn add(&self, message: MessageId, epoch: u64, at: Instant) -> bool {
        let mut fetching = self.info.fetching.lock();
        if self.info.epoch.load(Ordering::Relaxed) != epoch {
            // The message was invalidated by a seek.
            return true;
        }
        let messages = &mut fetching.unacknowledged.messages;
        let is_new = messages.insert(message, at).is_none();
        !is_new || self.info.queue.in_flight().add()
    }

    /// Acknowledges a message. No effect if it was acknowledged before, or after a seek or a release.
    pub(crate) fn acknowledge(&self, message: MessageId) {
        if !self.info.queue.in_flight().accept_ack() {
            return self.info.queue.nudge();
        }
        let mut fetching = self.info.fetching.lock();
        if fetching.unacknowledged.messages.remove(&message).is_some() {
            self.remove_in_flight(1);
        }
    }

    /// Takes back a message of a discarded batch.
    pub(crate) fn discard(&self, message: MessageId) {
        let unacknowledged = &mut self.info.fetching.lock().unacknowledged;
        if unacknowledged.messages.remove(&message).is_some() {
            let first = unacknowledged.discarded.unwrap_or(i64::MAX);
            unacknowledged.discarded = Some(first.min(message.0));
            self.remove_in_flight(1);
        }
    }

    /// Forgets all messages, because the partition is released. The last commit does not pass them.
    pub(crate) fn release(&self) {
        let mut fetching = self.info.fetching.lock();
        if fetching.unacknowledged.len() > 0 || fetching.unacknowledged.discarded.is_some() {
            fetching.base = self.info.consumed_of(&fetching);
            self.info.epoch.fetch_add(1, Ordering::AcqRel);
        }
        self.forget(&mut fetching);
    }

    pub(super) fn forget(&self, fetching: &mut Fetching) {
        let forgotten = std::mem::take(&mut fetching.unacknowledged);
        self.remove_in_flight(forgotten.len());
    }

    fn remove_in_flight(&self, messages: usize) {
        if self.info.queue.in_flight().remove(messages) {
            self.info.queue.nudge();
        }
    }
}

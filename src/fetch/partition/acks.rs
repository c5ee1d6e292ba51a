//! The messages that the application has received and not acknowledged.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::fetch::partition::stop::REPORT_INTERVAL;

/// Offset of a message, the serial number of its buffer, and its place there.
///
/// An offset can return after a seek, a reset or a truncation. Messages of a nested compressed message share one.
pub(crate) type MessageId = (i64, u64, usize);

/// The unacknowledged messages of a partition, with `consumed.on=ack`.
#[derive(Debug, Default)]
pub(crate) struct Unacknowledged {
    /// When each message was returned.
    messages: BTreeMap<MessageId, Instant>,
    /// Offset of the first message that was taken back from a batch. No commit passes it.
    discarded: Option<i64>,
    last_report: Option<Instant>,
}

impl Unacknowledged {
    #[inline]
    pub(super) fn add(&mut self, message: MessageId, now: Instant) {
        self.messages.insert(message, now);
    }

    /// Acknowledges a message. No effect if it was acknowledged before, or after a seek or a release.
    #[inline]
    pub(crate) fn acknowledge(&mut self, message: MessageId) {
        self.messages.remove(&message);
    }

    /// Takes back a message of a discarded batch.
    pub(crate) fn discard(&mut self, message: MessageId) {
        if self.messages.remove(&message).is_some() {
            self.discarded = Some(self.discarded.unwrap_or(i64::MAX).min(message.0));
        }
    }

    /// Whether a message keeps commits from passing it.
    pub(super) fn holds_commits(&self) -> bool {
        !self.messages.is_empty() || self.discarded.is_some()
    }

    /// The lowest unacknowledged offset, and when its message was returned.
    fn oldest(&self) -> Option<(i64, Instant)> {
        let ((offset, ..), returned) = self.messages.first_key_value()?;
        Some((*offset, *returned))
    }

    /// Returns the next offset to commit if the stream is at `position`.
    pub(super) fn before_oldest(&self, position: Option<i64>) -> Option<i64> {
        let oldest = self.oldest().map(|(offset, _)| offset);
        // The position is lower after a truncation.
        [oldest, self.discarded, position]
            .into_iter()
            .flatten()
            .min()
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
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

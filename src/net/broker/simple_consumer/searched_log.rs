//! The state of a search for a timestamp in one log.
//!
//! `MessageSearch` fetches at `position` and passes each response to `on_fetched`, until the search `is_over`.
//! Suppose a search for 9:00 or later begins at offset 70, which is a transaction marker. It passes a message of 8:59
//! at 71, and ends at 72 with one of 9:01. Then `result` has the offset 72, and `last_passed` is 8:59.
//!
//! Without a match, a search ends at the end of the log or at its limit, and the result `is_log_end`. It can also end
//! early, at its position: at *damage* (bytes that cannot be decoded), at deleted offsets, or after a denied fetch.

use std::ops::{Range, RangeInclusive};

use crate::config::IsolationLevel;
use crate::net::broker::simple_consumer::found_offset::FoundOffset;
use crate::protocol::{FetchedPartition, Messages, Outline};
use crate::topics::LastMessage;

/// A timestamp this far after the searched time is wrong if older messages follow it.
const SUSPICIOUS_LEAD_MS: i64 = 3_600_000;

/// A range of times that no real message has.
const NO_TIME: RangeInclusive<i64> = i64::MAX..=i64::MAX;

/// Finds the first message with one of the `times` that a stream would deliver. A missing timestamp is -1.
#[derive(Debug)]
pub(super) struct SearchedLog {
    times: RangeInclusive<i64>,
    /// The offset of the next fetch, and finally the result.
    found: FoundOffset,
    /// The limit, by default the readable end in the first response, because the log could grow forever.
    end: Option<i64>,
    on_damage: OnDamage,
    is_over: bool,
    /// Whether the broker has denied a fetch.
    pub(super) is_denied: bool,
    /// Whether deleted offsets end the search.
    stops_at_loss: bool,
    /// The timestamp of the last message that the search has passed.
    passed: Option<i64>,
    /// The message that the search has found.
    pub(super) matched: Option<LastMessage>,
}

/// What a search does at a damaged message, whose time is unknown.
#[derive(Clone, Copy, Debug)]
pub(super) enum OnDamage {
    /// Makes it the result.
    Stop,
    /// Makes it the result if the damage begins at this offset or earlier. Skips later damage.
    StopUpTo(i64),
    Skip,
}

impl SearchedLog {
    /// Begins at the offset of `from`. The result inherits the other fields.
    pub(super) fn new(from: FoundOffset, times: RangeInclusive<i64>, on_damage: OnDamage) -> Self {
        Self {
            times,
            found: from,
            end: None,
            on_damage,
            stops_at_loss: false,
            is_over: false,
            is_denied: false,
            passed: None,
            matched: None,
        }
    }

    /// Searches only the `offsets`.
    pub(super) fn within(offsets: Range<i64>, times: RangeInclusive<i64>) -> Self {
        let from = FoundOffset::at(offsets.start);
        Self {
            end: Some(offsets.end),
            ..Self::new(from, times, OnDamage::StopUpTo(offsets.start))
        }
    }

    /// Passes all messages at the `offsets`, so that `last_passed` returns the timestamp of the last one.
    pub(super) fn passing(offsets: Range<i64>) -> Self {
        Self::within(offsets, NO_TIME)
    }

    /// Ends the search at deleted offsets, which may have had messages.
    pub(super) fn stop_at_loss(&mut self) {
        self.stops_at_loss = true;
    }

    /// Records that the log starts after the position.
    pub(super) fn on_later_start(&mut self, start: i64) {
        if self.stops_at_loss {
            return self.finish();
        }
        self.skip_to(start);
    }

    pub(super) fn position(&self) -> i64 {
        self.found.offset
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// Returns the timestamp of the last message before the position. `None` if the search has read none.
    pub(super) fn last_passed(&self) -> Option<i64> {
        self.passed
    }

    pub(super) fn result(&self) -> FoundOffset {
        self.found
    }

    /// Ends the search at its position.
    pub(super) fn finish(&mut self) {
        self.is_over = true;
    }

    pub(super) fn skip_to(&mut self, offset: i64) {
        self.found.offset = self.found.offset.max(offset);
        if self.end.is_some_and(|end| end <= self.found.offset) {
            self.found.is_log_end = true;
            self.finish();
        }
    }

    /// Lowers the limit to `end`. That ends a search whose position has reached it.
    pub(super) fn lower_end(&mut self, end: i64) {
        self.end = Some(self.end.map_or(end, |it| it.min(end)));
        self.skip_to(self.position());
    }

    /// Records that compaction has left no message between the position and the end.
    pub(super) fn on_gap(&mut self) {
        self.skip_to(self.end.unwrap_or(0));
    }

    pub(super) fn on_fetched(&mut self, fetched: &FetchedPartition, isolation: IsolationLevel) {
        let header = &fetched.header;
        let set = &fetched.message_set;
        let readable = header.readable_end(isolation);
        let end = *self.end.get_or_insert(readable.unwrap_or(0));
        let aborted = if isolation == IsolationLevel::ReadCommitted {
            header.aborted_transactions.as_deref()
        } else {
            None
        };
        self.search(set.committed_messages(aborted.unwrap_or_default()), end);
        if !self.is_over {
            // The set can end with markers or aborted messages. The next fetch must begin after them too.
            let last = Outline::of(set.as_bytes()).last_offset;
            self.skip_to(last.map_or(0, |it| it.saturating_add(1).min(end)));
        }
    }

    fn search(&mut self, mut messages: Messages, end: i64) {
        let wanted = self.position()..end;
        while let Some(message) = messages.next() {
            let message = match message {
                Ok(message) => message,
                Err(damage) if self.skips_damage_at(damage.offset()) => continue,
                Err(damage) if damage.concerns(wanted.start) && damage.offset() < end => {
                    // The offset of a compressed wrapper is that of its last message, so the position stays.
                    return self.finish();
                }
                // The damage is outside the wanted offsets.
                Err(_) => continue,
            };
            let (offset, timestamp) =
                (message.offset, message.timestamp.map_or(-1, |it| it.millis));
            if !wanted.contains(&offset) {
                continue;
            }
            if self.times.contains(&timestamp) {
                let time = message.timestamp.map(|it| it.millis);
                let content = [message.key.as_deref(), message.value.as_deref()];
                self.matched = Some(LastMessage::new(offset, time, content));
                return self.on_match(offset, timestamp, messages);
            }
            self.pass(offset, timestamp);
        }
    }

    fn skips_damage_at(&self, offset: i64) -> bool {
        match self.on_damage {
            OnDamage::Stop => false,
            OnDamage::StopUpTo(last) => offset > last,
            OnDamage::Skip => true,
        }
    }

    /// Makes a message the result. The `rest` of its response shows whether its timestamp is plausible.
    fn on_match(&mut self, offset: i64, timestamp: i64, rest: Messages) {
        let time = *self.times.start();
        let is_far_ahead = time > 0 && timestamp > time.saturating_add(SUSPICIOUS_LEAD_MS);
        let mut later = rest.flatten().filter_map(|it| it.timestamp);
        self.found.precedes_older = is_far_ahead && later.any(|it| it.millis < time);
        self.found.offset = offset;
        self.found.timestamp = Some(timestamp);
        self.finish();
    }

    /// Continues after a message that does not match.
    fn pass(&mut self, offset: i64, timestamp: i64) {
        self.found.offset = offset.saturating_add(1);
        self.passed = Some(timestamp);
        // This message follows the broker's result, so that offset does not separate older messages from newer ones.
        // `TimeEvidence` must not check it as if it did.
        self.found.claimed_offset = None;
    }
}

//! The state of a search for a timestamp in one log.

use std::ops::RangeInclusive;

use crate::config::IsolationLevel;
use crate::net::broker::simple_consumer::found_offset::FoundOffset;
use crate::protocol::{FetchedPartition, Messages, Outline};

/// A timestamp this far after the searched time is wrong if older messages follow it.
const SUSPICIOUS_LEAD_MS: i64 = 3_600_000;

/// Finds the first message with one of the `times` that a stream would deliver. A missing timestamp is -1.
#[derive(Debug)]
pub(super) struct SearchedLog {
    times: RangeInclusive<i64>,
    /// The offset of the next fetch, and finally the result.
    found: FoundOffset,
    /// The readable end in the first response. Otherwise the search could follow a growing log forever.
    end: Option<i64>,
    /// Damage that begins at this offset or earlier ends the search. Later damage is skipped.
    last_to_stop: i64,
    is_over: bool,
    /// Whether the broker has denied a fetch.
    pub(super) is_denied: bool,
    /// Whether deleted offsets end the search.
    stops_at_loss: bool,
    /// The timestamp of the last message that the search has passed.
    passed: Option<i64>,
}

impl SearchedLog {
    /// Begins at `from`. Skips damaged messages after it, so that a window includes and reports them.
    pub(super) fn new(from: FoundOffset, times: RangeInclusive<i64>) -> Self {
        Self {
            times,
            found: from,
            end: None,
            last_to_stop: from.offset,
            stops_at_loss: false,
            is_over: false,
            is_denied: false,
            passed: None,
        }
    }

    /// Makes any damaged message the result, because its time is unknown.
    pub(super) fn stop_at_damage(&mut self) {
        self.last_to_stop = i64::MAX;
    }

    /// Skips all damaged messages, also at the first offset.
    pub(super) fn skip_damage(&mut self) {
        self.last_to_stop = i64::MIN;
    }

    /// Ends the search at deleted offsets, which may have had messages.
    pub(super) fn stop_at_loss(&mut self) {
        self.stops_at_loss = true;
    }

    /// Records that the log starts after the position.
    pub(super) fn on_later_start(&mut self, start: i64) {
        if self.stops_at_loss {
            return self.cancel();
        }
        self.skip_to(start);
    }

    /// Limits the search to the offsets before `end`.
    pub(super) fn limit_to(&mut self, end: i64) {
        self.end = Some(end);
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
    pub(super) fn cancel(&mut self) {
        self.is_over = true;
    }

    pub(super) fn skip_to(&mut self, offset: i64) {
        self.found.offset = self.found.offset.max(offset);
        if self.end.is_some_and(|end| end <= self.found.offset) {
            (self.found.is_log_end, self.is_over) = (true, true);
        }
    }

    /// Records that the log has no more messages.
    pub(super) fn on_gap(&mut self) {
        self.skip_to(self.end.unwrap_or(0));
    }

    pub(super) fn on_fetched(&mut self, fetched: &FetchedPartition, isolation: IsolationLevel) {
        let (header, set) = (&fetched.header, &fetched.message_set);
        let readable = header.readable_end(isolation);
        let end = *self.end.get_or_insert(readable.unwrap_or(0));
        let aborted = header.aborted_transactions.as_deref();
        let aborted = aborted.filter(|_| isolation == IsolationLevel::ReadCommitted);
        self.read(set.committed_messages(aborted.unwrap_or_default()), end);
        if !self.is_over {
            let last = Outline::of(set.as_bytes()).last_offset;
            self.skip_to(last.map_or(0, |it| it.saturating_add(1).min(end)));
        }
    }

    fn read(&mut self, mut messages: Messages, end: i64) {
        let wanted = self.position()..end;
        while let Some(message) = messages.next() {
            let (offset, timestamp) = match message {
                Ok(message) => (message.offset, message.timestamp.map_or(-1, |it| it.millis)),
                Err(damage) if damage.offset() > self.last_to_stop => continue,
                Err(damage) if damage.concerns(wanted.start) && damage.offset() < end => {
                    // The offset of a wrapper is that of its last message, so the position stays.
                    return self.cancel();
                }
                Err(_) => continue,
            };
            if !wanted.contains(&offset) {
                continue;
            }
            if self.times.contains(&timestamp) {
                let time = *self.times.start();
                let mut later = messages.flatten().filter_map(|it| it.timestamp);
                self.found.precedes_older = time > 0
                    && timestamp > time.saturating_add(SUSPICIOUS_LEAD_MS)
                    && later.any(|it| it.millis < time);
                (self.found.offset, self.found.timestamp) = (offset, Some(timestamp));
                return self.cancel();
            }
            (self.found.offset, self.found.claimed_offset) = (offset.saturating_add(1), None);
            self.passed = Some(timestamp);
        }
    }
}

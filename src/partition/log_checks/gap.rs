//! Tracks the end of a log, and finds out why responses are empty before it.
//!
//! For example, the log ends at 10, but fetches at 4 return nothing. Compaction may have removed 4 to 9, which is a
//! *gap*. But a broker also responds without messages, error or throttle time if a read of tiered storage is slow or
//! over its quota, or if other partitions have filled the response. So no number of empty responses proves a gap.
//!
//! 1. `on_empty` counts the responses. After the 2nd, 4th, 8th and so on, it returns a *check* for the fetcher to run.
//! 2. The fetcher sends separate requests, and passes their result to `on_finding`.
//! 3. A proven gap or tiered storage ends the checks. In tiered storage, each further fetch allows a longer wait.
//! 4. If the partition is still stalled, `on_empty` returns the reason to report, once.

use std::time::Duration;

use crate::partition::ticket::{LookupTicket, Ticket};

/// Empty responses of one kind before a check. One is not enough: the log can grow while the broker reads it.
const EMPTY_BEFORE_CHECK: u32 = 2;

/// The same if earlier partitions had messages, which is normal once a response reaches `fetch.max.bytes`.
const CROWDED_BEFORE_CHECK: u32 = 8;

/// The first and the longest wait of a request for messages in tiered storage.
const FIRST_REMOTE_WAIT: Duration = Duration::from_millis(250);
const LONGEST_REMOTE_WAIT: Duration = Duration::from_secs(8);

const REMOTE: &str = "tiered storage is slow or over its quota; check remote.fetch.max.wait.ms \
                      and remote.log.manager.fetch.max.bytes.per.second on the broker";

/// Where the leader's log ends, and what is known of the offsets before that if it sends no messages for them.
///
/// A `ticket` has the offset and the leader of a fetch. A `limit` is the offset at which the delivery ends, as in a
/// job, or else `i64::MAX`.
#[derive(Debug, Default)]
pub(crate) struct LogEndTracker {
    /// The end of the replicated log, from the last response that had it.
    high_watermark: Option<i64>,
    /// The offset up to which consumers can read the log, from the last response.
    readable: Option<i64>,
    /// The latest series of empty responses. The partition may have moved since, so compare its ticket first.
    streak: Option<EmptyStreak>,
    remote: Option<RemotePart>,
    /// Whether the current stall was reported.
    is_reported: bool,
}

/// The kind of a response without messages for this partition. All but `Crowded` can indicate a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EmptyResponse {
    /// Other partitions may have used up the response.
    Crowded,
    /// Only later partitions had messages, so none has crowded this one out.
    BeforeData,
    /// No partition had messages, and the client is within its quota.
    Complete,
}

/// What the fetcher must do after an empty response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum GapStep {
    /// Check whether the offset is in tiered storage.
    Locate,
    /// As `Locate`. If the offset is local, also check that the log has no message from there to `end`.
    Prove { end: i64 },
    /// Report why the partition does not advance.
    Report(String),
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// The log has no message from the offset to `end`.
    Gap { end: i64 },
    /// The offset is in tiered storage, like all before `local_start`.
    Remote { local_start: i64 },
    /// A separate fetch at `offset` has returned messages.
    Messages { offset: i64 },
    /// The readable log ends before the checked offsets do, usually at an open transaction.
    Unstable,
    /// There is no evidence of any of these, for this reason.
    Unexplained(String),
}

/// A series of empty responses at one position, and the result of its last check.
#[derive(Debug)]
struct EmptyStreak {
    ticket: Ticket,
    /// Whether the ticket's offset is before the readable end and the limit. Otherwise empty responses are normal.
    is_before_end: bool,
    /// The numbers of responses, by their [`EmptyResponse`].
    crowded: u32,
    before_data: u32,
    complete: u32,
    finding: Option<Finding>,
}

/// The part of a leader's log that is only in tiered storage. It never shrinks.
#[derive(Clone, Copy, Debug)]
struct RemotePart {
    /// The `leader` of the ticket that was checked. Another leader can have these offsets on its own disk.
    leader: u64,
    end: i64,
    /// How long a fetch before `end` allows the broker to wait. Doubles with each empty response.
    wait: Duration,
}

impl LogEndTracker {
    // The end of the log.

    /// Records the high watermark of a response, if it has one.
    pub(in crate::partition) fn on_high_watermark(&mut self, offset: Option<i64>) {
        self.high_watermark = offset.or(self.high_watermark);
    }

    pub(in crate::partition) fn forget_high_watermark(&mut self) {
        self.high_watermark = None;
    }

    /// Raises the high watermark to that of queued messages, whose response may still be arriving.
    pub(crate) fn raise_high_watermark(&mut self, offset: Option<i64>) {
        self.high_watermark = self.high_watermark.max(offset);
    }

    pub(in crate::partition) fn high_watermark(&self) -> Option<i64> {
        self.high_watermark
    }

    /// Returns the high watermark, or the start of an open transaction that hides the rest of the log.
    pub(in crate::partition) fn readable_end(&self) -> Option<i64> {
        Some(self.high_watermark?.min(self.readable.unwrap_or(i64::MAX)))
    }

    /// Whether the log is not known to have readable messages from `offset` on.
    pub(crate) fn is_caught_up(&self, offset: i64) -> bool {
        self.readable_end().is_none_or(|end| end <= offset)
    }

    pub(in crate::partition) fn set_readable(&mut self, offset: Option<i64>) {
        self.readable = offset;
    }

    /// Whether the leader's log ends before `limit`. That can be temporary after an election.
    pub(in crate::partition) fn is_truncated(&self, limit: i64) -> bool {
        let is_short = limit < i64::MAX && self.readable.is_some_and(|end| end < limit);
        is_short && self.open_transaction(limit).is_none()
    }

    /// Returns the first offset of a transaction that hides messages before `limit`, in a log that reaches `limit`.
    pub(in crate::partition) fn open_transaction(&self, limit: i64) -> Option<i64> {
        let (readable, high_watermark) = (self.readable?, self.high_watermark?);
        (readable < limit && limit <= high_watermark).then_some(readable)
    }

    // Empty responses.

    /// Records that a fetch before `limit` returned nothing. Returns the check or the report that is due.
    pub(in crate::partition) fn on_empty(
        &mut self,
        ticket: Ticket,
        response: EmptyResponse,
        limit: i64,
    ) -> Option<GapStep> {
        let end = self.readable?.min(limit);
        let is_remote = self.remote_at(ticket).is_some();
        let continues = self
            .streak
            .as_ref()
            .is_some_and(|streak| streak.continues(ticket, end));
        if !continues {
            self.streak = Some(EmptyStreak::new(ticket, end));
            // One report covers all offsets in tiered storage.
            if !is_remote {
                self.is_reported = false;
            }
        }
        let check = self.streak.as_mut()?.count(response, end);
        // In tiered storage, we know the cause and skip the check. The count still decides when to report the stall.
        if is_remote {
            self.extend_remote_wait();
        } else if check.is_some() {
            return check;
        }
        if self.is_reported {
            return None;
        }
        let reason = self.stall_reason(end, limit)?;
        self.is_reported = true;
        Some(GapStep::Report(reason))
    }

    /// Returns why the partition does not advance, if the responses stay empty after the first check.
    fn stall_reason(&self, end: i64, limit: i64) -> Option<String> {
        let streak = self.streak.as_ref()?;
        // Only `Complete` responses count here. The 2nd starts a check, so the 3rd can report its finding.
        if streak.complete <= EMPTY_BEFORE_CHECK {
            None
        } else if self.remote_at(streak.ticket).is_some() {
            Some(REMOTE.to_owned())
        } else if let Some(Finding::Messages { offset }) = streak.finding {
            Some(format!(
                "the broker returns messages only for a separate fetch at {offset}"
            ))
        } else if let Some(Finding::Unexplained(reason)) = &streak.finding {
            Some(reason.clone())
        } else if self.is_truncated(limit) {
            Some(format!(
                "the log ends at {end}, before {limit}; it was truncated, or a new leader lags"
            ))
        } else {
            None
        }
    }

    /// Records the result of the check that the last empty response required.
    pub(in crate::partition) fn on_finding(&mut self, ticket: Ticket, finding: Finding) {
        if let Finding::Remote { local_start } = finding {
            self.remote = Some(RemotePart {
                leader: ticket.leader,
                end: local_start,
                wait: FIRST_REMOTE_WAIT,
            });
        }
        if let Some(streak) = &mut self.streak {
            streak.finding = Some(finding);
        }
    }

    /// Whether the leader has a backlog from `ticket` on. `false` in a possible gap, and in tiered storage.
    pub(in crate::partition) fn is_behind(&self, ticket: Ticket) -> bool {
        let may_be_gap = self
            .streak
            .as_ref()
            .is_some_and(|streak| streak.ticket == ticket && streak.may_be_gap());
        !may_be_gap && self.remote_at(ticket).is_none() && !self.is_caught_up(ticket.offset)
    }

    /// Forgets the empty responses so far.
    pub(in crate::partition) fn restart(&mut self) {
        self.streak = None;
    }

    /// Whether the last responses at `position` were empty, although the log may have messages there.
    pub(in crate::partition) fn is_withheld(&self, position: LookupTicket) -> bool {
        self.streak_at(position)
            .is_some_and(|streak| streak.is_before_end && streak.gap_end().is_none())
    }

    /// Whether the last response at `position` was empty, and the log has that offset but nothing to read after it.
    pub(in crate::partition) fn is_at_end(&self, position: LookupTicket) -> bool {
        let Some(streak) = self.streak_at(position) else {
            return false;
        };
        let (Some(readable), Some(high_watermark)) = (self.readable, self.high_watermark) else {
            return false;
        };
        // The two ends differ while a transaction is open, and no offset between them is readable.
        let is_end = (readable..=high_watermark).contains(&streak.ticket.offset);
        is_end && !streak.is_before_end && self.remote_at(streak.ticket).is_none()
    }

    /// Returns the empty responses, unless the partition has moved or has changed its leader since then.
    fn streak_at(&self, position: LookupTicket) -> Option<&EmptyStreak> {
        let streak = self.streak.as_ref()?;
        let streak_position: LookupTicket = streak.ticket.at(Some(streak.ticket.offset));
        (streak_position == position).then_some(streak)
    }

    // Tiered storage.

    /// Returns how long a fetch must allow the broker to wait. Zero unless the offset is in tiered storage.
    ///
    /// Kafka 3.6 and 3.7 cancel a remote read at the end of the request's wait (KAFKA-15776).
    pub(in crate::partition) fn least_wait(&self, ticket: Ticket) -> Duration {
        self.remote_at(ticket).map_or(Duration::ZERO, |it| it.wait)
    }

    fn extend_remote_wait(&mut self) {
        if let Some(remote) = &mut self.remote {
            remote.wait = LONGEST_REMOTE_WAIT.min(remote.wait * 2);
        }
    }

    fn remote_at(&self, ticket: Ticket) -> Option<RemotePart> {
        self.remote
            .filter(|it| it.leader == ticket.leader && ticket.offset < it.end)
    }
}

impl EmptyStreak {
    fn new(ticket: Ticket, end: i64) -> Self {
        Self {
            ticket,
            is_before_end: ticket.offset < end,
            crowded: 0,
            before_data: 0,
            complete: 0,
            finding: None,
        }
    }

    /// Whether a response belongs to this streak. A gap that was proven up to 7 needs a new check once `end` is 10.
    fn continues(&self, ticket: Ticket, end: i64) -> bool {
        let is_same = self.ticket == ticket && self.is_before_end == (ticket.offset < end);
        is_same && self.gap_end().is_none_or(|proven| proven == end)
    }

    /// Counts a response, and returns the check that is due. The distance between two checks doubles.
    fn count(&mut self, response: EmptyResponse, end: i64) -> Option<GapStep> {
        let prove = GapStep::Prove { end };
        let (count, threshold, check) = match response {
            EmptyResponse::Crowded => (&mut self.crowded, CROWDED_BEFORE_CHECK, GapStep::Locate),
            EmptyResponse::BeforeData => (&mut self.before_data, EMPTY_BEFORE_CHECK, prove),
            EmptyResponse::Complete => (&mut self.complete, EMPTY_BEFORE_CHECK, prove),
        };
        *count = count.saturating_add(1);
        let is_due = *count >= threshold && count.is_power_of_two();
        if !is_due || !self.is_before_end || self.gap_end().is_some() {
            return None;
        }
        // If other partitions have crowded this one out, it comes before them in the next request. That
        // response shows whether it has messages, so we check only if responses with room were empty too.
        if response == EmptyResponse::Crowded && !self.may_be_gap() {
            return None;
        }
        Some(check)
    }

    /// Whether the responses had room for messages, and the check has not found any either.
    fn may_be_gap(&self) -> bool {
        let has_messages = matches!(self.finding, Some(Finding::Messages { .. }));
        self.complete.max(self.before_data) >= EMPTY_BEFORE_CHECK && !has_messages
    }

    fn gap_end(&self) -> Option<i64> {
        match self.finding {
            Some(Finding::Gap { end }) => Some(end),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::EmptyResponse::{BeforeData, Complete, Crowded};
    use super::*;

    const AT_4: Ticket = Ticket {
        offset: 4,
        position_version: 0,
        leader: 0,
    };

    const PROVE: GapStep = GapStep::Prove { end: 10 };

    fn log_until(end: i64) -> LogEndTracker {
        let mut gap = LogEndTracker::default();
        gap.set_readable(Some(end));
        gap
    }

    /// Returns the steps after `count` empty responses, with the number of their response.
    fn steps(
        gap: &mut LogEndTracker,
        ticket: Ticket,
        kind: EmptyResponse,
        count: u32,
    ) -> Vec<(u32, GapStep)> {
        let step = |number| Some((number, gap.on_empty(ticket, kind, 10)?));
        (1..=count).filter_map(step).collect()
    }

    #[test]
    fn checks_get_rarer_and_the_reason_is_reported_once() {
        let mut gap = log_until(12);
        assert_eq!(steps(&mut gap, AT_4, Complete, 2), [(2, PROVE)]);
        gap.on_finding(AT_4, Finding::Unexplained("why".into()));
        let report = GapStep::Report("why".into());
        let later = [(1, report), (2, PROVE), (6, PROVE), (14, PROVE)];
        assert_eq!(steps(&mut gap, AT_4, Complete, 20), later);
        assert!(gap.is_withheld(AT_4.at(Some(4))));
        assert!(!gap.is_withheld(AT_4.at(Some(5))));

        steps(&mut gap, AT_4.at(5), Complete, 2);
        gap.on_finding(AT_4.at(5), Finding::Unexplained("again".into()));
        let found = steps(&mut gap, AT_4.at(5), Complete, 1);
        let report = GapStep::Report("again".into());
        assert_eq!(found, [(1, report)], "a second stall has no report");
    }

    #[test]
    fn crowded_responses_never_lead_to_a_proof() {
        assert_eq!(steps(&mut log_until(10), AT_4, Crowded, 20), []);
        // They only repeat a lookup that has failed.
        let mut gap = log_until(10);
        steps(&mut gap, AT_4, BeforeData, 2);
        gap.on_finding(AT_4, Finding::Unexplained("why".into()));
        let found = steps(&mut gap, AT_4, Crowded, 20);
        assert_eq!(found, [(8, GapStep::Locate), (16, GapStep::Locate)]);
    }

    #[test]
    fn empty_sets_before_data_start_a_proof_but_no_report() {
        for (finding, is_backlog) in [
            (Finding::Messages { offset: 4 }, true),
            (Finding::Gap { end: 10 }, false),
            (Finding::Remote { local_start: 8 }, false),
            (Finding::Unexplained("why".into()), false),
        ] {
            let mut gap = log_until(10);
            gap.on_high_watermark(Some(10));
            assert_eq!(steps(&mut gap, AT_4, BeforeData, 2), [(2, PROVE)]);
            gap.on_finding(AT_4, finding.clone());
            let later = steps(&mut gap, AT_4, BeforeData, 20);
            assert!(later.iter().all(|it| it.1 == PROVE), "{later:?}");
            assert_eq!(gap.is_behind(AT_4), is_backlog, "{finding:?}");
        }
    }

    #[test]
    fn a_new_leader_needs_its_own_empty_responses() {
        let mut gap = log_until(10);
        assert_eq!(steps(&mut gap, AT_4, Complete, 1), []);
        let later = Ticket { leader: 1, ..AT_4 };
        assert_eq!(steps(&mut gap, later, Complete, 2), [(2, PROVE)]);
    }

    #[test]
    fn the_wait_grows_in_tiered_storage_and_ends_after_it() {
        let mut gap = log_until(10);
        steps(&mut gap, AT_4, Complete, 2);
        assert_eq!(gap.least_wait(AT_4), Duration::ZERO);
        gap.on_finding(AT_4, Finding::Remote { local_start: 8 });
        assert_eq!(gap.least_wait(AT_4), FIRST_REMOTE_WAIT);
        let report = GapStep::Report(REMOTE.into());
        assert_eq!(steps(&mut gap, AT_4, Complete, 1), [(1, report)]);
        assert_eq!(gap.least_wait(AT_4), 2 * FIRST_REMOTE_WAIT);
        assert_eq!(steps(&mut gap, AT_4.at(7), Complete, 100), []);
        assert_eq!(gap.least_wait(AT_4.at(7)), LONGEST_REMOTE_WAIT);
        assert_eq!(gap.least_wait(AT_4.at(8)), Duration::ZERO);
        let found = steps(&mut gap, Ticket { leader: 1, ..AT_4 }, Complete, 2);
        assert_eq!(found, [(2, PROVE)], "a job stalls at a new leader's gap");
    }

    #[test]
    fn a_partition_without_an_end_checks_a_gap_once() {
        let mut gap = log_until(10);
        let step = |gap: &mut LogEndTracker| gap.on_empty(AT_4, Complete, i64::MAX);
        assert_eq!([step(&mut gap), step(&mut gap)], [None, Some(PROVE)]);
        gap.on_finding(AT_4, Finding::Gap { end: 10 });
        assert!((0..20).all(|_| step(&mut gap).is_none()));
        assert!(!gap.is_withheld(AT_4.at(Some(4))) && !gap.is_truncated(i64::MAX));
    }

    #[test]
    fn a_gap_is_checked_again_when_the_high_watermark_rises() {
        let mut gap = log_until(7);
        steps(&mut gap, AT_4, Complete, 2);
        gap.on_finding(AT_4, Finding::Gap { end: 7 });
        let found = steps(&mut gap, AT_4, Complete, 9);
        assert_matches!(found[..], [(1, GapStep::Report(_))]);
        assert!(gap.is_truncated(10));
        gap.set_readable(Some(10));
        assert_eq!(steps(&mut gap, AT_4, Complete, 2), [(2, PROVE)]);
        assert!(!gap.is_truncated(10));
    }

    #[test]
    fn a_gap_after_the_former_end_of_the_log_is_checked() {
        let mut gap = log_until(4);
        assert_eq!(steps(&mut gap, AT_4, Complete, 2), []);
        gap.set_readable(Some(10));
        assert_eq!(steps(&mut gap, AT_4, Complete, 2), [(2, PROVE)]);
    }
}

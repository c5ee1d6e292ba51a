//! The offsets of one partition, and everything that moves them.
//!
//! ```text
//!             consumed         returned              fetched
//!                v                v                     v
//!  ---- done ----|-- application -|-- stream's queue ---|---- still on the broker ----
//! ```
//!
//! The fetcher reads ahead, so a commit stores `consumed`. A commit of `fetched` would lose the queue in a crash.

use std::time::{Duration, Instant};

use crate::cluster::{LogOrigin, TopicId, TopicPartition};
use crate::config::{AutoOffsetReset, OnBadMessage};
use crate::error::{Shortfall, StreamError};
use crate::events::Event;
use crate::partition::acks::{MessageId, Unacknowledged};
use crate::partition::commits::{CommitHistory, Successor};
use crate::partition::damage::{Damage, Passage};
use crate::partition::end::ReadingEnd;
use crate::partition::fetch_size::FetchSize;
use crate::partition::gap::{EmptyResponse, Finding, Gap, GapStep};
use crate::partition::identity::TopicIdentity;
use crate::partition::leaders::{LeaderHistory, UnverifiedPosition};
use crate::partition::progress::{OffsetRanges, Progress};
use crate::partition::stop::{REPORT_INTERVAL, StopReason, StoppedAt};
use crate::partition::ticket::{LookupTicket, Ticket};
use crate::stats::PartitionStats;

/// The position of the consumer in one partition.
///
/// Each offset is that of the *next* message. It is `None` until `auto.offset.reset` has chosen a start.
#[derive(Debug)]
pub(crate) struct PartitionState {
    /// The fetch offset. The fetcher moves it when it queues messages.
    fetched: Option<i64>,
    /// The stream moves this offset when it returns messages.
    returned: Option<i64>,
    /// The consumed offset. The stream moves it when the application is done with messages.
    consumed: Option<i64>,
    /// Increases when fetched messages become invalid, for example at a seek. The stream drops those of older epochs.
    epoch: u64,

    ownership: Ownership,
    is_paused: bool,
    stopped: Option<StopReason>,
    /// The event that reported the stop, and when it was last sent.
    report: Option<Box<(Event, Instant)>>,
    marker: Option<Marker>,
    /// The epoch that the last seek began.
    seek_epoch: u64,
    /// The end of the replicated log, from the last response that had it.
    high_watermark: Option<i64>,
    /// Replaces `auto.offset.reset` while there is no offset.
    rule: Option<AutoOffsetReset>,
    /// The offset that `auto.offset.reset` chose last.
    reset_to: Option<i64>,

    pub(crate) acks: Unacknowledged,
    pub(crate) commits: CommitHistory,
    damage: Damage,
    pub(crate) end: ReadingEnd,
    gap: Gap,
    identity: TopicIdentity,
    pub(crate) leaders: LeaderHistory,
    pub(crate) size: FetchSize,
}

/// The next step of a fetcher for a partition.
///
/// A ticket is a copy of the position. The fetcher shows it with the response, so that a late one changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Request the messages from the ticket's offset on.
    Fetch(Ticket),
    /// First request an offset according to `auto.offset.reset`.
    FindStart(LookupTicket),
    /// First request the id of the topic. If it was created again, the partition starts at its first message.
    Identify,
    /// First compare the log of a new leader. If it lacks fetched messages, the partition goes back to its end.
    Verify(UnverifiedPosition),
    /// Everything up to the end has been fetched.
    AtEnd,
    /// The partition is paused or stopped, or its job has not found the end yet.
    Wait,
    /// The member releases the partition.
    Leave,
}

impl PartitionState {
    /// Returns the next step of the fetcher. Usually that is a fetch at the fetch offset.
    pub(crate) fn next(&mut self) -> Next {
        let ticket = self.ticket();
        match self.fetched {
            _ if self.ownership != Ownership::Owned => Next::Leave,
            _ if self.stopped.is_some() || self.end.is_unknown() => Next::Wait,
            _ if self.end.is_fetched(self.fetched) => Next::AtEnd,
            // Also during a pause, or the start would skip the messages that are written until the resume.
            None if self.rule == Some(AutoOffsetReset::Largest) => Next::FindStart(ticket),
            _ if self.is_paused => Next::Wait,
            None => Next::FindStart(ticket),
            Some(_) if self.identity.is_doubted() => Next::Identify,
            Some(offset) => match self.leaders.unverified(ticket.at(offset)) {
                Some(position) => Next::Verify(position),
                None => Next::Fetch(ticket.at(offset)),
            },
        }
    }

    /// Moves the fetch offset to `next`, the offset after a fetched message set. The consumed offset stays.
    ///
    /// Returns whether the fetcher may queue the set. If not, it drops the set, and later fetches it again.
    pub(crate) fn on_messages(&mut self, ticket: Ticket, set: &[u8], next: i64) -> bool {
        if !self.awaits(ticket) || self.is_paused {
            return false;
        }
        if self.end.ends_before(ticket.offset) || !self.leaders.accept(set) {
            return false;
        }
        self.fetched = Some(next);
        self.damage.set_entry_start(Some(next));
        self.leaders.forget_before(self.committable().unwrap_or(0));
        self.stop_at_end(ticket.offset, next);
        true
    }

    /// Whether the response to a request with `ticket` still applies. Each response must pass this guard.
    pub(crate) fn awaits(&self, ticket: Ticket<impl Into<Option<i64>> + Copy>) -> bool {
        self.ownership == Ownership::Owned && ticket.at(ticket.offset.into()) == self.ticket()
    }

    /// Creates the state of a partition whose stored offset is `start`.
    pub(crate) fn new(start: Option<i64>) -> Self {
        Self {
            fetched: start,
            returned: start,
            consumed: start,
            epoch: 0,
            ownership: Ownership::Owned,
            is_paused: false,
            stopped: None,
            report: None,
            marker: None,
            seek_epoch: 0,
            high_watermark: None,
            rule: None,
            reset_to: None,
            acks: Unacknowledged::default(),
            commits: CommitHistory::new(start),
            damage: Damage::default(),
            end: ReadingEnd::default(),
            gap: Gap::default(),
            identity: TopicIdentity::default(),
            leaders: LeaderHistory::default(),
            size: FetchSize::default(),
        }
    }

    /// Replaces `auto.offset.reset` by `rule` while the partition has no offset.
    pub(crate) fn with_rule(self, rule: Option<AutoOffsetReset>) -> Self {
        Self { rule, ..self }
    }

    /// Records the log to which the stored offset belongs.
    pub(crate) fn with_origin(self, origin: LogOrigin) -> Self {
        Self {
            identity: TopicIdentity::new(origin),
            leaders: LeaderHistory::new(self.fetched.zip(origin.leader_epoch)),
            ..self
        }
    }

    /// Makes this a partition of a job that ends at `limit`, if there is one.
    #[cfg(test)]
    pub(crate) fn with_limit(mut self, limit: Option<i64>) -> Self {
        if limit.is_some() {
            self.begin_job(OffsetRanges::default(), None);
            self.set_limit(limit);
        }
        self
    }

    // From the job.

    /// Makes this a partition of a job, which reads only `ranges` if there are any. `resume` replaces the stored offset.
    pub(crate) fn begin_job(&mut self, ranges: OffsetRanges, resume: Option<i64>) {
        if let Some(start) = resume.or(ranges.span().map(|it| it.start)) {
            self.seek(start);
        }
        self.end = ReadingEnd::new(ranges, self.consumed);
    }

    /// Sets where reading ends, once. `None` leaves all messages to the next job.
    pub(crate) fn set_limit(&mut self, limit: Option<i64>) {
        if !self.end.is_unknown() {
            return;
        }
        if limit.is_none() && self.fetched.is_none() {
            // The partition is newer than the job. Without a stored offset, the next job could skip its messages.
            self.seek(0);
        }
        self.end.set_offset(limit.or(self.fetched).unwrap_or(0));
    }

    // From the fetcher.

    /// Records where the log ends, and where its `readable` part ends.
    ///
    /// Applies even after a seek, because a fetch session does not repeat these offsets.
    pub(crate) fn on_log_end(&mut self, ticket: Ticket, end: Option<i64>, readable: Option<i64>) {
        if ticket.leader == self.leaders.current() {
            self.high_watermark = end.or(self.high_watermark);
            self.gap.set_readable(readable);
        }
    }

    /// Raises the high watermark to that of queued messages, whose response may still be arriving.
    pub(crate) fn raise_high_watermark(&mut self, offset: Option<i64>) {
        self.high_watermark = self.high_watermark.max(offset);
    }

    /// Returns where the usable part of a response begins, which may be after a skipped entry.
    pub(crate) fn pass_damage(&mut self, ticket: Ticket, set: &[u8], end: Option<i64>) -> SetStart {
        if !self.awaits(ticket) {
            return SetStart::At(ticket, 0);
        }
        let end = end.map(|end| end.min(self.end.limit_at(ticket.offset)));
        let (next, begin) = match self.damage.pass_skipped(ticket.offset, set, end) {
            Passage::Open { position, begin } => (position, Some(begin)),
            Passage::End { position, end } => {
                self.marker = (position != end).then_some(Marker::Reposition(end));
                (end, (end == ticket.offset).then_some(0))
            }
            Passage::Search(next) => (next, None),
        };
        self.fetched = Some(next);
        let Some(begin) = begin else {
            return SetStart::Searching;
        };
        let rest = set.get(begin..).unwrap_or_default();
        match self.damage.misplaced_before(next, rest) {
            Some(reason) => SetStart::Misplaced(ticket.at(next), reason),
            None => SetStart::At(ticket.at(next), begin),
        }
    }

    /// Records that a response ends at offset `next`, before an entry whose offset is too small.
    pub(crate) fn on_misplaced(&mut self, ticket: Ticket, next: i64, reason: String) {
        if self.awaits(ticket) {
            self.damage.set_misplaced(next, reason);
        }
    }

    /// Records that a response begins with damage. Returns whether that is the second time, which confirms it.
    pub(crate) fn on_corrupt_response(&mut self, ticket: Ticket) -> bool {
        if !self.awaits(ticket) {
            return false;
        }
        self.identity.doubt();
        self.damage.confirms(ticket.offset)
    }

    /// Stops before a bad message. The stream reports it after the queued messages. Returns whether it applied.
    pub(crate) fn on_bad_message(
        &mut self,
        ticket: Ticket,
        at: StoppedAt,
        error: StreamError,
    ) -> bool {
        let applies = self.awaits(ticket) && !self.end.ends_before(ticket.offset);
        if applies {
            let is_reported = false;
            self.halt(StopReason::BadMessage { at, is_reported }, error);
        }
        applies
    }

    /// Records a response without messages, which moves no offset. Returns what the fetcher must check or report.
    pub(crate) fn on_empty(&mut self, ticket: Ticket, response: EmptyResponse) -> Option<GapStep> {
        if !self.awaits(ticket) || self.end.ends_before(ticket.offset) {
            return None;
        }
        self.gap
            .on_empty(ticket, response, self.end.limit_at(ticket.offset))
    }

    /// Records why the responses are empty. Moves over a gap that reaches the end of reading.
    pub(crate) fn on_finding(&mut self, ticket: Ticket, finding: Finding) {
        if !self.awaits(ticket) {
            return;
        }
        match finding {
            Finding::Gap { .. } if self.damage.is_searching_at(ticket.offset) => {
                // The search can end at this offset, and the gap after it then needs its own check.
                self.gap.restart();
                self.pass_damage(ticket, &[], Some(ticket.offset));
            }
            Finding::Gap { end } if end == self.end.limit_at(ticket.offset) => {
                self.jump_to(self.end.next_wanted(end))
            }
            finding => self.gap.on_finding(ticket, finding),
        }
    }

    /// Returns the rule that finds an offset: `configured`, unless the stored offset requires another one.
    pub(crate) fn rule(&self, configured: AutoOffsetReset) -> AutoOffsetReset {
        if self.end.has_ranges() {
            return AutoOffsetReset::None;
        }
        let rule = self.rule.filter(|_| self.fetched.is_none());
        rule.unwrap_or(configured)
    }

    /// Whether a reset from the fetch offset to `offset` shows that an earlier reset has not helped.
    pub(crate) fn is_futile(&self, offset: i64) -> bool {
        self.fetched.is_some() && [Some(offset), self.reset_to].contains(&self.fetched)
    }

    /// Continues at `offset`, which `auto.offset.reset` chose. Returns whether the fetch offset has moved.
    pub(crate) fn on_start(&mut self, ticket: LookupTicket, offset: i64) -> bool {
        if !self.awaits(ticket) || self.fetched == Some(offset) {
            return false;
        }
        if self.fetched > Some(offset) {
            self.go_back_to(offset);
        } else {
            self.end.pass(self.committable(), self.fetched, offset);
            self.jump_to(offset);
        }
        self.reset_to = Some(offset);
        self.damage.forget();
        true
    }

    /// Stops, because no offset is usable and `auto.offset.reset` is `none`. Returns whether it applied.
    pub(crate) fn on_no_offset(&mut self, ticket: LookupTicket, error: StreamError) -> bool {
        let applies = self.awaits(ticket);
        if applies {
            self.halt(StopReason::NoOffset, error);
        }
        applies
    }

    /// Records that the leader may have changed. After an unclean election, the log has other entries.
    pub(crate) fn on_new_leader(&mut self) {
        self.leaders.add();
        self.identity.doubt();
        self.damage.set_entry_start(None);
    }

    /// Records the leader's id of the topic. Returns whether the partition starts again, in a new topic.
    ///
    /// The position does not matter for that, so only the leader of the ticket must be the present one.
    pub(crate) fn on_topic_id(&mut self, ticket: LookupTicket, id: Option<TopicId>) -> bool {
        let applies = self.ownership == Ownership::Owned && ticket.leader == self.leaders.current();
        if !applies || !self.identity.differs_from(id) {
            return false;
        }
        if self.end.is_wanted() {
            self.on_deleted();
            self.marker = self.fetched.map(Marker::Reposition);
            return false;
        }
        self.identity.replace(id);
        self.commits.replace_until(self.fetched);
        // The application may have committed an offset after the fetch offset.
        self.commits.follow(0);
        self.move_to(0);
        // Retention may have deleted the first messages already.
        (self.fetched, self.rule) = (None, Some(AutoOffsetReset::Smallest));
        (self.high_watermark, self.reset_to) = (None, None);
        self.damage = Damage::default();
        true
    }

    /// Records that the leader's log has everything before the fetch offset.
    pub(crate) fn on_verified(&mut self, ticket: Ticket) {
        if self.awaits(ticket) {
            self.leaders.set_verified();
        }
    }

    /// Continues at `offset`, where the leader's log diverges from the fetched messages. Returns whether it applied.
    pub(crate) fn on_truncation(&mut self, ticket: Ticket, offset: i64) -> bool {
        let applies = self.awaits(ticket);
        if applies {
            self.go_back_to(offset);
        }
        applies
    }

    // From the stream. It passes the epoch of the queue entry.

    /// Adopts the offsets that the stream has marked in the present epoch.
    #[inline]
    pub(crate) fn on_marks(&mut self, returned: Option<i64>, consumed: Option<i64>) {
        self.returned = returned.or(self.returned);
        self.consumed = consumed.or(self.consumed);
    }

    /// Records that the stream returns a message, with `consumed.on=ack`. Returns `false` if it must not.
    ///
    /// So a rebalance that has stopped the delivery finds all messages for which it must wait.
    #[inline]
    pub(crate) fn on_unacknowledged(&mut self, message: MessageId, now: Instant) -> bool {
        let is_current = self.epoch == message.epoch && self.ownership == Ownership::Owned;
        if is_current {
            self.acks.add(message, now);
        }
        is_current
    }

    /// Handles corruption that the stream has found after `position`. Returns whether to report it.
    ///
    /// Drops everything from `position` on. The first time, that is fetched again.
    pub(crate) fn on_corrupt_entry(&mut self, at: StoppedAt, position: i64, epoch: u64) -> bool {
        if self.is_outdated(epoch) {
            return false;
        }
        if at.resume == position {
            // Otherwise the next response could begin with this entry, and hide that it overlaps the one before.
            self.damage.set_entry_start(Some(position));
        }
        self.rewind(Some(position), epoch);
        self.identity.doubt();
        let is_reported = self.damage.confirms(at.offset);
        self.stopped = is_reported.then_some(StopReason::BadMessage { at, is_reported });
        is_reported
    }

    /// Records that the stream has reached the point where fetching stopped. Returns whether to report it.
    ///
    /// Not during a pause: the partition is fetched again after the resume, and stops again.
    pub(crate) fn on_halt(&mut self, epoch: u64) -> bool {
        if self.is_paused {
            self.rewind(self.fetched, epoch);
        }
        let applies = !self.is_outdated(epoch);
        if applies && let Some(StopReason::BadMessage { is_reported, .. }) = &mut self.stopped {
            *is_reported = true;
        }
        applies
    }

    /// Records the `event` that reports the stop, to repeat it. Skips a bad message if `on_bad_message` allows that.
    ///
    /// Must be in the same update as the stop. Otherwise a seek could come in between.
    pub(crate) fn on_report(&mut self, event: &Event, on_bad_message: OnBadMessage, now: Instant) {
        self.report = Some(Box::new((event.clone(), now)));
        if on_bad_message == OnBadMessage::Skip {
            self.skip();
        }
    }

    /// Drops everything from `position` on, the next offset to return, and fetches it again.
    pub(crate) fn rewind(&mut self, position: Option<i64>, epoch: u64) {
        if !self.is_outdated(epoch) {
            self.begin_epoch();
            self.fetched = position;
        }
    }

    // From the application and the group.

    /// Moves all offsets to `offset`, and forgets unacknowledged messages. Returns `false` after the revocation.
    pub(crate) fn seek(&mut self, offset: i64) -> bool {
        if self.ownership == Ownership::Revoked {
            return false;
        }
        self.move_to(offset);
        self.seek_epoch = self.epoch;
        self.acks = Unacknowledged::default();
        self.commits.follow(offset);
        self.damage.set_skipped(None);
        true
    }

    /// Continues after the bad message. Returns `None` if the stream has not reported one, and after the revocation.
    pub(crate) fn skip(&mut self) -> Option<StoppedAt> {
        let at = self.reported_bad_message();
        let at = at.filter(|_| self.ownership != Ownership::Revoked)?;
        self.damage.set_skipped(at.damaged);
        self.damage.set_entry_start(None);
        self.move_to(at.resume);
        Some(at)
    }

    /// Stops or continues fetching and delivery.
    ///
    /// The stream drops the queued messages of a paused partition, which would take the room of other partitions.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Advances the revocation of the partition. It never goes back.
    pub(crate) fn set_ownership(&mut self, ownership: Ownership) {
        self.ownership = self.ownership.max(ownership);
    }

    /// Forgets the unacknowledged messages after the last commit. The consumed offset stays before them.
    pub(crate) fn release(&mut self) {
        if self.acks.holds_commits() {
            self.consumed = self.committable();
            self.returned = self.consumed;
            self.epoch += 1;
        }
        self.acks = Unacknowledged::default();
    }

    /// Ends fetching and commits, because the topic was deleted. The stream still returns the queued messages.
    pub(crate) fn on_deleted(&mut self) {
        self.commits.end_topic(Successor::Missing);
        self.stopped = Some(StopReason::Deleted);
    }

    /// Returns the offset for a commit.
    pub(crate) fn next_commit(&mut self) -> Option<i64> {
        self.commits.next_offset(self.committable())
    }

    /// Allows the application to commit `offset`, or returns the reason against it.
    pub(crate) fn allow_commit(&mut self, of: &TopicPartition, offset: i64) -> Result<(), String> {
        self.commits
            .allow(of, offset, self.committable(), self.returned)
    }

    /// Returns the events to repeat at `now`, each once a minute.
    pub(crate) fn reminders(&mut self, of: &TopicPartition, now: Instant) -> [Option<Event>; 2] {
        let is_due =
            |(_, sent): &&mut (Event, Instant)| now.duration_since(*sent) >= REPORT_INTERVAL;
        let stopped = self
            .report
            .as_deref_mut()
            .filter(is_due)
            .map(|(event, sent)| {
                *sent = now;
                event.clone()
            });
        let overdue = self.acks.overdue(now);
        let overdue = overdue.map(|(offset, age)| Event::AckOverdue {
            topic_partition: of.clone(),
            offset,
            age,
        });
        [stopped, overdue]
    }

    // Queries.

    /// Returns the present position as a ticket.
    pub(crate) fn ticket(&self) -> LookupTicket {
        Ticket {
            offset: self.fetched,
            epoch: self.epoch,
            leader: self.leaders.current(),
        }
    }

    /// Returns the consumed offset, or that of the first unacknowledged message before it.
    pub(crate) fn committable(&self) -> Option<i64> {
        self.acks.before_oldest(self.consumed)
    }

    pub(crate) fn is_committed(&self) -> bool {
        self.committable() == self.commits.stored()
    }

    pub(crate) fn topic_id(&self) -> Option<TopicId> {
        self.identity.id()
    }

    /// Returns what a commit must store with `offset`.
    pub(crate) fn origin(&self, offset: i64) -> LogOrigin {
        let is_reached = Some(offset) <= self.returned.max(self.consumed);
        let epoch = self.leaders.epoch_before(offset).filter(|_| is_reached);
        self.identity
            .origin(epoch, !is_reached && self.commits.is_replaced(offset))
    }

    /// Returns the epoch that the last seek began. It has replaced the messages of earlier ones.
    pub(crate) fn seek_epoch(&self) -> u64 {
        self.seek_epoch
    }

    /// Whether the log may have messages from the fetch offset on.
    pub(crate) fn has_backlog(&self) -> bool {
        self.high_watermark.is_none() || self.high_watermark > self.fetched
    }

    /// Whether the log is not known to have messages from `offset` on.
    pub(crate) fn is_caught_up(&self, offset: i64) -> bool {
        self.high_watermark <= Some(offset)
    }

    /// Whether the last response was empty because the log ends at the fetch offset. Another one changes nothing.
    pub(crate) fn is_idle(&self) -> bool {
        self.high_watermark == self.fetched
            && self.gap.is_at_end(self.ticket())
            && !self.is_truncated()
            && !self.has_known_damage()
    }

    /// Whether the last responses at the fetch offset were empty although the log has later offsets.
    pub(crate) fn is_withheld(&self) -> bool {
        self.gap.is_withheld(self.ticket())
    }

    /// Whether the leader's log ends before the end of reading. A new leader's high watermark can still rise.
    pub(crate) fn is_truncated(&self) -> bool {
        self.gap.is_truncated(self.end.limit())
    }

    /// Returns how long the next fetch must allow the broker to wait. Zero unless it reads tiered storage.
    pub(crate) fn least_wait(&self) -> Duration {
        let wait = |offset| self.gap.least_wait(self.ticket().at(offset));
        self.fetched.map_or(Duration::ZERO, wait)
    }

    /// Whether an entry of the log is known to begin at `offset`.
    pub(crate) fn is_entry_start(&self, offset: i64) -> bool {
        self.damage.is_entry_start(offset)
    }

    /// Whether the next response may begin with a known damaged entry, or after one.
    pub(crate) fn has_known_damage(&self) -> bool {
        self.damage.is_known()
    }

    /// Whether a job has nothing more to fetch, unless the application acts.
    pub(crate) fn is_fetched(&self) -> bool {
        self.end.is_wanted() && (self.stopped.is_some() || self.end.is_fetched(self.fetched))
    }

    pub(crate) fn progress(&self) -> Progress {
        let position = self.committable();
        let is_read = self.end.is_reached(position);
        Progress {
            position,
            stored: self.commits.stored(),
            remaining: self.end.remaining(position),
            is_read,
            is_committed: self.commits.covers(position),
            is_deleted: self.commits.is_deleted(),
            obstacle: self.obstacle().filter(|_| !is_read),
        }
    }

    /// Returns the offsets that a job has consumed.
    pub(crate) fn ranges_read(&self) -> OffsetRanges {
        self.end.read_until(self.committable())
    }

    /// Returns what keeps a job from the end of the partition.
    fn obstacle(&self) -> Option<Shortfall> {
        let is_unusable = self.rule(AutoOffsetReset::Smallest) == AutoOffsetReset::None;
        let deleted = self.commits.is_deleted().then_some(StopReason::Deleted);
        Some(match deleted.or(self.stopped) {
            Some(StopReason::Deleted) => Shortfall::Deleted,
            Some(StopReason::BadMessage { at, .. }) => Shortfall::BadMessage(at.offset),
            Some(StopReason::NoOffset) if self.end.has_ranges() => Shortfall::Expired,
            Some(StopReason::NoOffset) if is_unusable => Shortfall::UnusableOffset,
            Some(StopReason::NoOffset) => Shortfall::NoOffset,
            None if self.is_paused => Shortfall::Paused,
            None if self.acks.len() > 0 => Shortfall::Unacknowledged,
            None if self.is_withheld() => Shortfall::Withheld,
            None if self.is_truncated() => Shortfall::Truncated,
            None => return self.end.shortfall(),
        })
    }

    pub(crate) fn stats(&self, topic_partition: TopicPartition, now: Instant) -> PartitionStats {
        PartitionStats {
            topic_partition,
            fetched: self.fetched,
            position: self.returned,
            consumed: self.committable(),
            committed: self.commits.stored(),
            high_watermark: self.high_watermark,
            unacknowledged: self.acks.len(),
            oldest_unacknowledged: self.acks.oldest_age(now),
            stopped_at: match self.stopped {
                Some(StopReason::NoOffset) => self.fetched,
                _ => self.reported_bad_message().map(|at| at.offset),
            },
            paused: self.is_paused,
            start: self.end.start(),
            end: self.end.offset(),
            remaining: self.end.remaining(self.committable()),
        }
    }

    #[inline]
    pub(crate) fn stream_view(&self) -> StreamView {
        StreamView {
            returned: self.returned,
            consumed: self.consumed,
            epoch: self.epoch,
            ownership: self.ownership,
            is_paused: self.is_paused,
            unacknowledged: self.acks.len(),
        }
    }

    /// Returns everything that other threads than the fetcher can change in the result of [`next`](Self::next).
    #[inline]
    pub(crate) fn fetcher_view(&self) -> impl PartialEq + use<> {
        let holds = [
            self.is_paused,
            self.stopped.is_some(),
            self.identity.is_doubted(),
        ];
        let end = [self.end.is_unknown(), self.end.is_fetched(self.fetched)];
        (self.ticket(), self.ownership, holds, end)
    }

    /// Returns the marker that the last change has left for the stream.
    #[inline]
    pub(crate) fn take_marker(&mut self) -> Option<Marker> {
        self.marker.take()
    }

    /// Whether a revocation or a seek has invalidated the messages of `epoch`. Permanent, unlike a pause.
    fn is_outdated(&self, epoch: u64) -> bool {
        self.ownership != Ownership::Owned || self.epoch != epoch
    }

    fn reported_bad_message(&self) -> Option<StoppedAt> {
        match self.stopped {
            Some(StopReason::BadMessage { at, is_reported }) if is_reported => Some(at),
            _ => None,
        }
    }

    /// Moves the fetch offset to the end of the job or to its next range, if the messages before `next` reach that.
    fn stop_at_end(&mut self, offset: i64, next: i64) {
        let limit = self.end.limit_at(offset);
        if next >= limit {
            let wanted = self.end.next_wanted(limit);
            if wanted > next {
                self.leaders.forget_batch();
            }
            self.fetched = Some(wanted);
            // The last messages before the end may be missing, so no message would move the consumed offset there.
            self.marker = Some(Marker::Reposition(wanted));
        }
    }

    fn halt(&mut self, reason: StopReason, error: StreamError) {
        self.stopped = Some(reason);
        self.marker = Some(Marker::Halt(Box::new(error)));
    }

    /// Continues at a later `offset`. Queued messages stay valid, and the consumed offset follows after them.
    fn jump_to(&mut self, offset: i64) {
        // Without a fetch offset, the queue has no valid messages.
        if self.consumed == self.fetched || self.fetched.is_none() {
            (self.returned, self.consumed) = (Some(offset), Some(offset));
        } else {
            self.marker = Some(Marker::Reposition(offset));
        }
        self.fetched = Some(offset);
        self.leaders.forget_batch();
        self.end.reopen();
    }

    /// Continues at an earlier `offset`, or at the consumed offset if that is before it.
    ///
    /// Drops the queue at once. Otherwise a commit could pass `offset`, and skip the messages that are written there.
    fn go_back_to(&mut self, offset: i64) {
        self.commits.replace_until(self.fetched);
        self.move_to(self.consumed.map_or(offset, |it| it.min(offset)));
    }

    /// Moves all offsets. Only a move backwards lowers the next commit.
    fn move_to(&mut self, offset: i64) {
        // A seek within the messages that were returned confirms those before it.
        let is_within = self.end.since() <= Some(offset);
        let until = if is_within {
            self.returned.min(Some(offset))
        } else {
            self.committable()
        };
        let offset = self.end.next_wanted(offset);
        self.end.restart(until, offset);
        if self.fetched > Some(offset) {
            self.commits.follow(offset);
        }
        (self.fetched, self.consumed) = (Some(offset), Some(offset));
        self.leaders.forget_batch();
        self.begin_epoch();
    }

    /// Invalidates the fetched messages. The consumed offset stays.
    fn begin_epoch(&mut self) {
        self.epoch += 1;
        self.returned = self.consumed;
        // The stream drops the report of a bad message together with the messages before it.
        (self.stopped, self.report) = (None, None);
        self.end.reopen();
        self.damage.restart_search();
    }
}

/// How far the revocation of a partition has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Ownership {
    Owned,
    /// Nothing is fetched or delivered. The application may still commit, seek and pause.
    Revoking,
    Revoked,
}

/// An entry for the stream's queue, after the messages so far.
#[derive(Debug)]
pub(crate) enum Marker {
    /// The next messages begin at this later offset.
    Reposition(i64),
    /// Fetching has stopped.
    Halt(Box<StreamError>),
}

/// Where the usable part of a fetched message set begins.
#[derive(Debug)]
pub(crate) enum SetStart {
    /// From this byte on, the set is a response to the ticket.
    At(Ticket, usize),
    /// No part is usable. The next fetch continues the search for the end of a skipped entry.
    Searching,
    /// The broker has left out a damaged entry at the ticket's offset. The text describes the damage.
    Misplaced(Ticket, String),
}

/// The part of the state that the stream needs for each message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamView {
    pub(crate) returned: Option<i64>,
    pub(crate) consumed: Option<i64>,
    pub(crate) epoch: u64,
    pub(crate) ownership: Ownership,
    pub(crate) is_paused: bool,
    pub(crate) unacknowledged: usize,
}

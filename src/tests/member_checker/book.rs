//! What the application may expect of a partition. This is the reference for most rules.

use std::ops::Range;

use crate::cluster::{LogOrigin, TopicId};
use crate::protocol::MessageFormat;
use crate::tests::member_checker::log::{Content, Log};
use crate::tests::member_checker::setup::Setup;

/// The text of a broken rule, which begins with its name.
pub(super) type Checked = Result<(), String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    /// The message must be delivered before any later one, and no commit may cover it.
    Owed,
    /// It is delivered and not processed. No commit may cover it.
    Held,
    /// It is processed, or the application has given it up.
    Done,
}

/// The commit before a release, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LastCommit {
    None,
    /// The application may have processed more messages during it.
    Slow,
    Prompt,
}

/// One offset of the log.
#[derive(Debug)]
pub(super) struct Line {
    /// The value. An offset is used again after a cut, but this number is not.
    id: u32,
    pub(super) content: Content,
    pub(super) duty: Duty,
    /// How many repeats have a cause.
    spare: u32,
    /// Compaction has removed it, so it may come or not.
    is_compacted: bool,
    /// A commit may cover it: the application has committed a later offset itself, or a reset has passed it.
    is_waived: bool,
    /// It is outside the ranges of the job.
    is_unwanted: bool,
}

impl Line {
    fn is_visible(&self) -> bool {
        !self.is_unwanted && !matches!(self.content, Content::Aborted | Content::Control(_))
    }

    fn is_open(&self) -> bool {
        self.duty != Duty::Done && self.is_visible() && !self.is_compacted
    }
}

#[derive(Default)]
pub(super) struct Book {
    pub(super) log: Log,
    /// By offset.
    pub(super) lines: Vec<Line>,
    ids: u32,
    /// Where the next owner continues in the present log.
    pub(super) stored: Option<i64>,
    /// The last commit, as Kafka stores it. `None` without origins.
    pub(super) record: Option<(i64, LogOrigin)>,
    /// The highest offset that the member has consumed or committed in any topic, with origins.
    reached: Option<i64>,
    /// How often the topic was created again.
    pub(super) recreations: u32,
    /// Whether the member still has the id of a deleted topic.
    pub(super) is_stale: bool,
    /// The lowest offset that a commit may store. `None` while a concurrent seek allows any.
    pub(super) floor: Option<i64>,
    /// The highest offset that the application has committed itself.
    pub(super) given: i64,
    /// The highest offset from which the member has gone back. A commit up to there may be for a lost message.
    pub(super) replaced_until: i64,
    /// The log was cut and the member cannot know yet. No client could notice messages that are appended now.
    pub(super) is_blind: bool,
    /// Whether the log was cut, or two responses were damaged. Then any message can look bad.
    pub(super) is_disturbed: bool,
    pub(super) was_garbled: bool,
    pub(super) is_paused: bool,
    /// The offsets of the log when a job requested them.
    pub(super) job: Option<Range<i64>>,
    /// Whether a stream of the job has reported the partition as incomplete.
    pub(super) is_incomplete: bool,
    /// Whether unread offsets had expired at the start of a job, or a reset has passed such offsets.
    pub(super) has_passed_expired: bool,
    /// Whether `auto.offset.reset` must still choose the first position.
    pub(super) lacks_start: bool,
    /// Increases when returned messages stop counting: at a seek and at a release.
    pub(super) stamp: u32,
}

impl Book {
    pub(super) fn deliver(&mut self, offset: i64, id: u32) -> Checked {
        let missed = self.first_open(offset, |line| line.duty == Duty::Owed);
        if self.job.as_ref().is_some_and(|job| offset >= job.end) {
            return Err(format!("limit: {offset} was written after the start"));
        }
        let is_stale = self.is_stale;
        // A message that was fetched before a cut may still be delivered.
        let Some(line) = self.line(offset, id) else {
            return Ok(());
        };
        match (missed, line.duty) {
            _ if !line.is_visible() => return Err(format!("hidden: {offset} was delivered")),
            // The model's Fetch names no topic id, so it can return messages of the new topic at an old offset.
            _ if is_stale => line.spare += 1,
            (Some(missed), _) => return Err(format!("gap: {offset} came before {missed}")),
            (_, Duty::Owed) => {}
            _ if line.spare > 0 => line.spare -= 1,
            _ => return Err(format!("repeat: {offset} came again without a cause")),
        }
        line.duty = Duty::Held;
        Ok(())
    }

    /// Records a commit of `offset`, after which the next owner continues at `start`.
    pub(super) fn commit(&mut self, offset: i64, start: i64) -> Checked {
        let floor = self.floor;
        (self.stored, self.floor) = (Some(start), floor.and(Some(offset)));
        match self.first_open(start, |line| !line.is_waived) {
            Some(open) => Err(format!("ahead: the commit of {offset} covers {open}")),
            None if Some(offset) < floor => {
                Err(format!("back: {offset} is committed after {floor:?}"))
            }
            None => Ok(()),
        }
    }

    /// Whether the log has a bad message, or any message can look bad.
    pub(super) fn may_be_bad(&self) -> bool {
        self.is_disturbed || self.lines.iter().any(|line| line.content == Content::Bad)
    }

    /// Whether a job may fail because of expired messages.
    pub(super) fn has_loss(&self) -> bool {
        self.has_passed_expired || self.has_shrunk()
    }

    /// Whether the log has lost messages that it had at the start of the job.
    pub(super) fn has_shrunk(&self) -> bool {
        self.job
            .as_ref()
            .is_some_and(|job| job.start < self.log.start)
    }

    /// Records a reported reset over `offsets`, which must not belong to a job.
    pub(super) fn reset_over(&mut self, offsets: Range<i64>) -> Checked {
        let job = self
            .job
            .clone()
            .filter(|_| self.recreations == 0)
            .unwrap_or(0..0);
        self.skip(offsets.clone());
        self.has_passed_expired = true;
        if offsets.start.max(job.start) < offsets.end.min(job.end) && !self.is_disturbed {
            return Err(format!("gap: a job of {job:?} skips {offsets:?}"));
        }
        Ok(())
    }

    /// Records a commit to Kafka.
    pub(super) fn commit_with(&mut self, offset: i64, origin: LogOrigin) -> Checked {
        self.record = Some((offset, origin));
        self.reach(Some(offset));
        if origin.topic_id != self.topic_id() {
            (self.stored, self.floor) = (None, Some(0));
            return Ok(());
        }
        // The member cannot know the epoch of a message that it has never received.
        let is_unseen =
            |(_, line): (_, &mut Line)| line.is_compacted || line.content == Content::Bad;
        if let Some(epoch) = origin.leader_epoch
            && !self.log.has_written(offset - 1, epoch)
            && !self.range(offset - 1..offset).any(is_unseen)
        {
            return Err(format!("epoch: {offset} is committed with {epoch}"));
        }
        self.commit(offset, self.verified_start().unwrap_or(offset))
    }

    /// Returns where the next owner continues after it has verified the stored epoch. `None` without one, and in a job.
    pub(super) fn verified_start(&self) -> Option<i64> {
        let (offset, origin) = self.record?;
        let applies = origin.topic_id == self.topic_id() && self.job.is_none();
        let epoch = origin.leader_epoch.filter(|_| applies)?;
        Some(offset.min(self.log.end_of_leader_epoch(epoch)))
    }

    pub(super) fn reach(&mut self, offset: Option<i64>) {
        self.reached = self.reached.max(offset);
    }

    pub(super) fn topic_id(&self) -> Option<TopicId> {
        TopicId::new(u128::from(self.recreations) + 1)
    }

    /// Replaces the topic by a new one with `entries`. An odd number shifts the boundaries of the batches.
    pub(super) fn recreate(&mut self, setup: &Setup, entries: usize) {
        // The report of an old message can still come.
        self.is_disturbed = self.may_be_bad() || self.was_garbled;
        (self.log, self.lines) = (self.log.successor(), Vec::new());
        (self.stored, self.record) = (None, None);
        (self.is_stale, self.is_blind, self.lacks_start) = (true, false, false);
        self.recreations += 1;
        if !entries.is_multiple_of(2) {
            self.append_entry(setup, Content::Messages, 1);
        }
        (0..entries / 2 * 2).for_each(|_| self.append(setup, Content::Messages));
    }

    /// Records that the member has the id of the new topic. It then owes all of its messages.
    pub(super) fn follow_topic(&mut self) {
        for line in &mut self.lines {
            (line.duty, line.is_waived) = (Duty::Owed, false);
        }
        (self.is_stale, self.floor, self.given) = (false, Some(0), 0);
    }

    /// Checks that a job has committed the partition, unless it has reported it as incomplete.
    pub(super) fn check_committed(&self) -> Checked {
        match &self.job {
            _ if self.is_incomplete => Ok(()),
            Some(job) if job.is_empty() || self.stored >= Some(job.end) => Ok(()),
            // A deleted topic needs no commit.
            Some(job) if self.recreations > 0 && self.reached >= Some(job.end) => Ok(()),
            job => Err(format!("end: {:?} is stored for {job:?}", self.stored)),
        }
    }

    /// Checks that the application has processed the messages of a job, unless that has reported the partition.
    pub(super) fn check_processed(&mut self) -> Checked {
        let end = self.job.as_ref().map_or(i64::MAX, |job| job.end);
        match self.first_open(end, |line| !line.is_waived) {
            Some(open) if !self.is_incomplete && self.recreations == 0 => {
                Err(format!("end: it came before {open}"))
            }
            _ => Ok(()),
        }
    }

    /// Records a refused pause, after which the uncommitted messages come again.
    pub(super) fn on_refusal(&mut self) {
        let uncommitted = self.range(self.stored.unwrap_or(0)..i64::MAX);
        uncommitted.for_each(|(_, line)| line.spare += 1);
    }

    /// Ends the member's ownership. After a prompt last commit, only what follows an unprocessed message may come again.
    ///
    /// A job can also continue before the stored offset, after a seek that no commit has stored.
    pub(super) fn release(&mut self, commit: LastCommit, is_job: bool) -> Checked {
        let stored = self.stored.unwrap_or(0);
        let lost = self.first_open(stored, |line| !line.is_waived);
        let is_unfinished = |line: &Line| line.duty != Duty::Done && line.is_visible();
        let open = self
            .range(0..i64::MAX)
            .find(|(_, line)| is_unfinished(line));
        let open = open.map_or(i64::MAX, |(offset, _)| offset);
        let floor = self.floor.filter(|_| is_job).unwrap_or(stored).min(stored);
        let repeats_from = match commit {
            LastCommit::Prompt => open,
            _ => floor,
        };
        for (offset, line) in self.range(0..i64::MAX) {
            line.spare += u32::from(offset >= repeats_from);
            line.duty = match line.duty {
                // Without a last commit, a seek or a reset may be lost with the partition.
                _ if offset < stored => Duty::Done,
                Duty::Held => Duty::Owed,
                duty => duty,
            };
        }
        (self.floor, self.stamp) = (Some(floor), self.stamp + 1);
        match lost.filter(|_| commit != LastCommit::None) {
            Some(lost) => Err(format!(
                "ahead: the last commit, of {stored}, covers {lost}"
            )),
            None => Ok(()),
        }
    }

    pub(super) fn append(&mut self, setup: &Setup, content: Content) {
        let is_legacy = setup.format == MessageFormat::V0;
        match content {
            Content::Messages if is_legacy && !setup.is_compressed => {
                (0..2).for_each(|_| self.append_entry(setup, content, 1));
            }
            Content::Messages => self.append_entry(setup, content, 2),
            Content::Bad => self.append_entry(setup, content, 1),
            _ if is_legacy => {}
            _ => {
                self.append_entry(setup, content, 2);
                self.append_entry(setup, Content::Control(content == Content::Committed), 1);
            }
        }
    }

    fn append_entry(&mut self, setup: &Setup, content: Content, count: u32) {
        let ids: Vec<u32> = (self.ids..self.ids + count).collect();
        self.ids += count;
        let offsets = self.log.end..;
        self.log.append(setup, content, &ids);
        self.lines.extend(offsets.zip(ids).map(|(offset, id)| Line {
            id,
            content,
            duty: Duty::Owed,
            spare: 0,
            is_compacted: false,
            is_waived: false,
            is_unwanted: !setup.wants(offset),
        }));
    }

    pub(super) fn compact(&mut self, from_end: usize) {
        let removed = self.log.compact(from_end).unwrap_or(0..0);
        self.range(removed)
            .for_each(|(_, line)| line.is_compacted = true);
    }

    pub(super) fn cut(&mut self) {
        if self.log.cut() {
            self.lines.truncate(usize::try_from(self.log.end).unwrap());
            (self.is_blind, self.is_disturbed) = (true, true);
            self.stored = self.verified_start().or(self.stored);
        }
    }

    pub(super) fn process(&mut self, offset: i64, id: u32) {
        if let Some(line) = self.line(offset, id) {
            line.duty = Duty::Done;
        }
    }

    /// Records that the handler of a message has failed.
    pub(super) fn fail(&mut self, offset: i64, id: u32) {
        if let Some(line) = self.line(offset, id) {
            line.duty = Duty::Owed;
        }
    }

    /// Records the report of a bad message, which the application may give up.
    pub(super) fn give_up(&mut self, offset: i64) -> Checked {
        if self.is_stale {
            let error = format!("error: {offset} of the new topic was reported");
            return self.may_be_bad().then_some(()).ok_or(error);
        }
        let (entry, is_disturbed) = (self.log.entry_at(offset), self.is_disturbed);
        if offset < self.log.start && !is_disturbed {
            return Ok(());
        }
        // After a gap, the report names an offset before the entry. That can also be before an entry that was skipped.
        let is_skipped = self.first_open(entry.end, |_| true).is_none();
        let next = self
            .first_open(i64::MAX, |_| true)
            .map(|it| self.log.entry_at(it));
        let next = next.filter(|it| {
            self.range(it.clone())
                .all(|(_, line)| line.content == Content::Bad)
        });
        let entry = next.filter(|_| is_skipped).unwrap_or(entry);
        self.range(entry).try_for_each(|(_, line)| {
            (line.duty, line.spare) = (Duty::Done, line.spare + 1);
            match line.content {
                Content::Bad => Ok(()),
                _ if is_disturbed => Ok(()),
                _ => Err(format!("error: the valid message {offset} was reported")),
            }
        })
    }

    pub(super) fn seek(&mut self, offset: i64) {
        for (at, line) in self.range(0..i64::MAX) {
            line.duty = if at < offset { Duty::Done } else { Duty::Owed };
            (line.spare, line.is_waived) = (0, false);
        }
        self.floor = self.floor.min(Some(offset));
        (self.lacks_start, self.stamp) = (false, self.stamp + 1);
    }

    /// Records that the application commits `offset` itself.
    pub(super) fn waive(&mut self, offset: i64) {
        self.range(0..offset)
            .for_each(|(_, line)| line.is_waived = true);
        self.given = self.given.max(offset);
    }

    /// Records the first position of a partition without a stored offset.
    pub(super) fn begin_at(&mut self, start: i64) {
        self.skip(0..start);
        self.lacks_start = false;
    }

    /// Records that `auto.offset.reset` has skipped these offsets.
    fn skip(&mut self, offsets: Range<i64>) {
        for (_, line) in self.range(offsets) {
            // The next owner would skip a held message, too.
            (line.spare, line.is_waived) = (line.spare + 1, true);
            if line.duty == Duty::Owed {
                line.duty = Duty::Done;
            }
        }
    }

    /// Records that a reported reset or truncation has moved the member back `from` an offset.
    pub(super) fn go_back(&mut self, from: i64, fetched: i64, consumed: i64) {
        self.replaced_until = self.replaced_until.max(from);
        self.range(fetched..i64::MAX)
            .for_each(|(_, line)| line.spare += 1);
        self.floor = self.floor.min(Some(consumed));
        self.is_blind &= fetched > self.log.end;
    }

    /// Returns the first message of the log before `end` that the application has not processed, and that `counts`.
    pub(super) fn first_open(&mut self, end: i64, counts: impl Fn(&Line) -> bool) -> Option<i64> {
        let mut lines = self.range(self.log.start..end);
        lines
            .find(|(_, line)| line.is_open() && counts(line))
            .map(|(offset, _)| offset)
    }

    pub(super) fn range(&mut self, offsets: Range<i64>) -> impl Iterator<Item = (i64, &mut Line)> {
        (0..)
            .zip(&mut self.lines)
            .filter(move |(offset, _)| offsets.contains(offset))
    }

    fn line(&mut self, offset: i64, id: u32) -> Option<&mut Line> {
        let line = self.lines.get_mut(usize::try_from(offset).unwrap());
        line.filter(|line| line.id == id)
    }
}

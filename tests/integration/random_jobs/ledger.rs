//! Judges the history of a round.
//!
//! - After status 0, every message of the job was written to an output or reported as lost, and is committed.
//!   A message that is deleted after the start of a worker fails that worker, if it meets the gap.
//!   Without `--fail-on-data-loss=false`, every loss fails the workers that start before a commit has passed it.
//! - A worker prints whole lines, and only messages of its job: none that is newer than its ends, or aborted.
//!   Only a worker that fails may print a recreated topic, and only at its position in the old one.
//! - No committed offset is ahead of the messages that were written or reported.
//! - No committed offset falls, unless a worker reports a recreated topic or the group was idle for a week.
//! - `--ranges-out` lists only printed messages, and all that the worker has committed, even after a kill.
//! - A worker that is neither blocked nor stopped ends within its timers.
//! - A worker without faults repeats nothing, and succeeds unless offsets of its group have expired.
//!   Its window fails only for a log that begins later, unless that log is empty and its topic has older messages.
//!   It also fails if a message from the future ends it.
//!   Each of its warnings about times has a cause.
//! - No worker warns of a deleted output. A worker warns of an overwritten one exactly if it has one and commits.
//! - The reason of a failure is true, and `--summary-json` agrees with the status and the outputs.

use std::collections::BTreeSet;

use crate::random_jobs::accounts::{Accounts, identify, mistaken_log};
use crate::random_jobs::log::{FUTURE, Log, Message, NO_TIME, covers};
use crate::random_jobs::outcome::{check_status, check_summary};
use crate::random_jobs::plan::{Setup, Sink};
use crate::random_jobs::round::History;
use crate::random_jobs::run::Run;
use crate::random_jobs::{Tick, Verdict};

/// `offsets.retention.minutes`.
const RETENTION_DAYS: u32 = 7;

/// Observations within which a free worker notices a deleted topic: at least 2.5 s.
const NOTICE_LIMIT: Tick = 100;

pub(super) struct Ledger<'a> {
    setup: &'a Setup,
    history: &'a History,
    accounts: Accounts<'a>,
}

/// The size of a search.
#[derive(Debug, Default)]
pub(super) struct Totals {
    rounds: usize,
    workers: usize,
    successes: usize,
    lines: usize,
    commits: usize,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(setup: &'a Setup, history: &'a History) -> Self {
        Self {
            setup,
            history,
            accounts: Accounts::new(setup, history),
        }
    }

    pub(super) fn violations(&self) -> Vec<String> {
        let mut all = Vec::new();
        for run in &self.history.runs {
            let mut verdicts = vec![
                check_status(run, self.meets_loss(run), self.may_cut_window(run)),
                check_summary(run),
                self.check_lines(run),
                self.check_repeats(run),
                self.check_time_warnings(run),
                check_output_file(run),
            ];
            for log in self.history.logs.iter().filter(|it| run.has_end_in(it)) {
                verdicts.push(self.check_ranges(run, log));
                verdicts.push(self.check_reasons(run, log));
                if run.claims_success() {
                    verdicts.push(self.check_success(run, log));
                }
            }
            let failures = verdicts.into_iter().filter_map(Result::err);
            all.extend(failures.map(|it| format!("worker {} {it}", run.number)));
        }
        for log in &self.history.logs {
            let verdicts = [self.check_falls(log), self.check_commits(log)];
            all.extend(verdicts.into_iter().filter_map(Result::err));
        }
        all
    }

    pub(super) fn add_to(&self, totals: &mut Totals) {
        totals.rounds += 1;
        for run in &self.history.runs {
            totals.workers += 1;
            totals.successes += usize::from(run.claims_success());
            totals.lines += run.lines.len();
        }
        for log in &self.history.logs {
            totals.commits += log.commits.len();
        }
    }

    fn check_lines(&self, run: &Run) -> Verdict {
        for (tick, line) in &run.lines {
            let Some((log, message)) = identify(&self.history.logs, line) else {
                return Err(format!("has printed a line that is no message: {line:?}"));
            };
            let is_committed = message.is_decided_at(*tick) && !message.is_aborted;
            let is_mistaken = self.setup.has_zookeeper
                && mistaken_log(&self.history.logs, run, log, message).is_some();
            let fault = if is_mistaken && !run.claims_success() {
                continue;
            } else if log.created > run.ready {
                "belongs to a newer topic"
            } else if message.written > run.ready {
                "is newer than its job"
            } else if self.setup.reads_committed && !is_committed {
                "is not committed by its transaction"
            } else if !run.is_in_window(message.time) && !follows_hidden_end(run, log, message) {
                "is outside its window"
            } else {
                continue;
            };
            let offset = message.offset;
            return Err(format!("has printed {offset} of {log}, which {fault}"));
        }
        Ok(())
    }

    /// Returns whether a run must report offsets that had expired before the group committed them.
    fn meets_loss(&self, run: &Run) -> bool {
        if !run.uses_group() {
            let is_lost = |it: &Log| begins_late(run, it) && !self.is_quiet(run, it);
            return self.setup.fails_on_loss && self.history.logs.iter().any(is_lost);
        }
        let has_gap = |it: &Log| {
            let commit = self.accounts.own_commit_at(it, run.started);
            it.exists_at(run.started) && it.start_at(run.ended) > commit.unwrap_or(0)
        };
        self.setup.fails_on_loss && !run.options.is_idle && self.history.logs.iter().any(has_gap)
    }

    /// Returns whether a message from the future can end the window of a run, and so fail it.
    fn may_cut_window(&self, run: &Run) -> bool {
        let mut messages = self.history.logs.iter().flat_map(|it| &it.messages);
        self.setup.fails_on_loss
            && run.options.until_time.is_some()
            && messages.any(|it| it.time == FUTURE)
    }

    /// Returns whether a log is empty at the start of a window, and its topic has a message from before that.
    fn is_quiet(&self, run: &Run, log: &Log) -> bool {
        let has_older = |it: &Log| {
            let times = it.kept_at(run.started).map(|message| message.time);
            let mut older = times.take_while(|time| Some(*time) < run.options.from_time);
            it.place.0 == log.place.0
                && it.exists_at(run.started)
                && older.any(|time| time != NO_TIME || self.setup.has_zookeeper)
        };
        let mut messages = log.kept_at(run.ended).filter(|it| it.written < run.started);
        // A log with only a marker is not empty.
        let is_empty = log.start_at(run.ended) == log.end || !run.options.must_succeed;
        messages.next().is_none() && is_empty && self.history.logs.iter().any(has_older)
    }

    fn check_time_warnings(&self, run: &Run) -> Verdict {
        let logs = || self.history.logs.iter().filter(|it| run.has_end_in(it));
        let ends_untimed = |it: &Log| it.messages.last().is_some_and(|it| it.time == NO_TIME);
        let is_early =
            |it: &&Log| run.reports(&[&it.name(), "is before the log"]) && !begins_late(run, it);
        let is_untimed = !self.setup.has_zookeeper
            && run.options.until_time.is_some()
            && logs().any(ends_untimed);
        let from_time = run.options.from_time;
        let is_empty = from_time.is_some() && from_time == run.options.until_time;
        match logs().find(is_early) {
            _ if !run.options.must_succeed => Ok(()),
            _ if run.reports(&["the window is empty"]) != is_empty => {
                Err(format!("reports an empty window: {}", !is_empty))
            }
            Some(log) => Err(format!("warns that {log} begins after its window")),
            None if run.reports(&["no timestamp"]) != is_untimed => {
                Err(format!("reports missing timestamps: {}", !is_untimed))
            }
            None => Ok(()),
        }
    }

    fn check_repeats(&self, run: &Run) -> Verdict {
        let mut printed = BTreeSet::new();
        let lines = run.lines.iter().filter(|_| run.options.must_succeed);
        for (log, message) in lines.filter_map(|it| identify(&self.history.logs, &it.1)) {
            let offset = message.offset;
            let commit = self.accounts.own_commit_at(log, run.started);
            if !printed.insert((log.id, offset)) || (run.uses_group() && Some(offset) < commit) {
                return Err(format!("has repeated {offset} of {log} without a fault"));
            }
        }
        Ok(())
    }

    fn check_success(&self, run: &Run, log: &Log) -> Verdict {
        let job = log.messages.iter().filter(|it| self.is_due(run, log, it));
        let is_alone = self.is_alone(run, run.ended);
        let is_accounted = |it: &Message| {
            if run.uses_group() {
                // A single worker notices a loss after its start, even if the group has no offset.
                let must_notice = is_alone && it.offset >= log.start_at(run.ready);
                self.accounts.is_accounted(log, it, run.ended)
                    && (!must_notice || self.accounts.is_shown(log, it, run.ended))
                    && !self.accounts.is_mistaken(log, it)
            } else {
                self.accounts.has_printed(run, log, it)
                    || ((!self.setup.fails_on_loss || self.is_quiet(run, log))
                        && is_reported_before_window(run, log, it))
            }
        };
        let missing = job.clone().filter(|it| !is_accounted(it));
        if let Some(missing) = describe(missing) {
            return Err(format!("has succeeded without {missing} of {log}"));
        }
        let (losses, start) = (run.losses(log), log.start_at(run.ready));
        let skipped = job.clone().filter(|it| {
            it.offset >= start
                && covers(&losses, it)
                && !self.accounts.is_printed(log, it, run.ended)
        });
        if let Some(skipped) = describe(skipped) {
            return Err(format!(
                "has succeeded, although {log} lost {skipped} during the job"
            ));
        }
        let unread = self.unread_from(run, log);
        let expired = job.clone().filter(|it| {
            let is_unread = unread.is_some_and(|first| it.offset >= first) || covers(&losses, it);
            self.setup.fails_on_loss && is_unread && it.offset < log.start_at(run.started)
        });
        if let Some(expired) = describe(expired) {
            return Err(format!(
                "has succeeded, although {log} lost {expired} before the job"
            ));
        }
        let last = job.map(|it| it.offset).next_back();
        let last = last.filter(|it| *it >= log.start_at(run.ended) && log.exists_at(run.ended));
        match (last, log.commit_at(run.ended)) {
            (Some(last), commit) if run.uses_group() && commit <= Some(last) => Err(format!(
                "has succeeded with {log} committed at {commit:?}, not after {last}"
            )),
            _ => Ok(()),
        }
    }

    /// Returns the highest offset of the group that a run can have found at its start.
    fn unread_from(&self, run: &Run, log: &Log) -> Option<i64> {
        let is_alone = self.is_alone(run, run.ready);
        let offset = self
            .accounts
            .own_commit_at(log, if is_alone { run.started } else { run.ready });
        offset.filter(|_| run.uses_group())
    }

    /// Returns whether the group has no other worker from the start of a run `until` a time.
    fn is_alone(&self, run: &Run, until: Tick) -> bool {
        let overlaps = |it: &&Run| it.started < until && it.ended > run.started;
        self.accounts.workers().filter(overlaps).count() == 1
    }

    /// Returns whether a message belongs to the job of a run.
    fn is_due(&self, run: &Run, log: &Log, message: &Message) -> bool {
        let is_before = |it: &Message| it.offset <= message.offset;
        let is_after_transaction = || {
            let open = log.first_open_at(run.started).filter(|it| is_before(it));
            let is_reported = || run.reports(&[&log.name(), "transaction is open"]);
            open.is_some_and(|it| it.is_decided_at(run.ready) || is_reported())
        };
        let is_after_future_message = || {
            let mut earlier = log.messages.iter().take_while(|it| is_before(it));
            earlier.any(|it| it.time == FUTURE) && run.reports(&[&log.name(), "future"])
        };
        message.written < run.started
            && run.is_in_window(message.time)
            && !self.accounts.is_hidden(message, run.ended)
            && !(self.setup.reads_committed && run.uses_group() && is_after_transaction())
            && !(run.options.until_time.is_some()
                && !self.setup.fails_on_loss
                && is_after_future_message())
    }

    fn check_ranges(&self, run: &Run, log: &Log) -> Verdict {
        if !run.options.writes_ranges && run.summary_ranges().is_none() {
            return Ok(());
        }
        let listed = run.listed(log);
        let visible = log
            .messages
            .iter()
            .filter(|it| !self.accounts.is_hidden(it, run.ended));
        let (listed, unlisted): (Vec<_>, Vec<_>) = visible.partition(|it| covers(&listed, it));
        let extra = listed.into_iter();
        if let Some(extra) = describe(extra.filter(|it| !self.accounts.has_printed(run, log, it))) {
            return Err(format!("lists {extra} of {log}, which it has not printed"));
        }
        let commit = self.accounts.own_commit_at(log, run.ended);
        let is_committed_by_run = |it: &Message| {
            let mut others = self
                .accounts
                .workers()
                .filter(|other| other.number != run.number);
            run.uses_group()
                && Some(it.offset) < commit
                && it.offset >= log.start_at(run.ended)
                && !others.any(|other| {
                    other.started < run.ended && self.accounts.has_printed(other, log, it)
                })
                && log.commit_at(run.started) <= Some(it.offset)
        };
        // A rebalance leaves the lines in a pipe to the next owner, which prints and lists them again.
        let has_pipe = matches!(run.options.sink, Sink::Pipe | Sink::BlockedPipe);
        let lists_all = run.claims_success() && !(has_pipe && run.uses_group());
        let omitted = unlisted.into_iter().filter(|it| {
            self.accounts.has_printed(run, log, it) && (lists_all || is_committed_by_run(it))
        });
        match describe(omitted) {
            Some(omitted) => Err(format!("omits {omitted} of {log} from its ranges")),
            None => Ok(()),
        }
    }

    fn check_reasons(&self, run: &Run, log: &Log) -> Verdict {
        let is_long_deleted = |deleted: Tick| deleted.max(run.held) + NOTICE_LIMIT < run.ended;
        let commit = self
            .accounts
            .own_commit_at(log, run.started)
            .filter(|_| run.uses_group());
        let has_lost = log.start_at(run.ended) > commit.unwrap_or(0);
        let fault = if run.fails_with(log, "the topic was deleted") && log.exists_at(run.ended) {
            "reports a deletion that has not happened"
        } else if run.fails_with(log, "the log has lost") && !has_lost {
            "reports a loss that has not happened"
        } else if run.fails_with(log, "other members") && log.deleted.is_some_and(is_long_deleted) {
            "blames other members for the deletion"
        } else {
            return Ok(());
        };
        Err(format!("{fault} in {log}"))
    }

    fn check_commits(&self, log: &Log) -> Verdict {
        for &(tick, offset) in &log.commits {
            let Some(offset) = offset else { continue };
            let passed = |log: &Log| {
                let before = log.messages.iter().filter(|it| it.offset < offset);
                let beyond = (offset > log.end).then(|| String::from("the end"));
                describe(before.filter(|it| !self.accounts.is_accounted(log, it, tick))).or(beyond)
            };
            let mut earlier = self
                .accounts
                .predecessors(log)
                .filter(|it| it.place == log.place);
            let is_inherited =
                tick <= self.accounts.handover(log) && earlier.any(|it| passed(it).is_none());
            if let Some(passed) = passed(log).filter(|_| !is_inherited) {
                return Err(format!("{log} is committed at {offset}, past {passed}"));
            }
        }
        Ok(())
    }

    fn check_falls(&self, log: &Log) -> Verdict {
        for pair in log.commits.windows(2) {
            let ((since, old), (tick, new)) = (pair[0], pair[1]);
            let is_recreated = || {
                let mut runs = self.accounts.workers().filter(|it| it.ended > log.created);
                since <= self.accounts.handover(log) && runs.any(|it| it.reports(&["was deleted"]))
            };
            let days = self.accounts.idle_days(tick);
            if new.is_none() && days < RETENTION_DAYS && since > self.accounts.handover(log) {
                return Err(format!(
                    "{log} has lost its offset {days} days after a success"
                ));
            }
            if new.is_some() && new < old && !is_recreated() {
                return Err(format!("{log} has fallen from {old:?} to {new:?}"));
            }
        }
        Ok(())
    }
}

/// Returns whether a message is or follows one with a future timestamp that the lookup of the end cannot see.
///
/// The broker finds no message after a blind file, and the last message of the log does not contradict that.
fn follows_hidden_end(run: &Run, log: &Log, message: &Message) -> bool {
    let ends_older = |tick| {
        let last = log.kept_at(tick).last();
        last.is_some_and(|it| Some(it.time) < run.options.until_time)
    };
    let mut earlier = log.messages.iter().filter(|it| it.offset <= message.offset);
    log.has_blind_file
        && earlier.any(|it| it.time == FUTURE)
        && (run.started..=run.ready).any(ends_older)
}

/// Returns whether a log has lost its start, and does not begin with a message from before the start time of a run.
fn begins_late(run: &Run, log: &Log) -> bool {
    let first = log.kept_at(run.started).next();
    let is_late = |from| first.is_none_or(|it| it.time >= from);
    log.exists_at(run.started)
        && log.start_at(run.started) > 0
        && run.options.from_time.is_some_and(is_late)
}

/// Returns whether a message was deleted, and the run has reported that its window begins before the log.
fn is_reported_before_window(run: &Run, log: &Log, message: &Message) -> bool {
    message.offset < log.start_at(run.ended)
        && (run.reports(&[&log.name(), "is before the log"]) || covers(&run.losses(log), message))
}

/// Names some messages. `None` if there are none.
fn describe<'a>(messages: impl Iterator<Item = &'a Message>) -> Option<String> {
    let offsets = Vec::from_iter(messages.map(|it| it.offset));
    let (count, first, last) = (offsets.len(), offsets.first()?, offsets.last()?);
    Some(format!("{count} messages from {first} to {last}"))
}

/// No round deletes an output file.
fn check_output_file(run: &Run) -> Verdict {
    if run.reports(&["the output file was deleted"]) {
        return Err(String::from("reports a deleted output"));
    }
    let must_keep_line = run.options.sink == Sink::RewoundFile && run.uses_group();
    if must_keep_line && run.first_byte != Some(b'\n') {
        return Err(String::from("has overwritten an earlier line"));
    }
    Ok(())
}

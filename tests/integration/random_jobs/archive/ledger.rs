//! The guarantee of `kzc archive`, as rules for a finished round. Reads no receipt.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::random_jobs::archive::round::Round;
use crate::random_jobs::archive::worker::Worker;
use crate::random_jobs::log::{Log, Message};
use crate::random_jobs::{Tick, Verdict};

/// Part of the warning about a deleted topic.
const DELETED: &str = "was deleted, with any messages";

/// The end of the error for a log that was truncated or replaced.
const REPLACED: &str = "start the topic again\n";

/// A topic, a partition and an offset.
type Position<'a> = (&'a str, i32, i64);

pub(super) struct Ledger<'a> {
    round: &'a Round<'a>,
    /// Each line that has been visible, with the time from which it was.
    lines: BTreeMap<Position<'a>, Vec<(Tick, &'a Value)>>,
    /// The offsets that the last `--verify` lists as lost.
    lost: BTreeSet<Position<'a>>,
}

/// Shows that the faults have met running workers.
#[derive(Debug, Default)]
pub(super) struct Totals {
    messages: usize,
    files: usize,
    lost_offsets: usize,
    successes: usize,
    signalled: usize,
    failed_writes: usize,
    replaced_logs: usize,
    right_runs: usize,
    deleted_topics: usize,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(round: &'a Round<'a>) -> Self {
        let mut lines = BTreeMap::<_, Vec<_>>::new();
        for file in round.folder.files.values() {
            for line in &file.lines {
                let copies = lines.entry(position(line, "offset")).or_default();
                copies.push((file.seen, line));
            }
        }
        let last = round.folder.reports.last();
        let lost = last.map(|it| lost_in(&it.1)).unwrap_or_default();
        Self { round, lines, lost }
    }

    pub(super) fn violations(&self) -> Vec<String> {
        let mut verdicts = vec![self.check_lines(), self.check_losses(), self.check_totals()];
        verdicts.extend(
            self.round
                .topics
                .logs
                .iter()
                .map(|it| self.check_history(it)),
        );
        for (number, worker) in self.round.workers.iter().enumerate() {
            let rules = [
                Self::check_status,
                Self::check_success,
                Self::check_report,
                Self::check_right_run,
            ];
            let named = |text| format!("worker {number} {text}");
            verdicts.extend(rules.map(|rule| rule(self, worker).map_err(named)));
        }
        let violations = verdicts.into_iter().filter_map(Result::err);
        violations
            .chain(self.round.folder.violations.clone())
            .collect()
    }

    pub(super) fn add_to(&self, totals: &mut Totals) {
        totals.messages += self.lines.len();
        totals.files += self.round.folder.files.len();
        totals.lost_offsets += self.lost.len();
        for it in &self.round.workers {
            totals.successes += usize::from(it.status.success());
            totals.signalled += usize::from(it.is_signalled);
            totals.failed_writes += usize::from(it.stderr.contains("File too large"));
            totals.replaced_logs += usize::from(it.stderr.contains(REPLACED));
            totals.right_runs += usize::from(self.must_succeed(it));
            totals.deleted_topics += usize::from(it.stderr.contains(DELETED));
        }
    }

    /// Each line is a message that the isolation level allows, and the only one at its offset.
    fn check_lines(&self) -> Verdict {
        for (position, copies) in &self.lines {
            let [(seen, line)] = copies[..] else {
                return Err(format!("{position:?} is in {} lines", copies.len()));
            };
            let mut messages = self.logs(position).filter_map(|it| it.message(position.2));
            let Some(message) = messages.find(|it| line["value"] == it.value) else {
                return Err(format!("{line} was never written"));
            };
            let is_stable = message.is_decided_at(seen) && !message.is_aborted;
            if self.round.setup.reads_committed && !is_stable {
                return Err(format!("{line} is not committed"));
            }
        }
        Ok(())
    }

    /// After a last run without faults, `--verify` counts exactly the files that have been visible.
    fn check_totals(&self) -> Verdict {
        let folder = &self.round.folder;
        let (_, report) = folder.reports.last().ok_or("there is no archive")?;
        if report["messages"] == self.lines.len() && report["files"] == folder.files.len() {
            return Ok(());
        }
        Err(format!("--verify has wrong totals: {report}"))
    }

    /// The lines of a partition are from one log, even if it was truncated or created again.
    fn check_history(&self, log: &Log) -> Verdict {
        let range = at(log, 0)..at(log, i64::MAX);
        let has_all = |log: &Log| {
            self.lines.range(range.clone()).all(|(position, copies)| {
                let message = log.message(position.2);
                message.is_some_and(|it| copies[0].1["value"] == it.value)
            })
        };
        if self.logs(&range.start).any(has_all) {
            return Ok(());
        }
        Err(format!("{} has lines of two logs", log.name()))
    }

    /// A lost offset has expired, has no line, and stays on the list. A worker has reported it.
    fn check_losses(&self) -> Verdict {
        let workers = &self.round.workers;
        let reported = BTreeSet::from_iter(workers.iter().flat_map(|it| lost_in(&it.summary)));
        let mut known = BTreeSet::new();
        for (tick, report) in &self.round.folder.reports {
            let lost = lost_in(report);
            for position in lost.symmetric_difference(&known) {
                let mut logs = self.logs(position);
                let fault = if known.contains(position) {
                    "has left the list"
                } else if !logs.any(|it| position.2 < it.start_at(*tick)) {
                    "has not expired"
                } else if self.lines.contains_key(position) {
                    "is in a file"
                } else if !reported.contains(position) {
                    "was not reported"
                } else {
                    continue;
                };
                return Err(format!("the lost offset {position:?} {fault}"));
            }
            known = lost;
        }
        Ok(())
    }

    /// A worker fails only because of a fault, a replaced log or a loss, and reports the reason.
    fn check_status(&self, worker: &Worker) -> Verdict {
        let has = |key| {
            worker.summary[key]
                .as_array()
                .is_some_and(|it| !it.is_empty())
        };
        let deleted = self.round.topics.logs.iter().filter_map(|it| it.deleted);
        let replaced = Vec::from_iter(deleted.filter(|it| *it < worker.ended));
        // A change during the run can also cause other errors, such as that of a missing topic.
        let is_explained = replaced.iter().any(|it| *it > worker.started)
            || (!replaced.is_empty() && worker.stderr.contains(REPLACED));
        let fault = match worker.status.code() {
            _ if worker.stderr.contains("panicked") => "has panicked",
            _ if worker.options.is_idle && has("lost") => "has reported an old loss",
            Some(0) if worker.options.is_idle && worker.summary["messages"] != 0 => {
                "has found messages left"
            }
            Some(0) if has("lost") || has("errors") => "has reported a failure",
            Some(0) => return Ok(()),
            None | Some(143) if worker.is_signalled => return Ok(()),
            Some(1) if !worker.stderr.contains("kzc: ") => "has no error message",
            Some(1) if worker.may_fail() || is_explained => return Ok(()),
            Some(1) if self.has_reported_hanging(worker) => return Ok(()),
            Some(1) if has("lost") && !has("errors") => return Ok(()),
            _ => "has failed without a fault",
        };
        Err(format!("{fault}: {}", worker.status))
    }

    /// A reported loss is recorded, and no earlier worker has ended with it.
    fn check_report(&self, worker: &Worker) -> Verdict {
        let old = self.reported_before(worker);
        let is_wrong = |it: &Position| old.contains(it) || !self.lost.contains(it);
        match lost_in(&worker.summary).into_iter().find(is_wrong) {
            Some(position) => Err(format!(
                "has reported {position:?}, which is not a new loss"
            )),
            None => Ok(()),
        }
    }

    /// Without a loss or a fault, a worker succeeds and repeats nothing. It warns only once of a deleted topic.
    fn check_right_run(&self, worker: &Worker) -> Verdict {
        let (logs, workers) = (&self.round.topics.logs, &self.round.workers);
        let is_new = |it: &&Vec<(Tick, &Value)>| (worker.started..=worker.ended).contains(&it[0].0);
        let new = self.lines.values().filter(is_new).count();
        let deleted = logs
            .iter()
            .find(|it| it.deleted.is_some_and(|it| it < worker.started));
        let since = deleted.and_then(|it| it.deleted).unwrap_or(Tick::MAX);
        let others = Vec::from_iter(workers.iter().filter(|it| {
            (since..worker.ended).contains(&it.started) && it.started != worker.started
        }));
        let is_stored = deleted.is_some_and(|log| self.lines.keys().any(|it| it.0 == log.place.0));
        let is_reported = others
            .iter()
            .any(|it| it.status.success() && it.ended < worker.started);
        let is_held =
            |log: &Log| (worker.started..=worker.ended).any(|it| log.first_open_at(it).is_some());
        let warns = worker.stderr.contains(DELETED);
        Err(String::from(match worker.summary["messages"].as_u64() {
            _ if !self.must_succeed(worker) => return Ok(()),
            _ if !worker.status.success() => "has failed, although nothing was lost",
            count if count > u64::try_from(new).ok() => "has repeated messages",
            _ if warns && (deleted.is_none() || is_reported) => "has warned of no new deletion",
            _ if !warns && is_stored && others.is_empty() => "has not warned of a deleted topic",
            _ if warns || logs.iter().any(is_held) => return Ok(()),
            _ if worker.options.is_quiet && !worker.stderr.is_empty() => "was not quiet",
            _ => return Ok(()),
        }))
    }

    /// Returns whether no fault, replaced log or new loss precedes the end of a worker.
    fn must_succeed(&self, worker: &Worker) -> bool {
        let is_replaced = |log: &Log| {
            log.deleted.is_some_and(|it| it < worker.ended) && self.logs(&at(log, 0)).count() > 1
        };
        let old = self.reported_before(worker);
        let has_expired =
            |it: &Position| self.logs(it).any(|log| it.2 < log.start_at(worker.ended));
        !worker.may_fail()
            && !self.has_reported_hanging(worker)
            && !self.round.topics.logs.iter().any(is_replaced)
            && !self.lost.difference(&old).any(has_expired)
    }

    /// Returns whether a worker has waited in vain for a transaction. Its messages have old times, so it seems to hang.
    fn has_reported_hanging(&self, worker: &Worker) -> bool {
        let is_open = |log: &Log| log.first_open_at(worker.ended).is_some();
        worker.stderr.contains("is still open after stop.wait.ms")
            && self.round.topics.logs.iter().any(is_open)
    }

    fn reported_before(&self, worker: &Worker) -> BTreeSet<Position<'a>> {
        let workers = self.round.workers.iter();
        let earlier = workers.filter(|it| it.ended < worker.started && it.status.code() == Some(1));
        earlier.flat_map(|it| lost_in(&it.summary)).collect()
    }

    /// After status 0, each message that existed at the start of the worker has been in a visible file.
    fn check_success(&self, worker: &Worker) -> Verdict {
        let logs = self.round.topics.logs.iter();
        for log in logs.filter(|it| worker.status.success() && covers(worker, it)) {
            let reads_committed = self.round.setup.reads_committed;
            let open = log
                .first_open_at(worker.started)
                .filter(|_| reads_committed);
            let is_due = |it: &&Message| {
                it.written < worker.started
                    && open.is_none_or(|open| it.offset < open.offset)
                    && !(it.is_compacted || (reads_committed && it.is_aborted))
            };
            for message in log.messages.iter().filter(is_due) {
                let position = at(log, message.offset);
                let is_accounted = match self.lines.get(&position).map(|it| it[0]) {
                    Some((seen, line)) => seen <= worker.ended && line["value"] == message.value,
                    None if self.lost.contains(&position) => {
                        message.offset < log.start_at(worker.ready)
                    }
                    None => self.precedes_archive(log, message.offset, worker),
                };
                if !is_accounted {
                    return Err(format!("has succeeded without {} of {log}", message.offset));
                }
            }
        }
        Ok(())
    }

    /// Returns whether an offset had expired before any run was responsible for it.
    fn precedes_archive(&self, log: &Log, offset: i64, worker: &Worker) -> bool {
        let earlier = at(log, 0)..at(log, offset);
        let workers = self.round.workers.iter();
        let successes = workers.filter(|it| it.status.success() && covers(it, log));
        let ready = successes.fold(worker.ready, |first, it| first.min(it.ready));
        offset < log.start_at(ready)
            && self.lines.range(earlier.clone()).next().is_none()
            && self.lost.range(earlier).next().is_none()
    }

    /// Returns all logs that a partition has had.
    fn logs(&self, position: &Position) -> impl Iterator<Item = &Log> {
        let logs = self.round.topics.logs.iter();
        logs.filter(|it| it.place == (position.0, position.1))
    }
}

fn covers(worker: &Worker, log: &Log) -> bool {
    log.exists_at(worker.started) && log.exists_at(worker.ended)
}

fn at(log: &Log, offset: i64) -> Position<'static> {
    (log.place.0, log.place.1, offset)
}

fn position<'a>(object: &'a Value, key: &str) -> Position<'a> {
    let number = |key| object[key].as_i64().unwrap();
    let partition = i32::try_from(number("partition")).unwrap();
    (object["topic"].as_str().unwrap(), partition, number(key))
}

/// Returns the offsets of the lost ranges in a summary.
fn lost_in(summary: &Value) -> BTreeSet<Position<'_>> {
    let ranges = summary["lost"].as_array().into_iter().flatten();
    let offsets = ranges.flat_map(|range| {
        let (topic, partition, start) = position(range, "start");
        (start..position(range, "end").2).map(move |it| (topic, partition, it))
    });
    offsets.collect()
}

//! Finds out which messages were printed or reported at a time, and to which log an offset belongs.

use std::collections::BTreeMap;

use crate::random_jobs::Tick;
use crate::random_jobs::log::{Log, Message, covers};
use crate::random_jobs::plan::{Change, Setup, Step};
use crate::random_jobs::round::History;
use crate::random_jobs::run::Run;

pub(super) struct Accounts<'a> {
    setup: &'a Setup,
    history: &'a History,
    /// For each run, when a message first reached the reader of its output, by log and offset.
    printed: Vec<BTreeMap<(usize, i64), Tick>>,
}

impl<'a> Accounts<'a> {
    pub(super) fn new(setup: &'a Setup, history: &'a History) -> Self {
        let of_run = |run: &Run| {
            let entry = |(tick, line): &(Tick, String)| {
                let (log, message) = identify(&history.logs, line)?;
                let log = mistaken_log(&history.logs, run, log, message).unwrap_or(log);
                Some(((log.id, message.offset), *tick))
            };
            let mut printed = BTreeMap::new();
            printed.extend(run.taken_lines.iter().rev().filter_map(entry));
            // Messages that a worker has discarded with a warning count as printed.
            let logs = history.logs.iter().filter(|_| run.discards_messages());
            for log in logs.filter(|it| it.exists_at(run.started.max(it.created))) {
                let offsets = run.listed(log).into_iter().flatten();
                let offsets = offsets.filter(|_| log.created < run.ready);
                printed.extend(offsets.map(|it| ((log.id, it), run.started)));
            }
            printed
        };
        Self {
            setup,
            history,
            printed: history.runs.iter().map(of_run).collect(),
        }
    }

    /// Returns whether the group may pass a message at this time.
    pub(super) fn is_accounted(&self, log: &Log, message: &Message, tick: Tick) -> bool {
        self.is_shown(log, message, tick) || message.offset < self.first_known_start(log, tick)
    }

    /// Returns whether a message was printed, reported or aborted by this time.
    pub(super) fn is_shown(&self, log: &Log, message: &Message, tick: Tick) -> bool {
        let mut runs = self.workers().filter(|it| it.started < tick);
        let is_reported = |run: &Run| {
            let is_deleted = message.offset < log.start_at(tick.min(run.ended));
            (is_deleted && covers(&run.losses(log), message))
                || self.is_passed_over(run, log, message)
        };
        self.is_printed(log, message, tick)
            || self.is_hidden(message, tick)
            || runs.any(is_reported)
    }

    /// Returns whether a run has reported that it starts after a message, because of `largest`.
    fn is_passed_over(&self, run: &Run, log: &Log, message: &Message) -> bool {
        let mut commits = log.commits.iter().filter(|it| it.0 > run.started);
        self.setup.starts_at_end
            && message.written < run.ended
            && self.own_commit_at(log, run.started).is_none()
            && commits.next().is_none_or(|it| Some(message.offset) < it.1)
            && [&log.name(), " more;"]
                .iter()
                .any(|it| run.reports(&["the consumer passes over", it]))
    }

    /// Returns the start of the log when the group got its offset. Without one, no worker can notice a loss.
    fn first_known_start(&self, log: &Log, tick: Tick) -> i64 {
        let handover = self.handover(log);
        let commits = log.commits.iter().rev().skip_while(|it| it.0 > tick);
        let first = commits.take_while(|it| it.0 > handover && it.1.is_some());
        log.start_at(first.last().map_or(tick, |it| it.0))
    }

    /// Returns the group's offset, unless it can be that of an earlier topic.
    pub(super) fn own_commit_at(&self, log: &Log, tick: Tick) -> Option<i64> {
        let (since, offset) = log.commits.iter().rfind(|it| it.0 <= tick)?;
        offset.filter(|_| *since > self.handover(log))
    }

    /// Returns the time until which a new offset can be that of an earlier topic. 0 without such a topic.
    pub(super) fn handover(&self, log: &Log) -> Tick {
        let earlier = self.workers().filter(|it| it.started < log.created);
        let last = earlier.map(|it| it.ended).fold(log.created + 1, Tick::max);
        self.predecessors(log).next().map_or(0, |_| last)
    }

    pub(super) fn predecessors(&self, log: &Log) -> impl Iterator<Item = &'a Log> {
        let logs = self.history.logs.iter();
        logs.filter(|it| it.place.0 == log.place.0 && it.created < log.created)
    }

    /// Returns the days that have passed since the last success of the group.
    pub(super) fn idle_days(&self, tick: Tick) -> u32 {
        let successes = self.workers().filter(|it| it.claims_success());
        let last = successes.map(|it| it.ended).filter(|it| *it < tick).max();
        let days = self.history.steps.iter().map(|(at, step)| match step {
            Step::Cluster(Change::PassDays(days)) if Some(*at) > last && *at < tick => *days,
            _ => 0,
        });
        days.sum()
    }

    pub(super) fn is_hidden(&self, message: &Message, tick: Tick) -> bool {
        self.setup.reads_committed && message.is_aborted && message.is_decided_at(tick)
    }

    /// Returns whether a worker of the group has printed a message by this time.
    pub(super) fn is_printed(&self, log: &Log, message: &Message, tick: Tick) -> bool {
        let time = |run: &Run| self.printed[run.number].get(&(log.id, message.offset));
        self.workers().filter_map(time).any(|it| *it <= tick)
    }

    pub(super) fn has_printed(&self, run: &Run, log: &Log, message: &Message) -> bool {
        self.printed[run.number].contains_key(&(log.id, message.offset))
    }

    /// Returns whether the group has printed a message of the next topic in place of this one.
    pub(super) fn is_mistaken(&self, log: &Log, message: &Message) -> bool {
        let is_genuine = |run: &Run| {
            let value = log.value(message.offset);
            run.discards_messages() || run.lines.iter().any(|it| it.1.ends_with(&value))
        };
        let mut printers = self
            .workers()
            .filter(|it| self.has_printed(it, log, message));
        log.deleted.is_some()
            && self.is_printed(log, message, Tick::MAX)
            && !printers.any(is_genuine)
    }

    /// Returns the runs of the group.
    pub(super) fn workers(&self) -> impl Iterator<Item = &'a Run> {
        self.history.runs.iter().filter(|it| it.uses_group())
    }
}

/// Returns the deleted log in which a run has continued when it has printed a message of the next one.
///
/// Kafka 2.3 has no topic ids, so the worker cannot notice this in time. It can notice an offset outside the new log.
pub(super) fn mistaken_log<'a>(
    logs: &'a [Log],
    run: &Run,
    log: &Log,
    message: &Message,
) -> Option<&'a Log> {
    let mut deleted = logs
        .iter()
        .filter(|it| it.place == log.place && it.id < log.id);
    let old = deleted.find(|it| run.has_end_in(it) && message.offset < it.end)?;
    let has_gone_back = |it: &&str| run.reports(&[&log.name(), it]);
    (!["which repeats", "which misses"].iter().any(has_gone_back)).then_some(old)
}

/// Returns the message that a line shows.
pub(super) fn identify<'a>(logs: &'a [Log], line: &str) -> Option<(&'a Log, &'a Message)> {
    let mut fields = line.split(['\t', ':']).skip(2);
    let (offset, id) = (fields.next()?.parse().ok()?, fields.next()?);
    let log = logs.get(id.parse::<usize>().ok()?)?;
    let (topic, partition) = log.place;
    let expected = format!("{topic}\t{partition}\t{offset}\t{}", log.value(offset));
    (line == expected).then_some((log, log.message(offset)?))
}

//! Works through the partitions in rounds, until each is done or has failed.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;
use std::time::{Duration, Instant};

use kafka_zk_consumer::{IncompleteReason, Message, StreamError, TopicPartition};

use crate::cli::commands::archive::backlog::{Backlog, LogExtent};
use crate::cli::commands::archive::log_mark::RESTART;
use crate::cli::commands::archive::report::RunReport;
use crate::cli::commands::archive::setback::Setback;
use crate::cli::commands::archive::source::{LogRanges, Source, TopicSetback};
use crate::cli::commands::archive::stage::Stage;
use crate::cli::commands::archive::starts::TopicStart;
use crate::cli::commands::archive::transfer::{BATCH, FetchPlan, TransferContext, incomplete};
use crate::cli::commands::archive::wave::{Outcome, run_wave};
use crate::cli::status_line::print_status;
use crate::cli::warning_kind::{WarningKind, warning};

/// The partitions of one connector. Each needs memory for a fetch, and each connector its own connections.
const WAVE: usize = 32;

/// Pause between two rounds.
const PAUSE: Duration = Duration::from_millis(100);

/// Time without work before the note that other workers have the rest.
const QUIET_WAIT: Duration = Duration::from_secs(2);

/// The longest first wait for a silent partition. It doubles each time, because each can cut a file.
const GRACE: Duration = Duration::from_secs(2);

pub(super) struct Worker<'a> {
    pub(super) source: &'a Source<'a>,
    pub(super) starts: &'a BTreeMap<String, TopicStart>,
    pub(super) context: TransferContext<'a>,
    pub(super) threads: usize,
}

impl Worker<'_> {
    /// Archives each partition up to its goal. `logs` were requested after the receipts were read.
    pub(super) fn run(&self, backlogs: Vec<Backlog>, logs: &LogRanges, report: &mut RunReport) {
        report.partitions = backlogs.len();
        let (mut outcomes, mut waiting) = (self.round(backlogs, logs), Vec::new());
        let (patience, mut has_warned) = (self.source.config.stop_wait(), false);
        loop {
            for (mut backlog, result) in outcomes {
                match result {
                    Err(Setback::OtherWorker | Setback::Postponed) => waiting.push(backlog),
                    Err(Setback::Silent) => {
                        backlog.silences += 1;
                        waiting.push(backlog);
                    }
                    Err(Setback::Changed(_) | Setback::Shortened(_)) if backlog.may_retry(10) => {
                        waiting.push(backlog)
                    }
                    Err(Setback::TimedOut(_)) if backlog.may_retry(2) => waiting.push(backlog),
                    Err(Setback::Unreachable(text)) if backlog.may_await_leader(patience) => {
                        if !mem::replace(&mut has_warned, true) {
                            warning!(WarningKind::Retry, "retrying for stop.wait.ms: {text}");
                        }
                        waiting.push(backlog);
                    }
                    Err(Setback::Shortened(text) | Setback::Replaced(text)) => {
                        report
                            .replaced
                            .insert(backlog.partition().topic().to_owned());
                        backlog.close(Some(text), report);
                    }
                    Err(
                        Setback::Unreachable(text)
                        | Setback::Changed(text)
                        | Setback::TimedOut(text)
                        | Setback::Failed(text),
                    ) => {
                        backlog.close(Some(text), report);
                    }
                    Ok(()) => backlog.close(None, report),
                }
            }
            match self.await_available(&mut waiting) {
                Some(available) => outcomes = self.next_round(available),
                None => break,
            }
        }
        report.ended_by = Some(if waiting.is_empty() { "end" } else { "signal" });
        if !waiting.is_empty() {
            waiting.iter().for_each(|it| it.close(None, report));
            let text = "stopped before the end: interrupted by a signal; the next run continues";
            report.errors.insert(report.topic_errors, text.to_owned());
        }
        report.totals = *self.context.totals.lock();
    }

    /// Takes the partitions whose locks are free. Returns `None` if none is left, and after a signal.
    fn await_available(&self, waiting: &mut Vec<Backlog>) -> Option<Vec<Backlog>> {
        let mut began = Some(Instant::now());
        let patience = self.source.config.stop_wait();
        let mut pause = PAUSE;
        if waiting.iter().all(|it| it.unreachable_since.is_some()) {
            pause = pause.max(self.source.config.refresh_leader_backoff());
        }
        while !waiting.is_empty() && self.context.ending.pause(pause) {
            let available = Vec::from_iter(waiting.extract_if(.., |it| it.is_available(patience)));
            if !available.is_empty() {
                return Some(available);
            }
            if began.take_if(|it| it.elapsed() >= QUIET_WAIT).is_some() {
                let first = waiting.first()?.partition();
                print_status(&format!("kzc: waiting for the worker of {first}"));
            }
        }
        None
    }

    fn next_round(&self, backlogs: Vec<Backlog>) -> Vec<Outcome> {
        let (mut outcomes, mut refreshed) = (Vec::new(), Vec::new());
        for mut backlog in backlogs {
            match backlog.refresh() {
                Ok(()) => refreshed.push(backlog),
                Err(error) => outcomes.push((backlog, Err(error.into()))),
            }
        }
        refreshed.sort_by(|one, other| one.partition().cmp(other.partition()));
        // After the receipts, because another worker can have archived newer messages.
        let logs = self
            .source
            .extents(refreshed.iter().map(Backlog::partition));
        outcomes.extend(self.round(refreshed, &logs));
        outcomes
    }

    /// Tries each of the sorted `backlogs` once.
    fn round(&self, backlogs: Vec<Backlog>, logs: &LogRanges) -> Vec<Outcome> {
        let (mut outcomes, mut current, mut behind) = (Vec::new(), Vec::new(), Vec::new());
        for mut backlog in backlogs {
            match self.plan(&mut backlog, logs) {
                Err(setback) => outcomes.push((backlog, Err(setback))),
                Ok(plan) if plan.position < backlog.goal() => behind.push((backlog, plan)),
                Ok(plan) if plan.range.is_empty() => {
                    outcomes.push((backlog, plan.log.require_proof()))
                }
                Ok(plan) => current.push((backlog, plan)),
            }
        }
        let offsets = |(_, plan): &(_, FetchPlan)| plan.range.end.abs_diff(plan.range.start);
        self.context
            .progress
            .set_remaining(behind.iter().map(offsets).sum());
        let mut silent = Vec::from_iter(behind.extract_if(.., |(it, _)| it.silences > 0));
        // Each further wave could wait for the same dead broker.
        let mut has_timed_out = false;
        while !behind.is_empty() && !has_timed_out && !self.context.ending.is_due() {
            let size = WAVE.max(self.threads).min(behind.len());
            let wave = self.wave(behind.drain(..size).collect());
            has_timed_out = wave
                .iter()
                .any(|it| matches!(it.1, Err(Setback::TimedOut(_))));
            outcomes.extend(wave);
        }
        // These can take `stop.wait.ms`, so they come last, and share one wave.
        if !silent.is_empty() && behind.is_empty() && !self.context.ending.is_due() {
            outcomes.extend(self.wave(mem::take(&mut silent)));
        }
        outcomes.extend(self.compare(current));
        outcomes.extend(
            behind
                .into_iter()
                .chain(silent)
                .map(|(it, _)| (it, Err(Setback::Postponed))),
        );
        outcomes
    }

    /// Completes the last receipt, and finds the offsets to fetch.
    fn plan(&self, backlog: &mut Backlog, logs: &LogRanges) -> Result<FetchPlan, Setback> {
        backlog.chain.finish()?;
        let log = logs.result(backlog.partition())?;
        backlog.on_log(log);
        let name = backlog.partition().topic();
        let found = self.starts.get(name).zip(self.source.topics.get(name));
        let (first, topic) =
            found.ok_or_else(|| Setback::Failed(format!("topic {name} has no start")))?;
        let mark = backlog.chain.last().map_or(&first.log, |it| &it.log);
        let mark = mark.continued_in(topic)?;
        let start = backlog
            .position()
            .map_or_else(|| self.begin(backlog, first, log), Ok)?;
        if log.end < start {
            return Err(Setback::Shortened(format!(
                "the log ends at offset {}, before the archive at {start}; if its leader has just changed, run again; \
                 otherwise it was truncated or replaced, so {RESTART}",
                log.end
            )));
        } else if log.end < backlog.goal() {
            let text = "the log has lost its last messages during the run; the next run continues";
            return Err(Setback::Changed(text.to_owned()));
        }
        let from = mark.last_message.map_or(start, |it| it.offset);
        let from = from.max(log.start);
        let range = from..from.max(start).max(backlog.goal());
        let grace = GRACE
            .min(self.source.config.stop_wait() / 8)
            .max(BATCH.wait);
        Ok(FetchPlan {
            position: start,
            range,
            log: mark,
            grace: grace.saturating_mul(2_u32.saturating_pow(backlog.silences)),
        })
    }

    /// Finds the start of a deferred partition, and commits it, so that later runs notice expired messages.
    fn begin(
        &self,
        backlog: &mut Backlog,
        first: &TopicStart,
        log: LogExtent,
    ) -> Result<i64, Setback> {
        let mut start = log.start;
        if let Some(time) = first.from_time {
            let found = self
                .source
                .starts_at(&[(backlog.partition().clone(), log)].into(), time)?;
            start = found.get(backlog.partition()).copied().unwrap_or(start);
        }
        let chain = &mut backlog.chain;
        let has_won =
            Stage::new(chain, self.context.rules, start, first.log.clone()).commit(chain)?;
        chain.finish()?;
        has_won.then_some(start).ok_or(Setback::OtherWorker)
    }

    /// Compares the last messages of partitions without new ones. Another log can have the same end.
    fn compare(&self, mut plans: Vec<(Backlog, FetchPlan)>) -> Vec<Outcome> {
        if plans.is_empty() {
            return Vec::new();
        }
        let mut setbacks = match self.differences(&mut plans) {
            Ok(setbacks) => setbacks,
            Err(setback) => return fail_topic(plans, &setback),
        };
        let outcomes = plans.into_iter().map(|(backlog, plan)| {
            let proof = plan.log.require_proof();
            let result = setbacks.remove(backlog.partition()).map_or(proof, Err);
            (backlog, result)
        });
        outcomes.collect()
    }

    fn differences(
        &self,
        plans: &mut [(Backlog, FetchPlan)],
    ) -> Result<BTreeMap<TopicPartition, Setback>, TopicSetback> {
        let (connector, mut streams) = self.source.fetch(ranges(plans), 1)?;
        let mut marks = BTreeMap::from_iter(
            plans
                .iter_mut()
                .map(|(it, plan)| (it.partition(), &mut plan.log)),
        );
        let mut difference = |message: &Message| {
            let partition = message.topic_partition();
            let setback = marks.get_mut(partition)?.check(message).err()?;
            Some((partition.clone(), setback))
        };
        let mut setbacks = BTreeMap::new();
        while let Some(stream) = streams.first_mut() {
            match stream.next_batch(BATCH) {
                Ok(None) => break,
                _ if self.context.ending.is_due() => {
                    drop(connector);
                    return Err(TopicSetback {
                        topic: None,
                        setback: Setback::Postponed,
                    });
                }
                Ok(Some(batch)) => setbacks.extend(batch.iter().filter_map(&mut difference)),
                Err(error @ StreamError::ThreadFailed { .. }) => {
                    return Err(TopicSetback {
                        topic: None,
                        setback: incomplete(&error),
                    });
                }
                Err(error) => setbacks.extend(setback_of(&error)),
            }
        }
        Ok(setbacks)
    }

    /// Archives some partitions with one connector, which has a stream for each.
    fn wave(&self, plans: Vec<(Backlog, FetchPlan)>) -> Vec<Outcome> {
        let count = plans
            .iter()
            .filter(|(_, plan)| !plan.range.is_empty())
            .count();
        let (connector, mut streams) = match self.source.fetch(ranges(&plans), count.max(1)) {
            Ok(fetched) => fetched,
            Err(setback) => return fail_topic(plans, &setback),
        };
        let outcomes = run_wave(&self.context, &connector, plans, &mut streams, self.threads);
        drop(connector);
        outcomes
    }
}

fn ranges(plans: &[(Backlog, FetchPlan)]) -> Vec<(TopicPartition, Range<i64>)> {
    let range =
        |(backlog, plan): &(Backlog, FetchPlan)| (backlog.partition().clone(), plan.range.clone());
    plans.iter().map(range).collect()
}

/// Returns the partition that an error of the comparison concerns. A bad message was archived before its damage.
fn setback_of(error: &StreamError) -> Option<(TopicPartition, Setback)> {
    match error {
        _ if error.incomplete_reason() == Some(IncompleteReason::BadMessage) => None,
        StreamError::Incomplete {
            topic_partition, ..
        } => Some((topic_partition.clone(), incomplete(error))),
        _ => None,
    }
}

/// Fails the partitions that `failure` concerns, and leaves the others to the next round.
fn fail_topic(plans: Vec<(Backlog, FetchPlan)>, failure: &TopicSetback) -> Vec<Outcome> {
    let outcomes = plans.into_iter().map(|(backlog, _)| match &failure.topic {
        Some(topic) if topic != backlog.partition().topic() => (backlog, Err(Setback::Postponed)),
        _ => (backlog, Err(failure.setback.clone())),
    });
    outcomes.collect()
}

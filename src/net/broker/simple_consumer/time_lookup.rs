//! Finds the first message of a time.
//!
//! ListOffsets also returns transaction markers, which have the broker's time, and aborted messages. So its result is
//! only the start of a search in the log.
//!
//! This module collects the evidence for each result, and `TimeEvidence` decides.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::{Error, Truncated};
use crate::events::POSSIBLE_LOSS;
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::found_offset::{
    FoundOffset, FoundOffsets, warn_of_file_times,
};
use crate::net::broker::simple_consumer::message_search::{MessageSearch, SearchedLogs};
use crate::net::broker::simple_consumer::offset_lookup::{
    OffsetLookup, OffsetMap, Times, no_timestamps,
};
use crate::net::broker::simple_consumer::searched_log::SearchedLog;
use crate::net::broker::simple_consumer::time_evidence::{
    FileTimes, Preceding, TimeBound, TimeDecision, TimeEvidence,
};
use crate::protocol::OffsetTime;
use crate::sync::unix_millis;

/// Factor by which the search for a preceding message grows after it has found only markers and gaps.
const WIDENING: i64 = 16;

type Evidence = BTreeMap<TopicPartition, TimeEvidence>;

/// Finds where a reader with an isolation level begins or ends, in the partitions of one leader.
pub(crate) struct TimeLookup<'a> {
    leader: &'a SimpleConsumer,
    isolation: IsolationLevel,
}

impl<'a> TimeLookup<'a> {
    pub(crate) fn new(leader: &'a SimpleConsumer, isolation: IsolationLevel) -> Self {
        Self { leader, isolation }
    }

    /// Returns offsets that miss no message of their time or later, unless they are `is_assumed`.
    ///
    /// They are earlier than the first such message if timestamps are missing, or an open transaction hides it.
    pub(crate) fn starts(&self, times: &Times, bound: TimeBound) -> Result<FoundOffsets, Error> {
        let lookup = OffsetLookup::new(self.leader, IsolationLevel::default());
        self.find(&lookup, times, bound, &OffsetMap::new())
    }

    /// Returns offsets before which all messages are older than their time. Fails if timestamps are missing.
    ///
    /// The search continues at the offsets `searched`, which are earlier results for the same times.
    pub(crate) fn ends(&self, times: &Times, searched: &OffsetMap) -> Result<FoundOffsets, Error> {
        let lookup = OffsetLookup::new(self.leader, self.isolation);
        self.find(&lookup, times, TimeBound::End, searched)
    }

    /// Requests a start for each partition from a leader with that epoch. Returns the results in the same order.
    pub(crate) fn of_leader(
        &self,
        partitions: &[(&TopicPartition, Option<i32>)],
        time: OffsetTime,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let lookup = OffsetLookup::new(self.leader, self.isolation).with_epochs(partitions);
        let names = || {
            partitions
                .iter()
                .map(|(topic_partition, _)| *topic_partition)
        };
        if !matches!(time, OffsetTime::Timestamp(_)) {
            return lookup.offsets(names(), time);
        }
        let times = names()
            .map(|topic_partition| (topic_partition.clone(), time))
            .collect();
        let found = self.find(&lookup, &times, TimeBound::Start, &OffsetMap::new())?;
        let early = found.iter().filter(|(_, it)| it.is_by_file_times);
        warn_of_file_times(&Vec::from_iter(early.map(|(partition, _)| partition)));
        let offset = |topic_partition| {
            let offset = found.get(topic_partition).map(|it| it.offset);
            offset.ok_or_else(|| lookup.lacks(format!("an offset of {topic_partition}")))
        };
        Ok(names().map(offset).collect())
    }

    /// Returns the partitions that have a message before `time` in their range, in any transaction or none.
    pub(crate) fn with_older_messages(
        &self,
        ranges: BTreeMap<TopicPartition, Range<i64>>,
        time: i64,
    ) -> Result<Vec<TopicPartition>, Error> {
        let mut logs = SearchedLogs::new();
        for (partition, range) in ranges.into_iter().filter(|(_, it)| !it.is_empty()) {
            let older = i64::MIN..=time.saturating_sub(1);
            let mut log = SearchedLog::new(FoundOffset::at(range.start), older);
            log.limit_to(range.end);
            logs.insert(partition, log);
        }
        self.read(&mut logs, IsolationLevel::ReadUncommitted)?;
        logs.retain(|_, log| !log.result().is_log_end);
        Ok(logs.into_keys().collect())
    }

    /// Returns for each log whether all its files were written after `time`. `false` on Kafka 4, which has no such times.
    pub(crate) fn has_only_newer_files(
        &self,
        partitions: &[TopicPartition],
        time: OffsetTime,
    ) -> Result<BTreeMap<TopicPartition, bool>, Error> {
        let times = partitions.iter().map(|it| (it.clone(), time)).collect();
        let files = OffsetLookup::new(self.leader, self.isolation).file_times(times)?;
        Ok(files
            .into_iter()
            .map(|(partition, it)| (partition, it == FileTimes::AllNewer))
            .collect())
    }

    /// Returns the first message of any time from each offset on, or the readable end of the log.
    pub(crate) fn first_messages(&self, from: OffsetMap) -> Result<FoundOffsets, Error> {
        let mut logs = SearchedLogs::new();
        for (partition, offset) in from {
            let mut log = SearchedLog::new(FoundOffset::at(offset), i64::MIN..=i64::MAX);
            log.stop_at_damage();
            log.stop_at_loss();
            logs.insert(partition, log);
        }
        self.read(&mut logs, self.isolation)?;
        Ok(logs
            .into_iter()
            .map(|(partition, log)| (partition, log.result()))
            .collect())
    }

    fn find(
        &self,
        lookup: &OffsetLookup<'_>,
        times: &Times,
        bound: TimeBound,
        searched: &OffsetMap,
    ) -> Result<FoundOffsets, Error> {
        let mut listed = lookup.find(times.clone(), bound)?;
        mark_file_times(lookup, times, &mut listed);
        let exact =
            times
                .iter()
                .filter_map(|(partition, time)| match (*time, listed.get(partition)) {
                    (OffsetTime::Timestamp(time), Some(it)) if it.is_exact => {
                        Some((partition, time, *it))
                    }
                    _ => None,
                });
        let searched = |partition: &TopicPartition| searched.get(partition).copied().unwrap_or(0);
        let search = |partition: &TopicPartition, time, from| {
            let mut log = SearchedLog::new(from, time..=i64::MAX);
            match bound {
                TimeBound::End if from.claimed_offset.is_none() => log.skip_damage(),
                TimeBound::End => {}
                _ => log.stop_at_damage(),
            }
            log.skip_to(searched(partition));
            (partition.clone(), log)
        };
        let records = exact.clone().filter(|(_, _, it)| !it.is_log_end);
        let mut logs = records
            .map(|(partition, time, it)| search(partition, time, it))
            .collect();
        self.read(&mut logs, self.isolation)?;
        let mut found = listed.clone();
        found.extend(
            logs.into_iter()
                .map(|(partition, log)| (partition, log.result())),
        );

        // No message was written at a future time, and an earlier call has checked the offsets that it has searched.
        let now = unix_millis();
        let is_new = |partition| {
            bound != TimeBound::End
                || found
                    .get(partition)
                    .is_some_and(|it| it.offset > searched(partition))
        };
        let open =
            Vec::from_iter(exact.filter(|(partition, time, _)| *time < now && is_new(partition)));
        let starts = lookup.log_starts(open.iter().map(|it| it.0.clone()).collect())?;
        let evidence = open.into_iter().filter_map(|(partition, time, listed)| {
            let (mut found, log_start) = (*found.get(partition)?, starts.get(partition)?.offset);
            found.is_empty = listed.is_log_end && listed.offset <= log_start;
            Some((
                partition.clone(),
                TimeEvidence::new(time, bound, found, log_start),
            ))
        });
        let mut evidence = evidence.collect();
        self.collect(lookup, &mut evidence, search)?;
        found.extend(results(evidence)?);
        Ok(found)
    }

    /// Adds the evidence that each decision needs. `search` prepares the search for a time from an offset on.
    fn collect(
        &self,
        lookup: &OffsetLookup<'_>,
        all: &mut Evidence,
        search: impl Fn(&TopicPartition, i64, FoundOffset) -> (TopicPartition, SearchedLog),
    ) -> Result<(), Error> {
        self.read_preceding(all)?;
        let wrong = with(all, TimeDecision::NeedsSearch);
        let logs =
            wrong.map(|(partition, it)| search(partition, it.time, FoundOffset::at(it.log_start)));
        let mut logs = logs.collect();
        self.read(&mut logs, self.isolation)?;
        for (partition, log) in logs {
            all.entry(partition)
                .and_modify(|it| it.on_search(log.result(), log.last_passed()));
        }
        let untimed = with(all, TimeDecision::NeedsFiles);
        let times =
            untimed.map(|(partition, it)| (partition.clone(), OffsetTime::Timestamp(it.time)));
        for (partition, files) in lookup.file_times(times.collect())? {
            all.entry(partition).and_modify(|it| it.files = Some(files));
        }
        let shortened = with(all, TimeDecision::NeedsOldest);
        let times = shortened.map(|(partition, _)| (partition.clone(), OffsetTime::Timestamp(0)));
        for (partition, oldest) in lookup.find(times.collect(), TimeBound::Start)? {
            all.entry(partition)
                .and_modify(|it| it.oldest = Some(oldest.offset));
        }
        Ok(())
    }

    /// Reads the message before each result.
    fn read_preceding(&self, all: &mut Evidence) -> Result<(), Error> {
        // Aborted messages between the broker's result and the found one would hide the message before them.
        let end = |it: &FoundOffset| it.offset.min(it.claimed_offset.unwrap_or(i64::MAX));
        let unread = all
            .iter()
            .map(|(partition, it)| (partition.clone(), it.log_start..end(&it.found)));
        let mut unread = Vec::from_iter(unread.filter(|(_, it)| !it.is_empty()));
        let mut width = 1;
        while !unread.is_empty() {
            let mut logs = SearchedLogs::new();
            for (partition, range) in &mut unread {
                let from = range.end.saturating_sub(width).max(range.start);
                let mut log = SearchedLog::new(FoundOffset::at(from), i64::MAX..=i64::MAX);
                log.limit_to(mem::replace(&mut range.end, from));
                logs.insert(partition.clone(), log);
            }
            match self.read(&mut logs, IsolationLevel::ReadUncommitted) {
                // Damage outside a window must not make it unreadable.
                Err(error @ Error::Incomplete { .. }) => warn_of_unchecked(&logs, Some(&error)),
                Err(error) => return Err(error),
                Ok(()) => warn_of_unchecked(&logs, None),
            }
            unread.retain(|(partition, range)| {
                let is_empty =
                    |it: &SearchedLog| it.last_passed().is_none() && it.result().is_log_end;
                !range.is_empty() && logs.get(partition).is_some_and(is_empty)
            });
            for (partition, log) in logs {
                all.entry(partition)
                    .and_modify(|it| it.preceding = Preceding::of(log.last_passed()));
            }
            width = WIDENING.saturating_mul(width);
        }
        Ok(())
    }

    fn read(&self, logs: &mut SearchedLogs, isolation: IsolationLevel) -> Result<(), Error> {
        let leader = self.leader;
        MessageSearch { leader, isolation }.run(logs)
    }
}

/// Marks the results that can be too early, because the broker has found them without timestamps.
///
/// No offset is too early for the time 0. Neither is the end of a log, which is also the result for an empty one.
fn mark_file_times(lookup: &OffsetLookup<'_>, times: &Times, listed: &mut FoundOffsets) {
    let mut inexact = Vec::new();
    for (partition, time) in times {
        if let OffsetTime::Timestamp(1..) = time
            && let Some(found) = listed.get_mut(partition)
            && !found.is_exact
        {
            found.is_by_file_times = true;
            inexact.push(partition);
        }
    }
    // The marks only cause a warning. So if an end is unknown, the mark stays, and the lookup still succeeds.
    let Ok(ends) = lookup.offsets(inexact.iter().copied(), OffsetTime::Latest) else {
        return;
    };
    for (partition, end) in inexact.into_iter().zip(ends) {
        if let (Some(found), Ok(end)) = (listed.get_mut(partition), end) {
            found.is_by_file_times = found.offset < end;
        }
    }
}

fn with(
    all: &Evidence,
    decision: TimeDecision,
) -> impl Iterator<Item = (&TopicPartition, &TimeEvidence)> {
    all.iter().filter(move |(_, it)| it.decide() == decision)
}

/// Returns the decisions for complete evidence, and warns of early ones.
fn results(all: Evidence) -> Result<FoundOffsets, Error> {
    let results = all.into_iter().map(|(partition, it)| match it.decide() {
        TimeDecision::Found(found) => Ok((partition, found)),
        _ => Err(no_timestamps(partition.to_string())),
    });
    let found: FoundOffsets = results.collect::<Result<_, _>>()?;
    let early = Vec::from_iter(found.iter().filter(|(_, it)| !it.is_exact).map(|it| it.0));
    if !early.is_empty() {
        log::warn!(
            "messages of {} have no timestamps, so the offset for a time can be much too early",
            Truncated(&early)
        );
    }
    Ok(found)
}

/// Warns of all logs in which the message before the result is unreadable.
///
/// A `failure` names one partition, but has ended the searches in the others too. The list is not truncated, because
/// it is the only record of where messages can be missing.
fn warn_of_unchecked(logs: &SearchedLogs, failure: Option<&Error>) {
    let ended = logs.iter().filter(|(_, log)| log.is_over());
    let mut obstacles = BTreeSet::from_iter(ended.filter_map(obstacle));
    if let Some(error) = failure {
        let open = logs.iter().filter(|(_, log)| !log.is_over());
        let names = Vec::from_iter(open.map(|(partition, _)| partition.to_string()));
        obstacles.insert(format!(
            "{error}, which leaves {} unchecked",
            names.join(", ")
        ));
    }
    if !obstacles.is_empty() {
        let all = Vec::from_iter(obstacles).join(", ");
        log::warn!(target: POSSIBLE_LOSS, "cannot check for messages without timestamps: {all}");
    }
}

/// Describes why a search has ended before its first message. `None` if it has read one, or there is none.
fn obstacle((partition, log): (&TopicPartition, &SearchedLog)) -> Option<String> {
    if log.is_denied {
        return Some(format!("no right to READ topic {}", partition.topic()));
    }
    let is_damaged = log.last_passed().is_none() && !log.result().is_log_end;
    is_damaged.then(|| format!("{partition} is damaged at offset {}", log.position()))
}

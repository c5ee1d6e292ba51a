//! Finds the first message of a time, which is the first with that timestamp or a later one.
//!
//! The broker's result can be too early, because ListOffsets also returns aborted messages, and transaction markers,
//! which have the broker's time. It can also be too late; see `time_evidence`. So a lookup of 9:00 has three steps:
//!
//! 1. Request the offset. The broker *claims* that it is 70.
//! 2. Read the log from there. Offset 70 is a marker, and 71 is a message of 9:01, so the result is 71.
//! 3. Collect the evidence with which `TimeEvidence` checks the claim. The message at 69 is of 8:59, so it holds.
//!
//! Read `find` first. A broker before Kafka 0.10.1 knows only the times of files (segments), so it gets only step 1,
//! and a request for the end of the log.

use std::collections::{BTreeMap, BTreeSet};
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
use crate::net::broker::simple_consumer::searched_log::{OnDamage, SearchedLog};
use crate::net::broker::simple_consumer::time_evidence::{
    FileTimes, Preceding, TimeBound, TimeDecision, TimeEvidence,
};
use crate::protocol::OffsetTime;
use crate::sync::unix_millis;
use crate::topics::LastMessage;

/// Factor by which the search for a preceding message grows after it has found only markers and gaps.
const WIDENING_FACTOR: i64 = 16;

type Evidence = BTreeMap<TopicPartition, TimeEvidence>;

/// Finds where a reader with an isolation level begins or ends, in the partitions of one leader.
pub(crate) struct TimeLookup<'a> {
    leader: &'a SimpleConsumer,
    isolation: IsolationLevel,
}

/// A result for which the broker has compared timestamps.
struct TimeClaim<'a> {
    partition: &'a TopicPartition,
    time: i64,
    listed: FoundOffset,
}

/// Decides where the searches of one lookup begin, and what they do at a damaged message.
///
/// Such a message can be of any time. A start stops at it and an end passes it, so that the reader reports it.
struct SearchRules<'a> {
    bound: TimeBound,
    /// The offsets up to which earlier lookups of the same end have searched.
    searched: &'a OffsetMap,
}

impl<'a> TimeLookup<'a> {
    pub(crate) fn new(leader: &'a SimpleConsumer, isolation: IsolationLevel) -> Self {
        Self { leader, isolation }
    }

    /// Returns offsets that miss no message of their time or later, unless they are `is_assumed`.
    ///
    /// They are earlier than the first such message if timestamps are missing, or an open transaction hides it.
    pub(crate) fn starts(&self, times: &Times, bound: TimeBound) -> Result<FoundOffsets, Error> {
        // The broker must also search after the start of an open transaction. `Latest` is then the high watermark,
        // which a job needs in order to wait for such transactions. Step 2 still reads with `self.isolation`.
        let lookup = OffsetLookup::new(self.leader, IsolationLevel::ReadUncommitted);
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
    ///
    /// Unlike in `starts`, `Latest` is the readable end. A reset to the high watermark would make a `read_committed`
    /// fetcher skip the first messages of an open transaction.
    pub(crate) fn for_fetcher(
        &self,
        partitions: &[(&TopicPartition, Option<i32>)],
        time: OffsetTime,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let lookup = OffsetLookup::new(self.leader, self.isolation).with_epochs(partitions);
        let names = || partitions.iter().map(|(partition, _)| *partition);
        if !matches!(time, OffsetTime::Timestamp(_)) {
            return lookup.offsets(names(), time);
        }
        let times = names().map(|partition| (partition.clone(), time)).collect();
        let found = self.find(&lookup, &times, TimeBound::Start, &OffsetMap::new())?;
        let early = found.iter().filter(|(_, it)| it.is_by_file_times);
        warn_of_file_times(&Vec::from_iter(early.map(|(partition, _)| partition)));
        let offset = |partition| {
            let offset = found.get(partition).map(|it| it.offset);
            offset.ok_or_else(|| lookup.lacks(format!("an offset of {partition}")))
        };
        Ok(names().map(offset).collect())
    }

    fn find(
        &self,
        lookup: &OffsetLookup<'_>,
        times: &Times,
        bound: TimeBound,
        searched: &OffsetMap,
    ) -> Result<FoundOffsets, Error> {
        // 1. Request the offsets.
        let mut found = lookup.find(times.clone(), bound)?;
        mark_early_results(lookup, times, &mut found);
        let claims = claims(times, &found);

        // 2. Read from each claimed offset to the first message of the time.
        let rules = SearchRules { bound, searched };
        let mut logs = SearchedLogs::new();
        for claim in claims.iter().filter(|it| !it.listed.is_log_end) {
            logs.insert(claim.partition.clone(), rules.search_from_claim(claim));
        }
        self.read(&mut logs, self.isolation)?;
        for (partition, log) in logs {
            found.insert(partition, log.result());
        }

        // 3. Check the claims. The preceding message usually decides. Each later call handles only the logs for which
        // `TimeEvidence::decide` needs it.
        let mut evidence = begin_evidence(lookup, claims, &found, &rules)?;
        self.read_preceding(&mut evidence)?;
        self.search_whole_logs(&mut evidence, &rules)?;
        add_file_times(lookup, &mut evidence)?;
        add_oldest_offsets(lookup, &mut evidence)?;
        found.extend(results(evidence)?);
        Ok(found)
    }

    /// Reads the message before each result.
    ///
    /// A fetch only reads forward, and the offsets before a result can be markers, or gaps of compaction. So this reads
    /// the last offset, then the 16 before it, then 256, until it finds a message or reaches the start of the log.
    fn read_preceding(&self, all: &mut Evidence) -> Result<(), Error> {
        let mut unread = Vec::new();
        for (partition, evidence) in all.iter() {
            // Aborted messages between the broker's result and the found one would hide the message before them.
            let end = match evidence.found.claimed_offset {
                Some(claimed) => claimed.min(evidence.found.offset),
                None => evidence.found.offset,
            };
            if evidence.log_start < end {
                unread.push((partition.clone(), evidence.log_start..end));
            }
        }
        let mut width = 1;
        while !unread.is_empty() {
            let mut logs = SearchedLogs::new();
            for (partition, range) in &mut unread {
                let from = range.end.saturating_sub(width).max(range.start);
                logs.insert(partition.clone(), SearchedLog::passing(from..range.end));
                range.end = from;
            }
            match self.read(&mut logs, IsolationLevel::ReadUncommitted) {
                // The caller does not want these messages, so damage in them must not fail the lookup.
                Err(error @ Error::Incomplete { .. }) => warn_of_unchecked(&logs, Some(&error)),
                Err(error) => return Err(error),
                Ok(()) => warn_of_unchecked(&logs, None),
            }
            // Continue further back only where the search has reached its limit without a message.
            unread.retain(|(partition, range)| {
                let is_empty =
                    |it: &SearchedLog| it.last_passed().is_none() && it.result().is_log_end;
                !range.is_empty() && logs.get(partition).is_some_and(is_empty)
            });
            for (partition, log) in logs {
                all.entry(partition)
                    .and_modify(|it| it.preceding = Preceding::of(log.last_passed()));
            }
            width = WIDENING_FACTOR.saturating_mul(width);
        }
        Ok(())
    }

    /// Replaces each result that is too late by that of a search from the start of its log.
    fn search_whole_logs(&self, all: &mut Evidence, rules: &SearchRules<'_>) -> Result<(), Error> {
        let mut logs = SearchedLogs::new();
        for (partition, evidence) in with_decision(all, TimeDecision::NeedsSearch) {
            let log = rules.search_from_log_start(partition, evidence);
            logs.insert(partition.clone(), log);
        }
        self.read(&mut logs, self.isolation)?;
        for (partition, log) in logs {
            all.entry(partition)
                .and_modify(|it| it.on_search(log.result(), log.last_passed()));
        }
        Ok(())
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
            logs.insert(partition, SearchedLog::within(range, older));
        }
        self.read(&mut logs, IsolationLevel::ReadUncommitted)?;
        // A search that has ended early, as at damage, cannot rule out an older message, so its partition stays too.
        logs.retain(|_, log| !log.result().is_log_end);
        Ok(logs.into_keys().collect())
    }

    /// Returns for each log whether all its files were written after `time`. `false` on Kafka 4, which hides that.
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
            let any_time = i64::MIN..=i64::MAX;
            let mut log = SearchedLog::new(FoundOffset::at(offset), any_time, OnDamage::Stop);
            log.stop_at_loss();
            logs.insert(partition, log);
        }
        self.read(&mut logs, self.isolation)?;
        Ok(logs
            .into_iter()
            .map(|(partition, log)| (partition, log.result()))
            .collect())
    }

    /// Returns the messages at exactly these offsets. Omits a deleted, compacted or unreadable one.
    pub(crate) fn messages_at(
        &self,
        offsets: impl Iterator<Item = (TopicPartition, i64)>,
    ) -> Result<BTreeMap<TopicPartition, LastMessage>, Error> {
        let only = |at: i64| SearchedLog::within(at..at.saturating_add(1), i64::MIN..=i64::MAX);
        let mut logs = SearchedLogs::from_iter(offsets.map(|(it, at)| (it, only(at))));
        match self.read(&mut logs, self.isolation) {
            // A search fails in this way only after all readable logs have been searched.
            Ok(()) | Err(Error::Incomplete { .. }) => {}
            Err(error) => return Err(error),
        }
        let found = logs
            .into_iter()
            .filter_map(|(it, log)| Some((it, log.matched?)));
        Ok(found.collect())
    }

    fn read(&self, logs: &mut SearchedLogs, isolation: IsolationLevel) -> Result<(), Error> {
        let leader = self.leader;
        MessageSearch { leader, isolation }.run(logs)
    }
}

impl SearchRules<'_> {
    fn search_from_claim(&self, claim: &TimeClaim<'_>) -> SearchedLog {
        let on_damage = match self.bound {
            TimeBound::Start | TimeBound::WindowStart => OnDamage::Stop,
            // The broker has found the time in the record at its result, so the end need not pass that one.
            TimeBound::End => OnDamage::StopUpTo(claim.listed.offset),
        };
        let mut log = SearchedLog::new(claim.listed, claim.time..=i64::MAX, on_damage);
        log.skip_to(self.searched_until(claim.partition));
        log
    }

    fn search_from_log_start(
        &self,
        partition: &TopicPartition,
        evidence: &TimeEvidence,
    ) -> SearchedLog {
        let on_damage = match self.bound {
            TimeBound::Start | TimeBound::WindowStart => OnDamage::Stop,
            TimeBound::End => OnDamage::Skip,
        };
        let from = FoundOffset::at(evidence.log_start);
        let mut log = SearchedLog::new(from, evidence.time..=i64::MAX, on_damage);
        log.skip_to(self.searched_until(partition));
        log
    }

    /// Returns whether an earlier lookup has already checked the log up to this result.
    fn is_checked(&self, partition: &TopicPartition, found: &FoundOffset) -> bool {
        self.bound == TimeBound::End && found.offset <= self.searched_until(partition)
    }

    fn searched_until(&self, partition: &TopicPartition) -> i64 {
        self.searched.get(partition).copied().unwrap_or(0)
    }
}

/// Marks the results that can be too early, because the broker has found them without timestamps.
///
/// No offset is too early for the time 0. Neither is the end of a log, which is also the result for an empty one.
fn mark_early_results(lookup: &OffsetLookup<'_>, times: &Times, listed: &mut FoundOffsets) {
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
    // If an end is unknown, the mark stays, and the lookup succeeds. The caller then warns, or a scan refuses `since`.
    let Ok(ends) = lookup.offsets(inexact.iter().copied(), OffsetTime::Latest) else {
        return;
    };
    for (partition, end) in inexact.into_iter().zip(ends) {
        if let (Some(found), Ok(end)) = (listed.get_mut(partition), end) {
            found.is_by_file_times = found.offset < end;
        }
    }
}

/// Selects the results that messages can confirm. The others are final.
fn claims<'a>(times: &'a Times, found: &FoundOffsets) -> Vec<TimeClaim<'a>> {
    let mut claims = Vec::new();
    for (partition, time) in times {
        if let OffsetTime::Timestamp(time) = *time
            && let Some(&listed) = found.get(partition)
            && listed.is_exact
        {
            claims.push(TimeClaim {
                partition,
                time,
                listed,
            });
        }
    }
    claims
}

/// Requests the start of each log whose claim needs a check, and begins its evidence.
fn begin_evidence(
    lookup: &OffsetLookup<'_>,
    mut claims: Vec<TimeClaim<'_>>,
    found: &FoundOffsets,
    rules: &SearchRules<'_>,
) -> Result<Evidence, Error> {
    // No message was written at a future time, so the broker cannot have missed one.
    let now = unix_millis();
    claims.retain(|claim| {
        let result = found.get(claim.partition);
        claim.time < now && result.is_some_and(|it| !rules.is_checked(claim.partition, it))
    });
    let starts = lookup.log_starts(claims.iter().map(|it| it.partition.clone()).collect())?;
    let all = claims.into_iter().filter_map(|claim| {
        let log_start = starts.get(claim.partition)?.offset;
        let mut result = *found.get(claim.partition)?;
        result.is_empty = claim.listed.is_log_end && claim.listed.offset <= log_start;
        let evidence = TimeEvidence::new(claim.time, rules.bound, result, log_start);
        Some((claim.partition.clone(), evidence))
    });
    Ok(all.collect())
}

/// Requests the times of the files, where the message before the result has no timestamp.
fn add_file_times(lookup: &OffsetLookup<'_>, all: &mut Evidence) -> Result<(), Error> {
    let times = with_decision(all, TimeDecision::NeedsFiles)
        .map(|(partition, it)| (partition.clone(), OffsetTime::Timestamp(it.time)));
    for (partition, files) in lookup.file_times(times.collect())? {
        all.entry(partition).and_modify(|it| it.files = Some(files));
    }
    Ok(())
}

/// Requests the first record that has a timestamp, where retention may have passed the time.
fn add_oldest_offsets(lookup: &OffsetLookup<'_>, all: &mut Evidence) -> Result<(), Error> {
    let times = with_decision(all, TimeDecision::NeedsOldest)
        .map(|(partition, _)| (partition.clone(), OffsetTime::Timestamp(0)));
    for (partition, oldest) in lookup.find(times.collect(), TimeBound::Start)? {
        all.entry(partition)
            .and_modify(|it| it.oldest = Some(oldest.offset));
    }
    Ok(())
}

fn with_decision(
    all: &Evidence,
    decision: TimeDecision,
) -> impl Iterator<Item = (&TopicPartition, &TimeEvidence)> {
    all.iter().filter(move |(_, it)| it.decide() == decision)
}

/// Returns the decisions for complete evidence, and warns of early ones.
fn results(all: Evidence) -> Result<FoundOffsets, Error> {
    let results = all
        .into_iter()
        .map(|(partition, evidence)| match evidence.decide() {
            TimeDecision::Found(found) => Ok((partition, found)),
            _ => Err(no_timestamps(partition.to_string())),
        });
    let found: FoundOffsets = results.collect::<Result<_, _>>()?;
    let early = Vec::from_iter(found.iter().filter(|(_, it)| !it.is_exact).map(|it| it.0));
    if !early.is_empty() {
        warn!(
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
        warn!(target: POSSIBLE_LOSS, "cannot check for messages without timestamps: {all}");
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

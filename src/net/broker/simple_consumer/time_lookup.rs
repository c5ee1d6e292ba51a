//! Finds the first message of a time.
//!
//! ListOffsets also returns transaction markers, which have the broker's time, and aborted messages. So its result is
//! only the start of a search in the log.
//!
//! It also passes all messages without a timestamp, as producers before 0.10 write them. So its result counts only if
//! the message before it has one.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::{Error, Truncated};
use crate::events::POSSIBLE_LOSS;
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::found_offset::{FoundOffset, FoundOffsets};
use crate::net::broker::simple_consumer::message_search::{MessageSearch, SearchedLogs};
use crate::net::broker::simple_consumer::offset_lookup::{
    OffsetLookup, OffsetMap, Times, no_timestamps,
};
use crate::net::broker::simple_consumer::searched_log::SearchedLog;
use crate::protocol::OffsetTime;
use crate::sync::unix_millis;

/// Factor by which the search for a preceding message grows after it has found only markers and gaps.
const WIDENING: i64 = 16;

/// Finds where a reader with an isolation level begins or ends, in the partitions of one leader.
pub(crate) struct TimeLookup<'a> {
    leader: &'a SimpleConsumer,
    isolation: IsolationLevel,
}

impl<'a> TimeLookup<'a> {
    pub(crate) fn new(leader: &'a SimpleConsumer, isolation: IsolationLevel) -> Self {
        Self { leader, isolation }
    }

    /// Returns offsets that miss no message of their time or later.
    ///
    /// They are earlier than the first such message if timestamps are missing, or an open transaction hides it.
    pub(crate) fn starts(&self, times: &Times) -> Result<FoundOffsets, Error> {
        let lookup = OffsetLookup::new(self.leader, IsolationLevel::default());
        self.starts_with(&lookup, times)
    }

    /// Returns offsets before which all messages are older than their time. Fails if timestamps are missing.
    ///
    /// The search continues at the offsets `searched`, which are earlier results for the same times.
    pub(crate) fn ends(&self, times: &Times, searched: &OffsetMap) -> Result<FoundOffsets, Error> {
        let lookup = OffsetLookup::new(self.leader, self.isolation);
        let found = self.search(times, lookup.find(times.clone(), true)?, |of, log| {
            log.skip_to(searched.get(of).copied().unwrap_or(0));
        })?;
        let mut new = exact_in_past(times, &found);
        new.retain(|of| found.get(of).map(|it| it.offset) > Some(*searched.get(of).unwrap_or(&0)));
        match self
            .after_untimed(&found, &lookup.log_starts(new)?)?
            .first()
        {
            Some(of) => Err(no_timestamps(of.to_string())),
            None => Ok(found),
        }
    }

    /// Requests a start for each partition from a leader with that epoch. Returns the results in the same order.
    pub(crate) fn of_leader(
        &self,
        partitions: &[(&TopicPartition, Option<i32>)],
        time: OffsetTime,
    ) -> Result<Vec<Result<i64, Error>>, Error> {
        let lookup = OffsetLookup::new(self.leader, self.isolation).with_epochs(partitions);
        let names = || partitions.iter().map(|(of, _)| *of);
        if !matches!(time, OffsetTime::Timestamp(_)) {
            return lookup.ends(names(), time);
        }
        let found = self.starts_with(&lookup, &names().map(|of| (of.clone(), time)).collect())?;
        let offset = |of| {
            let offset = found.get(of).map(|it| it.offset);
            offset.ok_or_else(|| lookup.lacks(format!("an offset of {of}")))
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
        for (of, range) in ranges.into_iter().filter(|(_, it)| !it.is_empty()) {
            let older = i64::MIN..=time.saturating_sub(1);
            let mut log = SearchedLog::new(FoundOffset::at(range.start), older);
            log.limit_to(range.end);
            logs.insert(of, log);
        }
        let (leader, isolation) = (self.leader, IsolationLevel::ReadUncommitted);
        MessageSearch { leader, isolation }.run(&mut logs)?;
        logs.retain(|_, log| !log.result().is_log_end);
        Ok(logs.into_keys().collect())
    }

    /// Returns the first message of any time from each offset on, or the readable end of the log.
    pub(crate) fn first_messages(&self, from: OffsetMap) -> Result<OffsetMap, Error> {
        let mut logs = SearchedLogs::new();
        for (of, offset) in from {
            let mut log = SearchedLog::new(FoundOffset::at(offset), i64::MIN..=i64::MAX);
            log.stop_at_damage();
            log.stop_at_loss();
            logs.insert(of, log);
        }
        let (leader, isolation) = (self.leader, self.isolation);
        MessageSearch { leader, isolation }.run(&mut logs)?;
        Ok(logs
            .into_iter()
            .map(|(of, log)| (of, log.position()))
            .collect())
    }

    fn starts_with(&self, lookup: &OffsetLookup<'_>, times: &Times) -> Result<FoundOffsets, Error> {
        let listed = lookup.find(times.clone(), false)?;
        let mut found = self.search(times, listed, |_, log| log.stop_at_damage())?;
        let log_starts = lookup.log_starts(exact_in_past(times, &found))?;
        mark_late_starts(lookup, times, &log_starts, &mut found)?;
        let untimed = self.after_untimed(&found, &log_starts)?;
        if !untimed.is_empty() {
            log::warn!(
                "messages of {} have no timestamps, so the offset for a time can be much too early",
                Truncated(&Vec::from_iter(&untimed))
            );
        }
        let untimed = times.iter().filter(|(of, _)| untimed.contains(of));
        for (of, early) in lookup.by_files(untimed.cloned().collect())? {
            found.entry(of).and_modify(|it| {
                let offset = it.offset.min(early.offset);
                let late_start = it.late_start.filter(|start| offset <= *start);
                *it = FoundOffset {
                    late_start,
                    ..FoundOffset::at(offset)
                };
            });
        }
        Ok(found)
    }

    /// Returns those partitions of `log_starts` in which the message before the `found` offset has no timestamp.
    fn after_untimed(
        &self,
        found: &FoundOffsets,
        log_starts: &FoundOffsets,
    ) -> Result<BTreeSet<TopicPartition>, Error> {
        // Aborted messages between the broker's result and the found one would hide the message before them.
        let end = |it: &FoundOffset| it.offset.min(it.first_newer.unwrap_or(i64::MAX));
        let unread = log_starts
            .iter()
            .filter_map(|(of, start)| Some((of, start.offset..end(found.get(of)?))));
        let mut unread = Vec::from_iter(unread.filter(|(_, it)| !it.is_empty()));
        let (mut untimed, mut width) = (BTreeSet::new(), 1);
        while !unread.is_empty() {
            let mut logs = SearchedLogs::new();
            for (of, range) in &mut unread {
                let from = range.end.saturating_sub(width).max(range.start);
                let mut log = SearchedLog::new(FoundOffset::at(from), i64::MAX..=i64::MAX);
                log.limit_to(mem::replace(&mut range.end, from));
                logs.insert((*of).clone(), log);
            }
            let (leader, isolation) = (self.leader, IsolationLevel::ReadUncommitted);
            let obstacles = match (MessageSearch { leader, isolation }).run(&mut logs) {
                // Damage outside a window must not make it unreadable.
                Err(error @ Error::Incomplete { .. }) => BTreeSet::from([error.to_string()]),
                Err(error) => return Err(error),
                Ok(()) => logs.iter().filter_map(obstacle).collect(),
            };
            if !obstacles.is_empty() {
                let all = Truncated(&Vec::from_iter(obstacles)).to_string();
                log::warn!(target: POSSIBLE_LOSS, "cannot check for messages without timestamps: {all}");
            }
            unread.retain(|(of, range)| {
                let is_empty =
                    |it: &SearchedLog| it.last_passed().is_none() && it.result().is_log_end;
                !range.is_empty() && logs.get(*of).is_some_and(is_empty)
            });
            logs.retain(|_, log| log.last_passed() == Some(-1));
            untimed.extend(logs.into_keys());
            width = WIDENING.saturating_mul(width);
        }
        Ok(untimed)
    }

    /// Moves the results of ListOffsets for timestamps forward to messages.
    fn search(
        &self,
        times: &Times,
        mut found: FoundOffsets,
        prepare: impl Fn(&TopicPartition, &mut SearchedLog),
    ) -> Result<FoundOffsets, Error> {
        let mut logs = SearchedLogs::new();
        for (of, time) in times {
            if let (OffsetTime::Timestamp(time), Some(listed)) = (*time, found.get(of))
                && listed.first_newer.is_some()
                && !listed.is_log_end
            {
                let mut log = SearchedLog::new(*listed, time..=i64::MAX);
                prepare(of, &mut log);
                logs.insert(of.clone(), log);
            }
        }
        let (leader, isolation) = (self.leader, self.isolation);
        MessageSearch { leader, isolation }.run(&mut logs)?;
        found.extend(logs.into_iter().map(|(of, log)| (of, log.result())));
        Ok(found)
    }
}

/// Describes why a search has ended before its first message. `None` if it has read one, or there is none.
fn obstacle((of, log): (&TopicPartition, &SearchedLog)) -> Option<String> {
    if log.is_denied {
        return Some(format!("no right to READ topic {}", of.topic()));
    }
    let is_damaged = log.last_passed().is_none() && !log.result().is_log_end;
    is_damaged.then(|| format!("{of} is damaged at offset {}", log.position()))
}

/// Returns the partitions that were searched by timestamps. No message was written at a future time.
fn exact_in_past(times: &Times, found: &FoundOffsets) -> Vec<TopicPartition> {
    let now = unix_millis();
    let past = times.iter().filter(|(of, time)| {
        matches!(time, OffsetTime::Timestamp(time) if *time < now)
            && found.get(of).is_some_and(|it| it.is_exact)
    });
    past.map(|(of, _)| of.clone()).collect()
}

/// Marks the logs that have lost messages, and have none left that is as old as the time.
fn mark_late_starts(
    lookup: &OffsetLookup<'_>,
    times: &Times,
    starts: &FoundOffsets,
    found: &mut FoundOffsets,
) -> Result<(), Error> {
    let may_be_late = |(of, time): &&(TopicPartition, OffsetTime)| match (*time, found.get(of)) {
        (OffsetTime::Timestamp(time), Some(it)) => {
            let is_shortened = starts.get(of).is_some_and(|start| start.offset > 0);
            is_shortened && it.first_newer.is_some() && it.timestamp != Some(time)
        }
        _ => false,
    };
    // After compaction, the first record is later than the start of the log.
    let oldest = times
        .iter()
        .filter(may_be_late)
        .map(|(of, _)| (of.clone(), OffsetTime::Timestamp(0)));
    for (of, oldest) in lookup.find(oldest.collect(), false)? {
        if let Some(found) = found.get_mut(&of)
            && found.first_newer <= Some(oldest.offset)
        {
            found.late_start = starts.get(&of).map(|it| it.offset);
        }
    }
    Ok(())
}

//! Finds the first message of a time.
//!
//! ListOffsets also returns transaction markers, which have the broker's time, and aborted messages. So its result is
//! only the start of a search in the log.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::Error;
use crate::net::broker::simple_consumer::SimpleConsumer;
use crate::net::broker::simple_consumer::found_offset::{FoundOffset, FoundOffsets, now_millis};
use crate::net::broker::simple_consumer::message_search::{MessageSearch, SearchedLogs};
use crate::net::broker::simple_consumer::offset_lookup::{OffsetLookup, OffsetMap, Times};
use crate::net::broker::simple_consumer::searched_log::SearchedLog;
use crate::protocol::OffsetTime;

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
    /// They are earlier than the first such message if only files have times, or an open transaction hides it.
    pub(crate) fn starts(&self, times: &Times) -> Result<FoundOffsets, Error> {
        let lookup = OffsetLookup::new(self.leader, IsolationLevel::default());
        let mut found = self.starts_with(&lookup, times)?;
        mark_late_starts(&lookup, times, &mut found)?;
        Ok(found)
    }

    /// Returns offsets before which all messages are older than their time. Fails for a log without timestamps.
    ///
    /// The search continues at the offsets `searched`, which are earlier results for the same times.
    pub(crate) fn ends(&self, times: &Times, searched: &OffsetMap) -> Result<FoundOffsets, Error> {
        let listed = OffsetLookup::new(self.leader, self.isolation).find(times.clone(), true)?;
        self.search(times, listed, |of, log| {
            log.skip_to(searched.get(of).copied().unwrap_or(0));
        })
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
        self.search(times, listed, |_, log| log.stop_at_damage())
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

/// Marks the logs that have lost messages, and have none left that is as old as the time.
fn mark_late_starts(
    lookup: &OffsetLookup<'_>,
    times: &Times,
    found: &mut FoundOffsets,
) -> Result<(), Error> {
    let now = now_millis();
    let may_be_late = |(of, time): &&(TopicPartition, OffsetTime)| match (*time, found.get(of)) {
        (OffsetTime::Timestamp(time), Some(it)) => {
            time < now && it.first_newer.is_some() && it.timestamp != Some(time)
        }
        _ => false,
    };
    let starts = times.iter().filter(may_be_late);
    let starts = starts.map(|(of, _)| (of.clone(), OffsetTime::Earliest));
    let mut starts = lookup.find(starts.collect(), false)?;
    starts.retain(|_, start| start.offset > 0);
    // After compaction, the first record is later than the start of the log.
    let oldest = starts
        .keys()
        .map(|of| (of.clone(), OffsetTime::Timestamp(0)));
    for (of, oldest) in lookup.find(oldest.collect(), false)? {
        if let Some(found) = found.get_mut(&of)
            && found.first_newer <= Some(oldest.offset)
        {
            found.late_start = starts.get(&of).map(|it| it.offset);
        }
    }
    Ok(())
}

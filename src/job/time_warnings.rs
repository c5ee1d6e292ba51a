//! Reports lookups by time whose results can lose messages.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::Truncated;
use crate::events::{EventSender, OMITTED_MESSAGES};
use crate::net::{FoundOffset, FoundOffsets};
use crate::protocol::OffsetTime;

/// The warnings of a connector about both ends of its time windows.
pub(crate) struct TimeWarnings {
    events: EventSender,
    /// The offsets with wrong or missing timestamps that were reported. Both ends of a window can find the same one.
    reported: Mutex<BTreeSet<(TopicPartition, i64)>>,
    /// The last results for times before the logs. Only a seek shows that such a time is the start of a window.
    ///
    /// Each has whether its partition was probably only quiet.
    late_starts: Mutex<BTreeMap<TopicPartition, (FoundOffset, bool)>>,
}

impl TimeWarnings {
    pub(crate) fn new(events: EventSender) -> Self {
        Self {
            events,
            reported: Mutex::default(),
            late_starts: Mutex::default(),
        }
    }

    /// Records the results of a lookup by the application.
    pub(crate) fn on_lookup(
        &self,
        times: &BTreeMap<TopicPartition, OffsetTime>,
        found: &FoundOffsets,
    ) {
        self.check(found.iter().map(|(of, it)| (of, *it)));
        // All partitions of a topic have the same retention, so one older message shows that it has spared the time.
        let older = found.iter().filter(|(_, it)| it.has_older);
        let spared: HashSet<_> = older.map(|(of, _)| (of.topic(), times.get(of))).collect();
        let mut late_starts = self.late_starts.lock();
        for (of, found) in found {
            let is_quiet = found.is_empty && spared.contains(&(of.topic(), times.get(of)));
            match found.late_start {
                Some(_) => late_starts.insert(of.clone(), (*found, is_quiet)),
                None => late_starts.remove(of),
            };
        }
    }

    /// Reports a seek to the result for a time before the log. Returns the start of the log, unless it was only quiet.
    pub(crate) fn on_seek(&self, of: &TopicPartition, offset: i64) -> Option<i64> {
        let found = self.late_starts.lock().remove(of);
        let (found, is_quiet) = found.filter(|(it, _)| it.offset == offset)?;
        self.events.send(found.time_before_log(of)?);
        found.late_start.filter(|_| !is_quiet)
    }

    /// Reports the results that rest on wrong or missing timestamps.
    pub(crate) fn check<'a>(&self, found: impl Iterator<Item = (&'a TopicPartition, FoundOffset)>) {
        let mut untimed = Vec::new();
        for (of, found) in found {
            let is_new = || self.reported.lock().insert((of.clone(), found.offset));
            if let Some(event) = found.future_timestamp(of).filter(|_| is_new()) {
                self.events.send(event);
            }
            untimed.extend((found.is_assumed && is_new()).then_some(of));
        }
        if !untimed.is_empty() {
            log::warn!(
                target: OMITTED_MESSAGES,
                "the last messages of {} have no timestamps, and the broker does not report when they were written; \
                 they count as older, so a time window can omit them; read them by offset",
                Truncated(&untimed)
            );
        }
    }
}

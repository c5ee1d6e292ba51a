//! Reports lookups by time whose results can lose messages.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::events::{Event, EventSender};
use crate::net::{FoundOffset, FoundOffsets};

/// The warnings of a connector about both ends of its time windows.
pub(crate) struct TimeWarnings {
    events: EventSender,
    /// The messages with wrong timestamps that were reported. Both ends of a window can find the same one.
    reported: Mutex<BTreeSet<(TopicPartition, i64)>>,
    /// The last results for times before the logs. Only a seek shows that such a time is the start of a window.
    late_starts: Mutex<FoundOffsets>,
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
    pub(crate) fn on_lookup(&self, found: &FoundOffsets) {
        for (of, found) in found {
            self.check_timestamp(of, found);
            let mut late_starts = self.late_starts.lock();
            match found.late_start {
                Some(_) => late_starts.insert(of.clone(), *found),
                None => late_starts.remove(of),
            };
        }
    }

    /// Reports a seek to the result for a time before the log, and then returns the start of the log.
    pub(crate) fn on_seek(&self, of: &TopicPartition, offset: i64) -> Option<i64> {
        let found = self.late_starts.lock().remove(of);
        let found = found.filter(|it| it.offset == offset)?;
        self.events.send(found.time_before_log(of)?);
        found.late_start
    }

    pub(crate) fn check_timestamp(&self, of: &TopicPartition, found: &FoundOffset) {
        let is_new = |_: &Event| self.reported.lock().insert((of.clone(), found.offset));
        if let Some(event) = found.future_timestamp(of).filter(is_new) {
            self.events.send(event);
        }
    }
}

//! Reports lookups by time whose results can lose messages.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::events::{Event, EventSender};
use crate::net::{FoundOffset, FoundOffsets};

/// The warnings of a connector about both ends of its time windows.
pub(super) struct TimeWarnings {
    events: EventSender,
    /// The messages with wrong timestamps that were reported. Both ends of a window can find the same one.
    reported: Mutex<BTreeSet<(TopicPartition, i64)>>,
    /// The last results for times before the logs. Only a seek shows that such a time is the start of a window.
    late_starts: Mutex<BTreeMap<TopicPartition, (i64, Event)>>,
}

impl TimeWarnings {
    pub(super) fn new(events: EventSender) -> Self {
        Self {
            events,
            reported: Mutex::default(),
            late_starts: Mutex::default(),
        }
    }

    /// Records the results of a lookup by the application.
    pub(super) fn on_lookup(&self, found: &FoundOffsets) {
        for (of, found) in found {
            self.check_timestamp(of, found);
            let mut late_starts = self.late_starts.lock();
            match found.time_before_log(of) {
                Some(event) => late_starts.insert(of.clone(), (found.offset, event)),
                None => late_starts.remove(of),
            };
        }
    }

    /// Reports a seek to the result for a time before the log. Returns whether it is one.
    pub(super) fn on_seek(&self, of: &TopicPartition, offset: i64) -> bool {
        let late = self.late_starts.lock().remove(of);
        let late = late.filter(|(found, _)| *found == offset);
        late.map(|(_, event)| self.events.send(event)).is_some()
    }

    pub(super) fn check_timestamp(&self, of: &TopicPartition, found: &FoundOffset) {
        let is_new = |_: &Event| self.reported.lock().insert((of.clone(), found.offset));
        if let Some(event) = found.future_timestamp(of).filter(is_new) {
            self.events.send(event);
        }
    }
}

//! Repeats the reports of a partition that waits for the application.

use std::time::Instant;

use crate::events::Event;
use crate::fetch::partition_topic_info::{PartitionTopicInfo, REPORT_INTERVAL};

/// Decides when a stop or an overdue acknowledgement is reported.
pub(crate) struct Reports<'a> {
    pub(super) info: &'a PartitionTopicInfo,
}

impl Reports<'_> {
    /// Records that `event` was sent `at` this time because the partition has stopped.
    pub(crate) fn set_sent(&self, event: &Event, at: Instant) {
        let mut fetching = self.info.fetching.lock();
        // The application may have continued since.
        let is_stopped = fetching.stopped.is_some();
        fetching.report = is_stopped.then(|| (event.clone(), at));
    }

    /// Returns the events to send at `now`, each once a minute.
    pub(crate) fn due(&self, now: Instant) -> impl Iterator<Item = Event> + use<> {
        let mut fetching = self.info.fetching.lock();
        let report = fetching.report.as_mut();
        let report =
            report.filter(|(_, sent)| now.saturating_duration_since(*sent) >= REPORT_INTERVAL);
        let stopped = report.map(|(event, sent)| {
            *sent = now;
            event.clone()
        });
        let overdue = fetching.unacknowledged.overdue(now);
        let overdue = overdue.map(|(offset, age)| Event::AckOverdue {
            topic_partition: self.info.topic_partition.clone(),
            offset,
            age,
        });
        stopped.into_iter().chain(overdue)
    }
}

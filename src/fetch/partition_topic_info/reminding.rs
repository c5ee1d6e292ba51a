//! Repeats reports while a partition waits for the application.

use std::time::{Duration, Instant};

use crate::events::Event;
use crate::fetch::partition_topic_info::PartitionTopicInfo;

/// The time between two reports, and how long a message may be unacknowledged.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(60);

impl PartitionTopicInfo {
    /// Notes that `event` was sent `at` this time because the partition has stopped.
    pub(crate) fn note_report(&self, event: &Event, at: Instant) {
        let mut fetching = self.fetching.lock();
        // The application may have continued since.
        let is_stopped = fetching.stopped.is_some();
        fetching.report = is_stopped.then(|| (event.clone(), at));
    }

    /// Returns the events to send at `now`, each once a minute.
    pub(crate) fn due_reports(&self, now: Instant) -> impl Iterator<Item = Event> + use<> {
        let mut fetching = self.fetching.lock();
        let report = fetching.report.as_mut();
        let report =
            report.filter(|(_, sent)| now.saturating_duration_since(*sent) >= REPORT_INTERVAL);
        let stopped = report.map(|(event, sent)| {
            *sent = now;
            event.clone()
        });
        let overdue = fetching.unacknowledged.overdue(now);
        let overdue = overdue.map(|(offset, age)| Event::AckOverdue {
            topic_partition: self.topic_partition.clone(),
            offset,
            age,
        });
        stopped.into_iter().chain(overdue)
    }
}

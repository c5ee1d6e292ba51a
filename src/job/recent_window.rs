//! Finds the partitions in which consecutive time windows can miss a message.
//!
//! A producer stamps a message at 10:59:59, and sends it two seconds later. A run at 11:00 reads its window up to the
//! end of the log, without that message. The next window starts at the first message of 11:00 or later, which follows
//! it in the log. So no window has it. A run that continues at stored offsets reads it, and needs no warning.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::TopicPartition;

/// How long we expect a message to take from its timestamp to the log, in milliseconds.
const MAX_DELAY: i64 = 60_000;

/// The start and the end of one connector's window, which can become known in any order.
#[derive(Default)]
pub(super) struct RecentWindow {
    /// `stop.at.time`.
    end_time: Option<i64>,
    /// The results of the application's last lookups of a time before the end.
    lookups: BTreeMap<TopicPartition, i64>,
    /// The partitions that the application has moved to such a result.
    started: BTreeSet<TopicPartition>,
    /// The partitions whose logs had no message from the end time on, shortly after that time.
    open: BTreeSet<TopicPartition>,
}

impl RecentWindow {
    pub(super) fn new(end_time: Option<i64>) -> Self {
        Self {
            end_time,
            ..Self::default()
        }
    }

    pub(super) fn on_lookup(&mut self, partition: &TopicPartition, time: i64, offset: i64) {
        if self.end_time.is_some_and(|end| time < end) {
            self.lookups.insert(partition.clone(), offset);
        }
    }

    pub(super) fn on_seek(&mut self, partition: &TopicPartition, offset: i64) {
        if self.lookups.get(partition) == Some(&offset) {
            self.started.insert(partition.clone());
        }
    }

    /// Records the end that a request at the time `now` has found. A future end causes another warning.
    pub(super) fn on_end(&mut self, partition: &TopicPartition, is_log_end: bool, now: i64) {
        let age = self.end_time.map(|end| now.saturating_sub(end));
        if is_log_end && age.is_some_and(|it| (0..MAX_DELAY).contains(&it)) {
            self.open.insert(partition.clone());
        } else {
            self.open.remove(partition);
        }
    }

    pub(super) fn can_miss_messages(&self, partition: &TopicPartition) -> bool {
        self.started.contains(partition) && self.open.contains(partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_a_start_by_time_and_a_recent_end_of_the_log() {
        const END: i64 = 1_000;
        let partition = TopicPartition::new("orders", 0);
        // The lookup of `time` finds offset 5.
        for (label, time, start, is_log_end, age, expected) in [
            ("up to now", 0, 5, true, 0, true),
            ("almost a minute old", 0, 5, true, MAX_DELAY - 1, true),
            ("a minute old", 0, 5, true, MAX_DELAY, false),
            ("a future end", 0, 5, true, -1, false),
            ("an end at a message", 0, 5, false, 0, false),
            ("a stored offset", 0, 7, true, 0, false),
            ("a lookup of the end", END, 5, true, 0, false),
        ] {
            println!("{label}");
            let mut window = RecentWindow::new(Some(END));
            window.on_end(&partition, true, END);
            window.on_lookup(&partition, time, 5);
            window.on_seek(&partition, start);
            window.on_end(&partition, is_log_end, END + age);
            assert_eq!(window.can_miss_messages(&partition), expected);
        }
    }
}

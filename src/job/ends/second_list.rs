//! Finds the last partitions that the brokers had omitted at the start of a run without a group.
//!
//! A starting cluster can list only the partitions 0 and 1 of four, which looks whole. A group's commits reveal the
//! others, but a scan has none. So when its streams have read everything, its watcher lists the topics again, and the
//! run fails if a further partition has messages. A partition that was added during the run looks the same.

use std::time::{Duration, Instant};

use crate::coordination::TopicCount;

/// What a run without a group is meant to read.
#[derive(Clone, Debug)]
pub(crate) struct WholeTopics {
    pub(crate) topics: TopicCount,
    /// The start of its time window, in milliseconds since 1970.
    pub(crate) since: Option<i64>,
}

/// A second list that has not succeeded yet.
#[derive(Debug)]
pub(crate) struct SecondList {
    pub(crate) wanted: WholeTopics,
    /// The error of the last attempt.
    pub(crate) failure: Option<String>,
    /// `None` until the last stream waits for the result.
    deadline: Option<Instant>,
    /// `stop.wait.ms`.
    timeout: Duration,
}

impl SecondList {
    pub(crate) fn new(wanted: WholeTopics, timeout: Duration) -> Self {
        Self {
            wanted,
            failure: None,
            deadline: None,
            timeout,
        }
    }

    /// Records that the last stream waits for the result, and returns when that wait ends.
    pub(crate) fn begin_wait(&mut self, now: Instant) -> Instant {
        *self.deadline.get_or_insert(now + self.timeout)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }
}

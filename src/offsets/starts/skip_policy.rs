//! Decides whether to report the messages that `auto.offset.reset=largest` skips.
//!
//! A partition without a stored offset starts at the end of its log. If the log has the offsets 0..500, that skips 500
//! messages. A new group expects this. But a group that was at 400 until its offset expired loses 100 messages. So the
//! report depends on the evidence that the group is not new.
//!
//! A batch job reports the skip even in a new group, because it would otherwise succeed in silence without reading
//! anything. A *service* is any other consumer.

use std::collections::BTreeSet;

use crate::config::{AutoOffsetReset, ConsumerConfig, GroupCoordination};
use crate::partition::SkipReport;
use crate::topics::TopicHistory;

/// What a member knows of its group's past when an assignment starts.
pub(super) struct SkipPolicy<'a> {
    pub(super) config: &'a ConsumerConfig,
    pub(super) history: &'a TopicHistory,
    /// The topics in which any partition of this assignment has a stored offset.
    pub(super) topics_with_offsets: BTreeSet<&'a str>,
    pub(super) is_job: bool,
    pub(super) is_in_group: bool,
}

impl SkipPolicy<'_> {
    /// Returns how to report that a partition of `topic` starts at its end. `None` if the application expects that.
    pub(super) fn report_for(&self, topic: &str) -> Option<SkipReport> {
        // With `by_duration`, the partition starts at the configured time instead.
        if let AutoOffsetReset::ByDuration(_) = self.config.auto_offset_reset() {
            return None;
        }
        if self.is_job {
            Some(self.job_report(topic))
        } else {
            self.service_report(topic)
        }
    }

    fn job_report(&self, topic: &str) -> SkipReport {
        let has_other_offsets = !self.topics_with_offsets.is_empty();
        // Such an application usually seeks to its own start, so we report the skip only when the job ends.
        if !self.commits_starts() {
            let is_old = has_other_offsets || self.history.offsets.has_vanished(topic);
            return SkipReport::AtEnd { as_loss: is_old };
        }
        // A broker group whose offsets have expired looks like a new one.
        let is_age_unknown = self.config.group_coordination() == GroupCoordination::Kafka;
        let may_be_old = has_other_offsets || is_age_unknown || self.has_lost_offsets(topic);
        if may_be_old {
            SkipReport::AsLoss
        } else {
            SkipReport::Soon
        }
    }

    fn service_report(&self, topic: &str) -> Option<SkipReport> {
        if self.has_lost_offsets(topic) {
            Some(SkipReport::AsLoss)
        } else if self.was_group_reading(topic) {
            Some(SkipReport::Soon)
        } else {
            None
        }
    }

    /// Whether an offset that we knew is gone, or ZooKeeper shows that earlier members have owned the topic.
    fn has_lost_offsets(&self, topic: &str) -> bool {
        self.history.offsets.has_vanished(topic) || self.history.formerly_owned.contains(topic)
    }

    /// Whether the group was already reading other partitions of `topic`, or other topics of our topic filter.
    fn was_group_reading(&self, topic: &str) -> bool {
        if let Some(committed_before_join) = &self.history.committed_before_join {
            if committed_before_join.contains(topic) || self.history.filter_had_offsets {
                return true;
            }
            // Later offsets are no evidence, because another member of a new group may just have committed its starts.
            if self.commits_starts() {
                return false;
            }
        }
        self.topics_with_offsets.contains(topic)
    }

    /// Whether the member commits a start as soon as `auto.offset.reset` has chosen it.
    fn commits_starts(&self) -> bool {
        self.config.auto_commit_enable() && self.is_in_group
    }
}

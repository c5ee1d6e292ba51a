//! Decides when the offsets of a group expire (KIP-211, KIP-496).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::TopicPartition;

/// `offsets.retention.minutes`
const RETENTION: Duration = Duration::from_hours(7 * 24);

/// The simulated time that has passed for a group and for each of its offsets.
#[derive(Debug, Default)]
pub(crate) struct GroupAge {
    /// The time since the last member left. `None` if the group has never had one.
    empty_for: Option<Duration>,
    /// The position of each commit in the offsets topic, and its age.
    commits: BTreeMap<TopicPartition, (i64, Duration)>,
}

/// The state of a group, as far as the expiry depends on it.
#[derive(Debug)]
pub(crate) enum GroupActivity {
    Empty,
    Rebalancing,
    /// With the topics to which the members subscribe.
    Stable(BTreeSet<String>),
}

impl GroupAge {
    pub(crate) fn on_member(&mut self) {
        self.empty_for = Some(Duration::ZERO);
    }

    pub(crate) fn has_had_members(&self) -> bool {
        self.empty_for.is_some()
    }

    /// Adds `time`, and returns the partitions whose offsets have expired.
    ///
    /// `commits` has the position of the latest commit of each partition.
    pub(crate) fn advance(
        &mut self,
        time: Duration,
        activity: &GroupActivity,
        commits: impl Iterator<Item = (TopicPartition, i64)>,
    ) -> Vec<TopicPartition> {
        let known = std::mem::take(&mut self.commits);
        for (tp, position) in commits {
            let same = known.get(&tp).filter(|(known, _)| *known == position);
            let age = same.map_or(time, |(_, age)| age.saturating_add(time));
            self.commits.insert(tp, (position, age));
        }
        if matches!(activity, GroupActivity::Empty) {
            self.empty_for = self.empty_for.map(|it| it.saturating_add(time));
        }
        let expired = self.commits.iter().filter(|(tp, (_, age))| match activity {
            GroupActivity::Empty => self.empty_for.unwrap_or(*age) >= RETENTION,
            GroupActivity::Rebalancing => false,
            GroupActivity::Stable(topics) => !topics.contains(tp.topic()) && *age >= RETENTION,
        });
        expired.map(|(tp, _)| tp.clone()).collect()
    }
}

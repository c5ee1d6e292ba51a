//! Decides whether a rebalance explains why a broker group shows no owners.
//!
//! A broker can hide all owners while its group rebalances, although members with `cooperative-sticky` read on. One
//! description cannot show whether that rebalance will end, so `check` and `top` give it time.

use std::time::{Duration, Instant};

use kafka_zk_consumer::admin::{GroupDescription, PartitionHealth};

/// The time for a rebalance. It outlasts the default session of a killed member, for which the coordinator waits.
pub(super) const REBALANCE_GRACE: Duration = Duration::from_mins(1);

/// Follows the rebalances of one group.
#[derive(Default)]
pub(super) struct RebalanceGrace {
    /// The first sample with a rebalance, since the group last had all its owners or no member.
    began: Option<Instant>,
}

impl RebalanceGrace {
    /// Adds a description. Returns whether it lacks owners because of a rebalance that still has time.
    pub(super) fn sample(&mut self, group: &GroupDescription, now: Instant) -> bool {
        self.add(lacks_owners(group), group.is_rebalancing(), now)
    }

    fn add(&mut self, lacks_owners: bool, is_rebalancing: bool, now: Instant) -> bool {
        // A cooperative move takes two generations. Between them the group is stable, but its rebalance has not ended.
        if !lacks_owners {
            self.began = None;
        } else if is_rebalancing {
            self.began.get_or_insert(now);
        }
        self.began.is_some_and(|it| now - it < REBALANCE_GRACE)
    }
}

/// Returns whether a missing owner is the reason for the status of a partition.
pub(super) fn is_unowned(health: &PartitionHealth) -> bool {
    health.reason.as_deref() == Some("no-owner")
}

/// Returns whether the group has members, but does not show an owner for each partition.
fn lacks_owners(group: &GroupDescription) -> bool {
    // A broker hides the subscriptions too, so a group without offsets then shows no partition at all.
    let shows_none = group.group_type.has_offsets() && group.active_partitions().next().is_none();
    let has_unowned = group.active_partitions().any(|(_, it)| it.owner.is_none());
    !group.members.is_empty() && (shows_none || has_unowned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rebalance_excuses_missing_owners_for_a_minute() {
        let (mut grace, start) = (RebalanceGrace::default(), Instant::now());
        for (label, second, lacks_owners, is_rebalancing, is_excused) in [
            ("no rebalance", 0, true, false, false),
            ("a rebalance with owners", 1, false, true, false),
            ("hidden owners", 10, true, true, true),
            ("between two generations", 20, true, false, true),
            ("the second generation", 69, true, true, true),
            ("a stuck group", 70, true, true, false),
            ("all owners", 80, false, false, false),
            ("the next rebalance", 90, true, true, true),
        ] {
            let now = start + Duration::from_secs(second);
            let found = grace.add(lacks_owners, is_rebalancing, now);
            assert_eq!(found, is_excused, "{label}");
        }
    }
}

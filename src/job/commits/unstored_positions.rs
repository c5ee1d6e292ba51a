//! Decides whether a commit may still succeed after a failed attempt.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::config::AutoOffsetReset;
use crate::partition::Progress;

/// The positions that the attempts of one commit have failed to store.
///
/// `PartitionLost` does not cover them all, because a first start or a seek has no consumed messages.
#[derive(Debug, Default)]
pub(super) struct UnstoredPositions {
    positions: BTreeMap<TopicPartition, UnstoredPosition>,
    /// Whether another member may have started after one of them, and has committed.
    is_any_skipped: bool,
}

#[derive(Debug)]
struct UnstoredPosition {
    offset: i64,
    /// The group's offset before the attempt.
    stored: Option<i64>,
    /// Whether another member can start after `offset`.
    is_skippable: bool,
}

impl UnstoredPositions {
    /// Records the `progress` of a partition after a failed attempt.
    pub(super) fn on_failure(
        &mut self,
        partition: &TopicPartition,
        progress: &Progress,
        reset: AutoOffsetReset,
    ) {
        if let Some(offset) = progress.position
            && !progress.is_committed
        {
            let may_start_late = progress.stored.is_none() && reset != AutoOffsetReset::Smallest;
            let position = UnstoredPosition {
                offset,
                stored: progress.stored,
                is_skippable: progress.goes_back || may_start_late,
            };
            self.positions.insert(partition.clone(), position);
        }
    }

    /// Records the group's offset before an attempt. A failed attempt or another member can have changed it.
    pub(super) fn on_found(&mut self, partition: &TopicPartition, found: i64) {
        if let Some(position) = self.positions.get(partition)
            && position.stored != Some(found)
        {
            self.is_any_skipped |= position.is_skippable && found > position.offset;
            self.on_stored(partition, found);
        }
    }

    /// Records a stored offset. It is before the position if the partition has returned to its last commit.
    pub(super) fn on_stored(&mut self, partition: &TopicPartition, offset: i64) {
        let position = self.positions.get(partition);
        if position.is_some_and(|it| offset >= it.offset) {
            self.positions.remove(partition);
        }
    }

    pub(super) fn are_all_stored(&self) -> bool {
        self.positions.is_empty() && !self.is_any_skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::AutoOffsetReset::{Largest, Smallest};

    #[test]
    fn a_commit_succeeds_only_if_its_position_is_stored() {
        // The position is 10. The offsets are the group's at the failure, before the next attempt, and after it.
        for (case, reset, [stored, found, committed], succeeds) in [
            ("retry", Largest, [Some(5), Some(5), Some(10)], true),
            ("read on", Largest, [None, None, Some(11)], true),
            ("released", Largest, [Some(5), None, None], false),
            ("restarted", Largest, [Some(5), Some(9), Some(9)], false),
            ("lost response", Largest, [None, Some(10), None], true),
            ("passed", Largest, [Some(5), Some(11), Some(11)], true),
            ("start passed", Smallest, [None, Some(11), Some(11)], true),
            ("start skipped", Largest, [None, Some(11), Some(11)], false),
            ("seek", Smallest, [Some(20), Some(20), Some(10)], true),
            ("seek omitted", Smallest, [Some(20), Some(20), None], false),
            ("replaced", Smallest, [Some(20), Some(21), Some(21)], false),
            ("unchanged", Smallest, [Some(10), None, None], true),
        ] {
            let partition = TopicPartition::new("orders", 0);
            let progress = Progress {
                position: Some(10),
                stored,
                is_committed: stored == Some(10),
                goes_back: stored > Some(10),
                ..Progress::default()
            };
            let mut unstored = UnstoredPositions::default();
            unstored.on_failure(&partition, &progress, reset);
            if let Some(found) = found {
                unstored.on_found(&partition, found);
            }
            if let Some(committed) = committed {
                unstored.on_stored(&partition, committed);
            }
            assert_eq!(unstored.are_all_stored(), succeeds, "{case}");
        }
    }
}

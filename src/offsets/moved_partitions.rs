//! Tracks the partitions that another stream of the member has continued at an uncommitted position.
//!
//! The application may roll back the messages of a partition that the result of a commit lacks. So the next commit of
//! the first stream must either list the partition, or rewind it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::offsets::owned_partitions::{Outcome, OwnedPartitions, listed_partitions};
use crate::queue::{ChunkQueue, PartitionTopicInfo};

/// The moved partitions, until the application has the result of a commit for their earlier streams.
#[derive(Default)]
pub(super) struct MovedPartitions(BTreeMap<TopicPartition, MovedPartition>);

struct MovedPartition {
    /// The partition as each earlier stream has released it.
    earlier: Vec<Arc<PartitionTopicInfo>>,
    /// The partition as the member owns it, or has last owned it.
    latest: Arc<PartitionTopicInfo>,
    /// The start of a rewind, until an assignment finds that the stored offset does not undo it.
    rewound_to: Option<i64>,
}

impl MovedPartitions {
    /// Follows the partitions from the released assignment `before` into the `next` one.
    pub(super) fn on_assignment(&mut self, before: &OwnedPartitions, next: &OwnedPartitions) {
        self.0.retain(|partition, moved| {
            moved.follow(next.last(partition));
            moved.is_needed()
        });
        for released in before.released() {
            let partition = released.topic_partition();
            if let Some(latest) = next.info(partition)
                && is_continued_elsewhere(released, latest)
            {
                let moved = self.0.entry(partition.clone()).or_insert(MovedPartition {
                    earlier: Vec::new(),
                    latest: Arc::clone(latest),
                    rewound_to: None,
                });
                moved.earlier.push(Arc::clone(released));
            }
        }
    }

    /// Returns the stored offsets that cover all messages that the stream of `queue` has consumed in moved partitions.
    pub(super) fn covering_offsets(
        &self,
        queue: &Arc<ChunkQueue>,
    ) -> BTreeMap<TopicPartition, i64> {
        let all = self.0.iter();
        all.filter_map(|(partition, moved)| {
            Some((partition.clone(), moved.covering_offset(queue)?))
        })
        .collect()
    }

    /// Forgets the partitions that `outcome` lists, and rewinds the others for which the commit `is_meant`.
    pub(super) fn forget_or_rewind(
        &mut self,
        outcome: &Outcome,
        is_meant: impl Fn(&Arc<PartitionTopicInfo>) -> bool,
    ) {
        let listed = listed_partitions(outcome);
        self.0.retain(|partition, moved| {
            if listed.contains(partition) {
                moved.earlier.retain(|it| !is_meant(it));
            } else if !is_meant(&moved.latest) {
                moved.rewind(&is_meant);
            }
            moved.is_needed()
        });
    }
}

impl MovedPartition {
    fn is_needed(&self) -> bool {
        !self.earlier.is_empty() || self.rewound_to.is_some()
    }

    /// Forgets the streams whose messages come again, or belong to their own next commit.
    ///
    /// `next` is `None` if the member has given up the position.
    fn follow(&mut self, next: Option<&Arc<PartitionTopicInfo>>) {
        if next.is_none() || !is_before_stored(&self.latest) {
            self.rewound_to = None;
        }
        if let Some(next) = next {
            if let Some(start) = self.rewound_to
                && !is_before_stored(next)
            {
                next.update(|state| state.repeat_from(start));
            }
            // A retry would also cover the messages of the earlier streams, which can still roll them back.
            if !self.earlier.is_empty() {
                next.update(|state| state.commits.cancel_retry());
            }
            self.latest = Arc::clone(next);
        }
        self.earlier.retain(|earlier| {
            is_passed_by_commit(earlier, &self.latest)
                || next.is_some_and(|next| is_continued_elsewhere(earlier, next))
        });
    }

    fn covering_offset(&self, queue: &Arc<ChunkQueue>) -> Option<i64> {
        let stored = self
            .latest
            .update(|state| state.commits.certainly_stored())?;
        let is_own = |it: &&Arc<PartitionTopicInfo>| Arc::ptr_eq(it.queue(), queue);
        let has_uncommitted = self
            .earlier
            .iter()
            .filter(is_own)
            .any(|it| uncommitted_start(it).is_some());
        // The partition can have returned to this stream.
        let own = self.earlier.iter().chain([&self.latest]).filter(is_own);
        let consumed = own
            .filter_map(|it| it.update(|state| state.committable()))
            .max()?;
        (has_uncommitted && stored >= consumed).then_some(stored)
    }

    /// Delivers the uncommitted messages of each stream that `is_meant` again.
    fn rewind(&mut self, is_meant: impl Fn(&Arc<PartitionTopicInfo>) -> bool) {
        let meant = self.earlier.iter().filter(|it| is_meant(it));
        if let Some(start) = meant.filter_map(uncommitted_start).min() {
            self.latest.update(|state| state.repeat_from(start));
            self.rewound_to = Some(self.rewound_to.map_or(start, |it| it.min(start)));
        }
        let is_revoked = self.latest.is_revoked();
        self.earlier.retain(|earlier| {
            // Another member can continue at the stored offset, so a later commit must still list the partition.
            let may_be_undone = is_revoked && is_passed_by_commit(earlier, &self.latest);
            !is_meant(earlier) || may_be_undone
        });
    }
}

/// Whether `next` belongs to another stream than `earlier`, and is at a position that no commit has stored.
fn is_continued_elsewhere(
    earlier: &Arc<PartitionTopicInfo>,
    next: &Arc<PartitionTopicInfo>,
) -> bool {
    !Arc::ptr_eq(earlier.queue(), next.queue())
        && !next.update(|state| state.commits.covers(state.committable()))
}

/// Whether the stored offset of `latest` is after an uncommitted message of `earlier`.
fn is_passed_by_commit(
    earlier: &Arc<PartitionTopicInfo>,
    latest: &Arc<PartitionTopicInfo>,
) -> bool {
    let stored = latest.update(|state| state.commits.stored());
    uncommitted_start(earlier)
        .zip(stored)
        .is_some_and(|(start, stored)| stored > start)
}

fn uncommitted_start(info: &Arc<PartitionTopicInfo>) -> Option<i64> {
    info.update(|state| state.uncommitted_start())
}

fn is_before_stored(info: &Arc<PartitionTopicInfo>) -> bool {
    info.update(|state| state.commits.goes_back(state.committable()))
}

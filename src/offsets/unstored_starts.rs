//! Passes the starts and positions that no commit has stored on to the next assignment.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::config::AutoOffsetReset;
use crate::context::Context;
use crate::events::Event;
use crate::offsets::owned_partitions::OwnedPartitions;
use crate::partition::FirstStart;
use crate::topics::TopicStamp;

/// The released partitions whose start or position is not stored.
pub(crate) struct UnstoredStarts(BTreeMap<TopicPartition, Unstored>);

/// What the member knows of such a partition.
#[derive(Default)]
pub(super) struct Unstored {
    /// Whether an earlier position was stored.
    pub(super) has_offset: bool,
    /// `None` if the next owner finds the same start without it.
    pub(super) first: Option<FirstStart>,
    pub(super) stamp: TopicStamp,
    /// The consumed offset.
    pub(super) position: Option<i64>,
    /// The leader epoch of the message before it.
    pub(super) leader_epoch: Option<i32>,
}

impl UnstoredStarts {
    /// Collects the starts of a `released` assignment.
    pub(crate) fn of(released: &OwnedPartitions, context: &Context) -> Self {
        let is_largest = context.config.auto_offset_reset() == AutoOffsetReset::Largest;
        let starts = released.former.iter().filter_map(|info| {
            let start = info.update(|state| {
                let (position, commits) = (state.committable(), &state.commits);
                let has_offset = commits.stored().is_some();
                let is_stored = has_offset && commits.covers(position);
                (!is_stored && !commits.is_deleted()).then(|| Unstored {
                    has_offset,
                    first: state.first_start.filter(|_| is_largest && !has_offset),
                    stamp: state.identity.stamp(),
                    position: position.filter(|_| !commits.must_repeat),
                    leader_epoch: position.and_then(|it| state.origin(it).leader_epoch),
                })
            });
            Some((info.topic_partition().clone(), start?))
        });
        Self(starts.collect())
    }

    /// Removes a partition that the member keeps.
    pub(super) fn take(&mut self, of: &TopicPartition) -> Option<Unstored> {
        self.0.remove(of)
    }

    /// Reports the remaining partitions, which the member gives up.
    pub(crate) fn report(self, context: &Context) {
        let all = self.0.into_iter();
        let offsets = Vec::from_iter(all.filter_map(|(of, it)| Some((of, it.first?.unstored()?))));
        if !offsets.is_empty() {
            context.events.send(Event::StartNotStored { offsets });
        }
    }
}

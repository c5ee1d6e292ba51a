//! Passes the starts that no commit has stored on to the next assignment.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::config::AutoOffsetReset;
use crate::context::Context;
use crate::events::Event;
use crate::offsets::owned_partitions::OwnedPartitions;
use crate::partition::FirstStart;

/// The first starts of released partitions that have no stored offset.
#[derive(Default)]
pub(crate) struct UnstoredStarts(BTreeMap<TopicPartition, FirstStart>);

impl UnstoredStarts {
    /// Collects the starts of a `released` assignment.
    pub(crate) fn of(released: &OwnedPartitions, context: &Context) -> Self {
        if context.config.auto_offset_reset() != AutoOffsetReset::Largest {
            return Self::default();
        }
        let starts = released.former.iter().filter_map(|info| {
            let start = info.update(|state| {
                let is_needed = state.commits.stored().is_none() && !state.commits.is_deleted();
                state.first_start.filter(|_| is_needed)
            });
            Some((info.topic_partition().clone(), start?))
        });
        Self(starts.collect())
    }

    /// Removes the start of a partition that the member keeps.
    pub(super) fn take(&mut self, of: &TopicPartition) -> Option<FirstStart> {
        self.0.remove(of)
    }

    /// Reports the remaining partitions, which the member gives up.
    pub(crate) fn report(self, context: &Context) {
        let all = self.0.into_iter();
        let offsets = Vec::from_iter(all.filter_map(|(of, it)| Some((of, it.unstored()?))));
        if !offsets.is_empty() {
            context.events.send(Event::StartNotStored { offsets });
        }
    }
}

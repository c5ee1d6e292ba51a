//! Collects the partitions that got no messages in a response, and decides what that shows about their logs.
//!
//! An empty message set before the end of a log can mean a *gap*: compaction has removed the remaining messages. But
//! the broker also sends empty sets once the response is full. Suppose that partitions 0, 1 and 2 get 0, 50 and 0 MiB.
//! Partition 1 may have crowded out partition 2, so only the empty set of partition 0 is a sign of a gap.

use std::sync::Arc;

use crate::config::ConsumerConfig;
use crate::fetch::checks::Wanted;
use crate::partition::{EmptyResponse, GapStep, SetSize, Ticket};
use crate::queue::PartitionTopicInfo;
use crate::sync;

/// The partitions without new messages, in the order of the response.
#[derive(Default)]
pub(super) struct EmptySets {
    partitions: Wanted<Ticket>,
    /// How many of them came before the first set with data. `None` until such a set has arrived.
    before_data: Option<usize>,
}

impl EmptySets {
    pub(super) fn add(&mut self, info: Arc<PartitionTopicInfo>, ticket: Ticket) {
        self.partitions.push((info, ticket));
    }

    /// Records that a set with data has arrived.
    pub(super) fn on_data(&mut self) {
        self.before_data.get_or_insert(self.partitions.len());
    }

    pub(super) fn response_has_data(&self) -> bool {
        self.before_data.is_some()
    }

    /// Reports each empty set to its partition. Returns the checks for a gap that have become due.
    ///
    /// A response `is_cut_short` if a quota or a failure may have kept the broker from sending more.
    pub(super) fn apply(
        &self,
        is_cut_short: bool,
        config: &ConsumerConfig,
    ) -> Wanted<(Ticket, GapStep)> {
        let now = sync::now();
        let mut steps = Vec::new();
        for (index, (info, ticket)) in self.partitions.iter().enumerate() {
            let meaning = self.meaning(index, is_cut_short);
            let step = info.with_state(|state| {
                // Adapt the size only at the end of the log. Before it, an empty set can just mean that other
                // partitions have used up the response.
                if state.gap.is_caught_up(ticket.offset) {
                    state.size.on_response(SetSize::Empty, config);
                }
                state.confirm_log_end(*ticket, now);
                state.on_empty(*ticket, meaning)
            });
            if let Some(step) = step {
                steps.push((Arc::clone(info), (*ticket, step)));
            }
        }
        steps
    }

    /// Returns what the empty set at `index` shows. `BeforeData` and `Complete` can mean a gap, unlike `Crowded`.
    fn meaning(&self, index: usize, is_cut_short: bool) -> EmptyResponse {
        if self.before_data.is_some_and(|count| index < count) {
            EmptyResponse::BeforeData
        } else if is_cut_short || self.response_has_data() {
            EmptyResponse::Crowded
        } else {
            EmptyResponse::Complete
        }
    }
}

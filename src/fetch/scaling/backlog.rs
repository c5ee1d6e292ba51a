//! Counts the messages that remain to be fetched.

use std::sync::Arc;

use crate::partition::unfetched_offsets;
use crate::queue::PartitionTopicInfo;

/// The backlog of some partitions.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BrokerBacklog {
    /// The number of partitions that have one.
    pub(super) partitions: usize,
    pub(super) messages: u64,
}

impl BrokerBacklog {
    pub(super) fn of(infos: &[Arc<PartitionTopicInfo>]) -> Self {
        let counts = infos.iter().map(unfetched).filter(|it| *it > 0);
        counts.fold(Self::default(), |sum, count| Self {
            partitions: sum.partitions + 1,
            messages: sum.messages.saturating_add(count),
        })
    }
}

pub(super) fn unfetched(info: &Arc<PartitionTopicInfo>) -> u64 {
    info.with_state(|state| unfetched_offsets(state))
}

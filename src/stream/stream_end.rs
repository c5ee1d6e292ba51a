//! Decides when a stream ends, with `stop.at.end`, and what it has left unread.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::error::StreamError;
use crate::fetch::{ChunkQueue, PartitionTopicInfo};
use crate::offsets::{Committer, OwnedPartitions};
use crate::sync::Mutex;

const AWAITED: &str = "the consumer was shut down while it waited for the partition";
const UNCLAIMED: &str =
    "its next owner has not claimed it; shut down members whose streams have ended";

/// The end of the stream that reads `queue`. The stream and the rebalances share it.
#[derive(Debug)]
pub(crate) struct StreamEnd {
    pub(super) queue: Arc<ChunkQueue>,
    state: Mutex<EndState>,
}

#[derive(Debug, Default)]
struct EndState {
    is_finished: bool,
    awaited: Vec<TopicPartition>,
    unclaimed: Vec<TopicPartition>,
    awaits_claims: bool,
}

impl StreamEnd {
    pub(super) fn new(queue: Arc<ChunkQueue>) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { queue, state })
    }

    /// Returns whether the stream has taken all messages of its partitions from the queue.
    pub(super) fn has_all(&self, owned: &OwnedPartitions) -> bool {
        // During a rebalance the member owns nothing. Partitions that the application has chosen have no session.
        let is_assigned = owned.session.is_some() || !owned.partitions.is_empty();
        let infos = || owned.infos_of(&self.queue);
        let interruptions = self.queue.interruptions();
        // The order matters: a fetcher fills the queue before it marks the partition as fetched, and a rebalance
        // stops the delivery before it clears the queue.
        is_assigned
            && self.queue.entries() == 0
            && infos().all(|info| info.update(|state| state.is_fetched()))
            && self.queue.entries() == 0
            && !infos().any(|info| info.is_revoking())
            && self.queue.interruptions() == interruptions
    }

    /// Ends the stream if nothing is left to read or to wait for. Then returns its last assignment.
    ///
    /// All returned messages must be consumed.
    pub(super) fn try_finish(&self, committer: &Committer) -> Option<Arc<OwnedPartitions>> {
        let owned = committer.owned();
        if !self.has_all(&owned) || self.queue.in_flight().is_any(&[]) {
            return None;
        }
        // The lock ensures that a rebalance either sees the end or prevents it.
        let mut state = self.state.lock();
        let is_awaiting = !state.awaited.is_empty() || state.awaits_claims;
        state.is_finished = !is_awaiting && Arc::ptr_eq(&owned, &committer.owned());
        state.is_finished.then_some(owned)
    }

    pub(super) fn is_finished(&self) -> bool {
        self.state.lock().is_finished
    }

    /// Sets the partitions that may have no reader. The stream does not end while there are any.
    pub(super) fn set_awaited(&self, partitions: Vec<TopicPartition>) {
        self.state.lock().awaited = partitions;
        self.queue.nudge();
    }

    /// Sets the unread partitions that have no new owner. The stream waits for them, or reports them at its end.
    pub(super) fn set_unclaimed(&self, partitions: Vec<TopicPartition>, is_awaited: bool) {
        let mut state = self.state.lock();
        state.awaits_claims = is_awaited && !partitions.is_empty();
        state.unclaimed = partitions;
        drop(state);
        self.queue.nudge();
    }

    /// Returns an error for each partition that was not read to its end.
    pub(super) fn unread(&self, owned: &OwnedPartitions) -> Vec<StreamError> {
        let state = self.state.lock();
        let unclaimed = state.unclaimed.iter().map(|it| (it.clone(), UNCLAIMED));
        let mut others: BTreeMap<_, _> = unclaimed.collect();
        // A stream that has ended by itself awaits nothing.
        if !state.is_finished {
            others.extend(state.awaited.iter().map(|it| (it.clone(), AWAITED)));
        }
        drop(state);
        for info in owned.with_former() {
            others.remove(info.topic_partition());
        }
        let own = owned.last_of(&self.queue).filter_map(incomplete);
        own.chain(others.into_iter().map(unassigned)).collect()
    }
}

fn incomplete(info: &Arc<PartitionTopicInfo>) -> Option<StreamError> {
    info.update(|state| {
        Some(StreamError::Incomplete {
            reason: state.unread_reason()?,
            topic_partition: info.topic_partition().clone(),
            position: state.committable(),
            end: state.end.offset(),
        })
    })
}

fn unassigned((topic_partition, reason): (TopicPartition, &str)) -> StreamError {
    StreamError::Incomplete {
        reason: reason.to_owned(),
        topic_partition,
        position: None,
        end: None,
    }
}

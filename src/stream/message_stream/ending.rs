//! Ends a stream, with `stop.at.end` and after a shutdown.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::error::StreamError;
use crate::fetch::PartitionTopicInfo;
use crate::offsets::OwnedPartitions;
use crate::stream::message_stream::{MessageStream, StreamParts};

const AWAITED: &str = "the consumer was shut down while it waited for the partition";
const UNCLAIMED: &str =
    "its next owner has not claimed it; shut down members whose streams have ended";

impl MessageStream {
    /// Returns whether the stream has received all messages, with `stop.at.end`.
    pub(super) fn has_all(&self) -> bool {
        if !self.context.config.stop_at_end() || !self.queue.is_drained() {
            return false;
        }
        let owned = self.parts.committer.owned();
        // During a rebalance the member owns nothing. Partitions that the application has chosen have no session.
        let is_assigned = owned.session.is_some() || !owned.partitions.is_empty();
        let mut infos = owned.infos_of(&self.queue);
        // The order matters: a fetcher fills the queue before it marks the partition as fetched, and a rebalance
        // stops the delivery before it clears the queue.
        is_assigned
            && owned
                .infos_of(&self.queue)
                .all(|info| info.ending().is_fetched())
            && self.queue.is_drained()
            && !infos.any(|info| info.is_draining())
    }

    /// Ends the stream if possible, and returns whether it has ended. All returned messages must be consumed.
    pub(super) fn try_finish(&mut self) -> bool {
        if self.unread.is_some() {
            return true;
        }
        let owned = self.parts.committer.owned();
        let is_current = || Arc::ptr_eq(&owned, &self.parts.committer.owned());
        if self.has_all() && !self.queue.in_flight().is_any(&[]) && self.queue.finish_if(is_current)
        {
            self.finish(&owned);
        }
        self.unread.is_some()
    }

    /// Returns an error for each partition that was not read to its end, and then `None` forever.
    pub(super) fn end<T>(&mut self) -> Result<Option<T>, StreamError> {
        if self.unread.is_none() {
            self.finish(&self.parts.committer.owned());
        }
        self.unread
            .as_mut()
            .and_then(Vec::pop)
            .map_or(Ok(None), Err)
    }

    fn finish(&mut self, owned: &OwnedPartitions) {
        self.unread = Some(self.find_unread(owned));
        self.commit_at_end();
    }

    /// Commits, so that a process that exits after its loop does not repeat messages next time.
    fn commit_at_end(&self) {
        let config = &self.context.config;
        let StreamParts {
            committer, closed, ..
        } = &self.parts;
        // The shutdown commits by itself.
        if config.stop_at_end() && config.auto_commit_enable() && !closed.is_stopped() {
            let owned = committer.owned();
            let attempts = config.commit_attempts();
            let outcome = committer.commit_stream(&self.queue, attempts, closed);
            committer.report(&owned, outcome);
        }
    }

    /// Returns the errors in reverse order, for `pop`.
    fn find_unread(&self, owned: &OwnedPartitions) -> Vec<StreamError> {
        let infos = owned.last_of(&self.queue);
        let mut unread: Vec<StreamError> = infos.filter_map(incomplete).collect();
        let unclaimed = self.queue.unclaimed().into_iter();
        let mut others: BTreeMap<_, _> = unclaimed.map(|it| (it, UNCLAIMED)).collect();
        // A stream that has ended by itself awaits nothing.
        if !self.queue.is_finished() {
            others.extend(self.queue.awaited().into_iter().map(|it| (it, AWAITED)));
        }
        for info in owned.with_former() {
            others.remove(info.topic_partition());
        }
        unread.extend(others.into_iter().map(unassigned));
        unread.reverse();
        unread
    }
}

fn incomplete(info: &Arc<PartitionTopicInfo>) -> Option<StreamError> {
    Some(StreamError::Incomplete {
        reason: info.ending().unread_reason()?,
        topic_partition: info.topic_partition().clone(),
        position: info.consumed(),
        end: info.ending().offset(),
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

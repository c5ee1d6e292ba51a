//! Chooses the offset that a commit stores.

use crate::fetch::partition_topic_info::{Fetching, PartitionTopicInfo};

/// The committed offsets of a partition.
#[derive(Debug)]
pub(super) struct CommitHistory {
    /// The last committed offset, and the consumed offset at that time.
    last: Option<(i64, Option<i64>)>,
    /// The last offset that is known to be stored.
    stored: Option<i64>,
    /// Set once the topic is deleted. A stored offset would apply to the next topic of the same name.
    successor: Option<Successor>,
}

/// The topic that replaces a deleted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Successor {
    /// No topic of the same name so far.
    Missing,
    /// Another topic of the same name. Nothing of it is consumed.
    Exists,
}

impl CommitHistory {
    pub(super) fn new(stored: Option<i64>) -> Self {
        Self {
            last: stored.map(|offset| (offset, stored)),
            stored,
            successor: None,
        }
    }

    /// Allows lower commits after the position has moved to `offset`.
    pub(super) fn follow(&mut self, offset: i64) {
        // Not past the consumed offset: messages before the position can be unacknowledged.
        let back = |(committed, consumed): (i64, Option<i64>)| {
            (committed.min(offset), consumed.min(Some(offset)))
        };
        self.last = self.last.map(back);
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.successor.is_some()
    }

    pub(super) fn stored(&self) -> Option<i64> {
        self.stored
    }

    /// Returns the lowest offset that a commit may store. `None` if the position has moved back since the last one.
    fn least(&self, consumed: Option<i64>) -> Option<i64> {
        let (committed, at) = self.last?;
        (consumed >= at).then_some(committed)
    }
}

/// Decides which offsets of a partition may be committed.
pub(crate) struct Commits<'a> {
    pub(super) info: &'a PartitionTopicInfo,
}

impl Commits<'_> {
    /// Returns the next offset to commit: the consumed one, but not less than the last commit at the same position.
    pub(crate) fn next_offset(&self) -> Option<i64> {
        let mut fetching = self.info.fetching.lock();
        match fetching.commits.successor {
            None => {}
            Some(Successor::Missing) => return None,
            Some(Successor::Exists) => return Some(0),
        }
        let consumed = self.info.consumed_of(&fetching);
        let offset = consumed.max(fetching.commits.least(consumed))?;
        fetching.commits.last = Some((offset, consumed));
        Some(offset)
    }

    /// Allows the application to commit `offset`, or returns the reason against it.
    pub(crate) fn allow(&self, offset: i64) -> Result<(), String> {
        let mut fetching = self.info.fetching.lock();
        let consumed = self.info.consumed_of(&fetching);
        let Fetching { commits, .. } = &mut *fetching;
        let partition = &self.info.topic_partition;
        match commits.least(consumed) {
            _ if commits.successor.is_some() => Err(format!("{partition} was deleted")),
            Some(committed) if committed > offset => Err(format!(
                "{offset} of {partition} is before the committed {committed}; only a seek goes back"
            )),
            _ => {
                commits.last = Some((offset, consumed));
                Ok(())
            }
        }
    }

    /// Records that a commit stored `offset`.
    pub(crate) fn set_stored(&self, offset: i64) {
        self.info.fetching.lock().commits.stored = Some(offset);
    }

    /// Whether the consumed offset is stored.
    pub(crate) fn is_committed(&self) -> bool {
        let fetching = self.info.fetching.lock();
        self.info.consumed_of(&fetching) == fetching.commits.stored
    }

    /// Whether the topic was deleted.
    pub(crate) fn is_deleted(&self) -> bool {
        self.info.fetching.lock().commits.is_deleted()
    }

    /// Records that the topic was deleted. Called before the last commit of a revoked partition.
    pub(crate) fn end_topic(&self, successor: Successor) {
        self.info.fetching.lock().commits.successor = Some(successor);
    }
}

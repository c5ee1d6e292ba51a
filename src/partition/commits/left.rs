//! The messages that the application has *left* to the next owner of a partition, on purpose.
//!
//! It leaves a message with `stop_before`, with `try_give_up`, or by putting it back. All three apply only once the
//! delivery has stopped, so the partition never delivers that message again, and only the commits must stop there.

use std::collections::BTreeSet;

/// The left messages of one partition.
///
/// They outlast the release, because the stream can still consume them, and a member that recovers the partition
/// continues at the offset that it could commit.
#[derive(Debug, Default)]
pub(crate) struct LeftMessages {
    /// No commit passes this offset, so all later messages are left too.
    first: Option<i64>,
    /// The offsets of the messages of `try_give_up`. The results of their handlers do not count.
    given_up: BTreeSet<i64>,
}

impl LeftMessages {
    pub(in crate::partition) fn add(&mut self, offset: i64) {
        self.first = Some(self.limit(offset));
    }

    /// Records that the message at `offset` is given up. Returns `false` if it was before.
    pub(in crate::partition) fn give_up(&mut self, offset: i64) -> bool {
        self.given_up.insert(offset)
    }

    /// Lets the commits follow a seek, with which the application has chosen another position.
    pub(in crate::partition) fn on_seek(&mut self) {
        self.first = None;
    }

    /// Returns `offset`, or that of the first left message if that is lower.
    pub(crate) fn limit(&self, offset: i64) -> i64 {
        self.first.map_or(offset, |first| first.min(offset))
    }

    pub(crate) fn contains(&self, offset: i64) -> bool {
        self.first.is_some_and(|first| first <= offset)
    }

    pub(crate) fn is_given_up(&self, offset: i64) -> bool {
        self.given_up.contains(&offset)
    }

    pub(crate) fn has_given_up(&self) -> bool {
        !self.given_up.is_empty()
    }
}

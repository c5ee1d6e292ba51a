//! The interface between a stream and its job.

use std::time::Instant;

use crate::error::{Error, StreamError};
use crate::offsets::{Committer, ManualCommit, Offsets};

/// Decides when the streams of a job end. Each call has the number of its stream in `StreamQueues`.
pub(crate) trait StreamEnd: Send + Sync {
    /// Returns whether the stream has taken all messages of its partitions from the queue.
    fn has_taken_all(&self, stream: usize) -> bool;

    /// Called before the stream waits. `has_read` is whether it has taken an entry since the last call.
    ///
    /// Unless the stream `may_end`, it waits as if it had messages left.
    fn check(&self, stream: usize, has_read: bool, may_end: bool) -> Verdict;

    /// Ends a stream that abandoned messages have stopped. `None` if a seek or a rebalance delivers them again.
    fn end_if_blocked(&self, stream: usize) -> Option<Vec<StreamError>>;

    /// Ends the stream after the shutdown. Returns an error for each partition that is short.
    fn at_shutdown(&self, stream: usize) -> Vec<StreamError>;

    /// Records that the application has dropped the stream.
    fn on_drop(&self, stream: usize);

    /// Runs a commit of the application. Fails if it misses consumed messages.
    fn commit(&self, call: ManualCommit<'_>, committer: &Committer) -> Result<Offsets, Error>;
}

/// The next step of a stream that has no message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Wait for the queue, and check again at this time at the latest.
    Wait(Instant),
    /// Return these errors, and end.
    End(Vec<StreamError>),
}

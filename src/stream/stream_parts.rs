//! The parts of a connector that its streams use.

use std::sync::Arc;

use crate::context::Context;
use crate::offsets::Committer;
use crate::queue::Offers;
use crate::stream::stream_end::StreamEnd;
use crate::thread::StopSignal;

/// Shuts a member down, at the latest when its last stream is dropped.
pub(crate) trait StreamOwner: Send + Sync {
    fn shut_down(&self);
}

/// The parts of a connector that its streams use.
#[derive(Clone)]
pub(crate) struct StreamParts {
    pub(crate) context: Context,
    /// All streams share one. `None` in tests.
    pub(crate) member: Option<Arc<dyn StreamOwner>>,
    /// `None` unless the streams belong to a job.
    pub(crate) end: Option<Arc<dyn StreamEnd>>,
    pub(crate) committer: Arc<Committer>,
    pub(crate) offers: Arc<Offers>,
    /// Returns whether no other member can own the partitions of a session.
    pub(crate) is_leased: Arc<dyn Fn(i64) -> bool + Send + Sync>,
    /// Stopped when a shutdown begins.
    pub(crate) closing: StopSignal,
    /// Stopped when the shutdown has waited for messages in flight. From then on, commits fail.
    pub(crate) closed: StopSignal,
}

//! Notices that the application has cancelled an async commit.

use std::sync::Arc;

use crate::offsets::Committer;
use crate::queue::ChunkQueue;
use crate::stream::read_permit::PermitGuard;
use crate::thread::{StopSignal, Stopper};

/// Lives as long as the application awaits a commit. A drop without [`finish`](Self::finish) cancels that commit.
pub(crate) struct CommitGuard {
    committer: Arc<Committer>,
    queue: Arc<ChunkQueue>,
    call: Stopper,
    /// A rebalance waits for its drop, as it does for the commit of a blocking stream.
    _permit: PermitGuard,
}

impl CommitGuard {
    pub(in crate::stream) fn new(
        committer: &Arc<Committer>,
        queue: &Arc<ChunkQueue>,
        permit: PermitGuard,
    ) -> Self {
        Self {
            committer: Arc::clone(committer),
            queue: Arc::clone(queue),
            call: Stopper::new(),
            _permit: permit,
        }
    }

    /// Returns the signal after which the commit must start no further attempt.
    pub(super) fn cancelled(&self) -> StopSignal {
        self.call.signal()
    }

    /// Records that the application receives the result.
    pub(crate) fn finish(self) {
        self.call.stop();
    }
}

impl Drop for CommitGuard {
    fn drop(&mut self) {
        let was_running = self.call.stop();
        if was_running {
            self.committer.on_cancelled_commit(&self.queue);
        }
    }
}

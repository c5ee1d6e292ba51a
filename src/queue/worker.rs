//! Shows a shutdown whether a thread runs a handler of `process_concurrently`.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::sync::{self, ThreadId};

/// The value of a worker that runs no handler.
const FREE: usize = usize::MAX;

/// A thread of a blocking call, or the task of an async one. It changes for each message, so it needs no lock.
#[derive(Debug)]
pub(crate) struct Worker(AtomicUsize);

impl Worker {
    pub(super) fn new() -> Self {
        Self(AtomicUsize::new(FREE))
    }

    /// Records that the calling thread runs a handler.
    #[inline]
    pub(crate) fn set_busy(&self) {
        self.0.store(sync::thread_id().0, Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn set_free(&self) {
        self.0.store(FREE, Ordering::Relaxed);
    }

    /// Returns the thread that runs a handler, if there is one.
    pub(super) fn busy_thread(&self) -> Option<ThreadId> {
        let thread = self.0.load(Ordering::Relaxed);
        (thread != FREE).then_some(ThreadId(thread))
    }
}

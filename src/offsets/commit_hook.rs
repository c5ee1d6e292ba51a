//! Calls the application before each commit.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::Error;

type Hook = dyn Fn() -> Result<(), Error> + Send + Sync;

/// The commit hook of a connector, if it has one.
#[derive(Default)]
pub(crate) struct CommitHook(Mutex<Option<Arc<Hook>>>);

impl CommitHook {
    pub(crate) fn set(&self, hook: Option<Arc<Hook>>) {
        let before = std::mem::replace(&mut *self.0.lock(), hook);
        // The earlier hook can own a connector, whose drop must not run under the lock.
        drop(before);
    }

    /// Runs the hook. Returns whether there is one.
    pub(super) fn call(&self) -> Result<bool, Error> {
        let hook = self.0.lock().clone();
        hook.map_or(Ok(false), |hook| hook().map(|()| true))
    }
}

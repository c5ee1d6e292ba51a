//! Calls the application's function before each commit.

use std::mem::DropGuard;
use std::sync::Arc;

use crate::error::Error;
use crate::sync::{self, ThreadId};

type Hook = dyn Fn() -> Result<(), Error> + Send + Sync;

/// The commit hook of a connector, if it has one.
#[derive(Default)]
pub(crate) struct CommitHook {
    hook: parking_lot::Mutex<Option<Arc<Hook>>>,
    /// The thread that runs the hook. There is at most one, because it holds the lock for commits.
    caller: parking_lot::Mutex<Option<ThreadId>>,
}

impl CommitHook {
    pub(crate) fn set(&self, hook: Option<Arc<Hook>>) {
        let before = std::mem::replace(&mut *self.hook.lock(), hook);
        // The earlier hook can own a connector, whose drop must not run under the lock.
        drop(before);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.hook.lock().is_some()
    }

    /// Whether this thread is in the hook, or in the destructor of a hook that was replaced during its call.
    pub(crate) fn is_caller(&self) -> bool {
        *self.caller.lock() == Some(sync::thread_id())
    }

    /// Runs the hook. Returns whether there is one.
    pub(super) fn call(&self) -> Result<bool, Error> {
        let Some(hook) = self.hook.lock().clone() else {
            return Ok(false);
        };
        *self.caller.lock() = Some(sync::thread_id());
        // A guard clears the caller even if the destructor of the hook panics.
        let _call = DropGuard::new(&self.caller, |caller| *caller.lock() = None);
        let outcome = hook();
        // This can be the last reference, and its destructor must count as a part of the call.
        drop(hook);
        outcome.map(|()| true)
    }
}

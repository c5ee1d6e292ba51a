//! The death of a thread that no owner replaces.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::error::StreamError;

type FailureAction = Box<dyn FnOnce() + Send>;

/// The first panic in a vital thread of a member. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct ThreadFailure {
    first: Arc<OnceLock<StreamError>>,
    action: Arc<Mutex<Option<FailureAction>>>,
}

impl ThreadFailure {
    /// Records a panic, unless there was an earlier one.
    pub(crate) fn record(&self, thread: &str, panic: &(dyn Any + Send)) {
        self.first.get_or_init(|| StreamError::ThreadFailed {
            thread: thread.to_owned(),
            reason: panic_text(panic).to_owned(),
        });
        self.run_action();
    }

    /// Runs `body`, and records its panic as the death of `thread`. The panic continues, so a simulation still fails.
    pub(crate) fn run_vital<T>(&self, thread: &str, body: impl FnOnce() -> T) -> T {
        catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|panic| {
            self.record(thread, &*panic);
            resume_unwind(panic)
        })
    }

    /// Sets what the first dying thread calls. Calls it at once if a thread has died already.
    pub(crate) fn set_action(&self, action: impl FnOnce() + Send + 'static) {
        *self.action.lock() = Some(Box::new(action));
        if self.has_occurred() {
            self.run_action();
        }
    }

    pub(crate) fn has_occurred(&self) -> bool {
        self.first.get().is_some()
    }

    pub(crate) fn error(&self) -> Option<StreamError> {
        self.first.get().cloned()
    }

    fn run_action(&self) {
        let action = self.action.lock().take();
        if let Some(action) = action {
            action();
        }
    }
}

/// Runs `step`, and continues even if it panics. The panic hook has reported that already.
pub(crate) fn ignore_panic(step: impl FnOnce()) {
    let _ = catch_unwind(AssertUnwindSafe(step));
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    match (panic.downcast_ref::<&str>(), panic.downcast_ref::<String>()) {
        (Some(text), _) => text,
        (None, Some(text)) => text,
        (None, None) => "without a word",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread::ShutdownableThread;

    #[test]
    fn a_late_action_runs_once_for_the_first_panic() {
        let failure = ThreadFailure::default();
        drop(ShutdownableThread::start_vital("returns", &failure, drop));
        assert_eq!(failure.error(), None);
        drop(ShutdownableThread::start_vital("first", &failure, |_| {
            panic!("on purpose")
        }));
        let (sender, calls) = crossbeam_channel::unbounded();
        failure.set_action(move || sender.send(()).unwrap());
        assert_eq!(calls.len(), 1);
        failure.record("second", &"later");
        let (thread, reason) = ("first".into(), "on purpose".into());
        assert_eq!(
            failure.error(),
            Some(StreamError::ThreadFailed { thread, reason })
        );
    }
}

//! Keeps a blocked logger from hanging a shutdown.
//!
//! Suppose a program holds `stdout().lock()` around its loop, and its logger prints to the same output. A line from
//! the shutdown's thread then waits for the end of the loop, while the loop waits for the shutdown to end its stream.

use std::time::Duration;

use crate::thread::{ShutdownableThread, Stopper};

/// The time for which a shutdown waits for the logger. Without a wait, the process could exit before the hint.
pub(crate) const HINT_WAIT: Duration = Duration::from_secs(1);

/// Logs in the thread `log`, and waits at most `wait` for it. Omits the line if that thread cannot start.
pub(crate) fn log_in_background(wait: Duration, log_line: impl FnOnce() + Send + 'static) {
    let end_wait = Stopper::new();
    let logged = end_wait.signal();
    let started = ShutdownableThread::start("log", move |_| {
        log_line();
        end_wait.stop();
    });
    let Ok(mut thread) = started else {
        return;
    };
    let is_late = logged.wait(wait);
    if is_late {
        thread.detach();
    }
}

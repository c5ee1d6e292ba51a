//! Waits with a deadline.

use std::thread;
use std::time::{Duration, Instant};

/// Pause between two checks.
pub const POLL: Duration = Duration::from_millis(10);

/// Longest wait for anything that a test expects, on a busy machine.
pub const LIMIT: Duration = Duration::from_secs(120);

/// Polls until `condition` holds.
///
/// # Panics
/// If `limit` has passed. The message contains `what`.
#[track_caller]
pub fn wait_until(limit: Duration, what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(limit, what, || condition().then_some(()));
}

/// Polls until `attempt` returns a value.
///
/// # Panics
/// If `limit` has passed. The message contains `what`.
#[track_caller]
pub fn wait_for<T>(limit: Duration, what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(
            Instant::now() < deadline,
            "timed out after {limit:?} waiting for {what}"
        );
        thread::sleep(POLL);
    }
}

//! Waits with a deadline.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::runtime::{now, sleep};

/// Pause between two checks.
pub const POLL: Duration = Duration::from_millis(10);

/// Longest wait for anything that a test expects, on a busy machine.
pub const LIMIT: Duration = Duration::from_mins(2);

/// A thread that wakes this late shows that the machine has stalled.
const STALL: Duration = Duration::from_secs(1);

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
    let deadline = now() + limit;
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(
            now() < deadline,
            "timed out after {limit:?} waiting for {what}"
        );
        sleep(POLL);
    }
}

/// Runs a test whose subject is a short timeout. Runs it once more if it fails while the machine stalls.
pub fn repeat_after_stall(test: impl Fn()) {
    let (running, ended) = channel::<()>();
    let mut last = Instant::now();
    let watch = thread::spawn(move || {
        loop {
            let is_over = ended.recv_timeout(POLL * 5) != Err(RecvTimeoutError::Timeout);
            let now = Instant::now();
            let has_stalled = now - std::mem::replace(&mut last, now) > STALL;
            if has_stalled || is_over {
                return has_stalled;
            }
        }
    });
    let outcome = catch_unwind(AssertUnwindSafe(&test));
    drop(running);
    match (outcome, watch.join().unwrap()) {
        (Ok(()), _) => {}
        (Err(_), true) => test(),
        (Err(panic), false) => resume_unwind(panic),
    }
}

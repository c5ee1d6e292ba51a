//! Ends a run because of a signal, a failure or a limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use kafka_zk_consumer::for_kzc::Retries;
use parking_lot::Mutex;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;
use signal_hook::iterator::Signals;

use crate::cli::exit_error::ExitError;

/// Longest wait before a thread checks whether the run has ended.
const SLICE: Duration = Duration::from_millis(50);

/// Time in which further signals are ignored, because `timeout` sends its signal twice.
const SIGNAL_PAUSE: Duration = Duration::from_millis(200);

/// The end of a run, shared by its threads.
///
/// Each thread checks it before a wait, and reports failures to it.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    /// Set by the first signal.
    interrupted: Arc<AtomicBool>,
    /// The next signal ends the process immediately. Set shortly after the first one.
    at_once: Arc<AtomicBool>,
    due: AtomicBool,
    is_last_commit_waived: AtomicBool,
    /// The first failure.
    failure: Mutex<Option<ExitError>>,
}

impl Ending {
    /// Handles SIGINT, SIGTERM and SIGHUP.
    ///
    /// They end the process immediately until [`defer_signals`](Self::defer_signals).
    pub(crate) fn on_signals() -> Result<Self, ExitError> {
        let ending = Self::default();
        ending.at_once.store(true, Ordering::SeqCst);
        ending
            .observe()
            .map_err(|error| ExitError::runtime("handling signals", &error))?;
        Ok(ending)
    }

    /// Lets the first signal end only the run, which then cleans up. The second ends the process.
    pub(crate) fn defer_signals(&self) {
        self.at_once.store(false, Ordering::SeqCst);
    }

    /// Ends the run without a failure.
    pub(crate) fn end(&self) {
        self.due.store(true, Ordering::SeqCst);
    }

    /// Ends the run with a failure. Only the first failure is kept.
    pub(crate) fn fail(&self, failure: ExitError) {
        self.failure.lock().get_or_insert(failure);
        self.end();
    }

    /// Lets the run succeed without its last commit, because the command itself prevents that commit.
    pub(crate) fn waive_last_commit(&self) {
        self.is_last_commit_waived.store(true, Ordering::SeqCst);
    }

    pub(crate) fn needs_last_commit(&self) -> bool {
        !self.is_last_commit_waived.load(Ordering::SeqCst)
    }

    /// Waits for `time`. Returns `false` as soon as the run must end.
    pub(crate) fn pause(&self, time: Duration) -> bool {
        let deadline = Instant::now() + time;
        while !self.is_due() {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return true;
            }
            thread::sleep(remaining.min(SLICE));
        }
        false
    }

    /// Returns retries that end with the run, or after the `limit` that `key` sets.
    pub(crate) fn retries(&self, limit: Duration, key: Option<&'static str>) -> Retries<'_> {
        Retries::new(limit, key, |time| self.pause(time))
    }

    pub(crate) fn is_due(&self) -> bool {
        self.due.load(Ordering::Relaxed) || self.is_interrupted()
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Returns the flag that the first signal sets, for a thread that outlives the run.
    pub(crate) fn interruption(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.interrupted)
    }

    /// Returns the failure of the run. Later calls return `Ok`.
    pub(crate) fn outcome(&self) -> Result<(), ExitError> {
        let mut failure = self.failure.lock();
        failure.take().map_or(Ok(()), Err)
    }

    fn observe(&self) -> io::Result<()> {
        let hangup = handles_hangup().then_some(SIGHUP);
        let handled: Vec<i32> = [SIGINT, SIGTERM].into_iter().chain(hangup).collect();
        for &signal in &handled {
            flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&self.at_once))?;
            flag::register(signal, Arc::clone(&self.interrupted))?;
        }
        let mut signals = Signals::new(handled)?;
        let at_once = Arc::clone(&self.at_once);
        // A separate thread, because the threads of the run can hang in a write. It ends with the process.
        let arm = move || {
            if signals.forever().next().is_some() {
                thread::sleep(SIGNAL_PAUSE);
                at_once.store(true, Ordering::SeqCst);
            }
        };
        let thread = thread::Builder::new().name(String::from("signals"));
        thread.spawn(arm).map(drop)
    }
}

/// Returns whether to handle SIGHUP. `nohup` ignores it, and that must not change.
///
/// Returns `false` without `/proc`, which leaves SIGHUP as it is.
fn handles_hangup() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // Bit 0 is signal 1.
    ignored.is_some_and(|mask| mask & 1 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_failure_counts_and_ends_the_run() {
        let ending = Ending::default();
        assert!(!ending.is_due());
        ending.fail(ExitError::Runtime(String::from("first")));
        ending.fail(ExitError::Runtime(String::from("second")));
        assert!(ending.is_due());
        assert_eq!(ending.outcome().unwrap_err().text(), "first");
        assert!(ending.outcome().is_ok());
    }
}

//! The timer of `stop_after`.

use std::time::Duration;

use crate::error::Error;
use crate::sync::{self, Mutex};
use crate::thread::{ShutdownableThread, StopSignal, Stopper};

/// The time limit of a member. By default there is none.
#[derive(Default)]
pub(crate) struct TimeLimit {
    /// Ends the thread `time-limit`. We never join it, because it can run a shutdown that waits for the caller.
    timer: Mutex<Option<Stopper>>,
}

impl TimeLimit {
    /// Calls `expire` in a new thread after `limit`, unless a shutdown or another limit comes first.
    pub(crate) fn set(
        &self,
        limit: Duration,
        shutdown_begun: StopSignal,
        expire: impl FnOnce() + Send + 'static,
    ) -> Result<(), Error> {
        let timer = Stopper::new();
        // A limit that overflows the clock never expires.
        if let Some(deadline) = sync::now().checked_add(limit) {
            let replaced = timer.signal();
            let wait = move |_| {
                let stops = [shutdown_begun.receiver()];
                let _ = sync::receive_or_stop(replaced.receiver(), &stops, deadline);
                if !replaced.is_stopped() && !shutdown_begun.is_stopped() {
                    expire();
                }
            };
            ShutdownableThread::start("time-limit", wait)?.detach();
        }
        let earlier = self.timer.lock().replace(timer);
        if let Some(earlier) = earlier {
            earlier.stop();
        }
        Ok(())
    }
}

/// Logs that `limit` has expired. Only a job that knows its ends has `remaining` offsets.
pub(crate) fn log_expiry(limit: Duration, has_streams: bool, remaining: Option<u64>) {
    let expiry = format!("shutting down at the time limit of {limit:?}");
    if !has_streams {
        warn!(
            "{expiry}, before the consumer has joined; check the cluster, or pass a longer limit to stop_after"
        );
    } else if let Some(remaining) = remaining {
        info!("{expiry}; remaining offsets: {remaining}");
    } else {
        info!("{expiry}");
    }
}

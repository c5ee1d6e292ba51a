//! Measures how long a broker has sent nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::sync;

/// The time for which a broker has sent no byte of a response that is due.
///
/// The throttle time of a quota is no silence. Clones measure the same client.
#[derive(Clone, Debug, Default)]
pub(crate) struct SilenceTimer {
    /// When the next byte was due. `None` without a request in flight.
    due: Arc<Mutex<Option<Instant>>>,
    /// The last throttle time, until it is taken.
    throttle_time: Arc<Mutex<Option<Duration>>>,
}

impl SilenceTimer {
    /// Starts a request that the broker may hold for `max_wait`.
    pub(super) fn start(&self, max_wait: Duration) {
        *self.due.lock() = Some(sync::now() + max_wait);
    }

    /// Restarts the measurement after a received byte.
    pub(super) fn restart(&self) {
        if let Some(due) = &mut *self.due.lock() {
            *due = (*due).max(sync::now());
        }
    }

    /// Expects the response later by `time`.
    pub(super) fn postpone(&self, time: Duration) {
        if let Some(due) = &mut *self.due.lock() {
            *due += time;
        }
    }

    pub(super) fn record_throttle(&self, time: Duration) {
        *self.throttle_time.lock() = Some(time);
    }

    /// Returns the last throttle time since the previous call.
    pub(super) fn take_throttle_time(&self) -> Option<Duration> {
        self.throttle_time.lock().take()
    }

    /// Ends the request.
    pub(super) fn stop(&self) {
        *self.due.lock() = None;
    }

    /// Returns zero while no response is due.
    pub(super) fn elapsed(&self) -> Duration {
        let due = *self.due.lock();
        due.map_or(Duration::ZERO, |due| {
            sync::now().saturating_duration_since(due)
        })
    }
}

//! Measures how long a broker has sent nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The time for which a broker has sent no byte of a response that is due.
///
/// Clones measure the same client.
#[derive(Clone, Debug, Default)]
pub(super) struct SilenceTimer {
    /// When the next byte was due. `None` without a request in flight.
    due: Arc<Mutex<Option<Instant>>>,
}

impl SilenceTimer {
    /// Starts a request that the broker may hold for `max_wait`.
    pub(super) fn start(&self, max_wait: Duration) {
        *self.due.lock() = Some(Instant::now() + max_wait);
    }

    /// Restarts the measurement after a received byte.
    pub(super) fn restart(&self) {
        if let Some(due) = &mut *self.due.lock() {
            *due = (*due).max(Instant::now());
        }
    }

    /// Ends the request.
    pub(super) fn stop(&self) {
        *self.due.lock() = None;
    }

    /// Returns zero while no response is due.
    pub(super) fn elapsed(&self) -> Duration {
        let due = *self.due.lock();
        due.map_or(Duration::ZERO, |due| due.elapsed())
    }
}

//! The time limit of a shutdown, which also shortens the waits for one server.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_io::Timer;
use futures_lite::future;
use parking_lot::Mutex;

use crate::sync;
use crate::zk::bell::Bell;
use crate::zk::error::ZkError;
use crate::zk::request::{Outcome, ZkRequest};

/// How long each phase of a shutdown waits for a server. Progress of a commit restarts that time.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);

/// How long a connected server may be silent under the limit.
pub(super) const SHUTDOWN_SILENCE: Duration = Duration::from_secs(1);

/// How long a new connection may take under the limit, with TLS and a login.
const SHUTDOWN_ATTEMPT: Duration = Duration::from_millis(1500);

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const _: () = assert!(CHECK_INTERVAL.as_millis() < SHUTDOWN_SILENCE.as_millis());
// A silent connection must leave time for a new one.
const _: () = assert!(
    SHUTDOWN_SILENCE.as_millis() + SHUTDOWN_ATTEMPT.as_millis() < SHUTDOWN_GRACE.as_millis()
);

/// The time at which a shutdown cancels all calls.
///
/// The usual waits are parts of the session timeout, so one silent server would use up the time for the last commit.
#[derive(Default)]
pub(super) struct ShutdownLimit {
    /// Rung by the first limit, so that a running member needs no timer.
    begun: Bell,
    deadline: Mutex<Option<Instant>>,
    last_progress: Mutex<Option<Instant>>,
    /// Whether the server has refused the last write.
    is_refused: AtomicBool,
}

impl ShutdownLimit {
    /// Sets the limit. `None` lifts it while the shutdown waits for the application.
    pub(super) fn set(&self, deadline: Option<Instant>) {
        *self.deadline.lock() = deadline;
        self.begun.ring();
    }

    /// Moves the limit, because a commit of thousands of partitions takes many round trips.
    pub(super) fn on_progress(&self) {
        *self.last_progress.lock() = Some(sync::now());
    }

    /// Records the response to a request of a commit. The reads of its retries after a rejection are no progress.
    pub(super) fn on_response(&self, request: &ZkRequest, outcome: &Outcome) {
        // A commit continues after these errors.
        let is_usual = matches!(
            outcome,
            Err(ZkError::NoNode { .. } | ZkError::BadVersion { .. })
        );
        if request.is_write() && !is_usual {
            self.is_refused.store(outcome.is_err(), Ordering::Relaxed);
        }
        if outcome.is_ok() && !self.is_refused.load(Ordering::Relaxed) {
            self.on_progress();
        }
    }

    /// Returns the later of `time` and the last progress.
    pub(super) fn or_last_progress(&self, time: Instant) -> Instant {
        self.last_progress.lock().map_or(time, |it| it.max(time))
    }

    /// Returns when all calls are cancelled, unless there is more progress. `None` without a limit.
    fn deadline(&self) -> Option<Instant> {
        let moved = self.last_progress.lock().map(|it| it + SHUTDOWN_GRACE);
        let deadline = *self.deadline.lock();
        deadline.and(deadline.max(moved))
    }

    pub(super) fn has_passed(&self) -> bool {
        self.deadline().is_some_and(|it| it <= sync::now())
    }

    /// Waits until the limit has passed.
    pub(super) async fn end(&self) {
        while !self.has_passed() {
            match self.deadline() {
                Some(deadline) => _ = Timer::at(deadline).await,
                None => self.when(|| true).await,
            }
        }
    }

    /// Waits until the `deadline` of an attempt to connect, or for a shorter time under the limit.
    pub(super) async fn end_of_attempt(&self, began: Instant, deadline: Instant) {
        let usual = async { _ = Timer::at(deadline).await };
        future::or(usual, self.when(|| began.elapsed() >= SHUTDOWN_ATTEMPT)).await;
    }

    /// Waits until the limit is set and `is_due` holds, and at least for one check interval.
    pub(super) async fn when(&self, is_due: impl Fn() -> bool) {
        self.begun.listen().await;
        loop {
            Timer::after(CHECK_INTERVAL).await;
            if is_due() && self.deadline.lock().is_some() {
                return;
            }
        }
    }
}

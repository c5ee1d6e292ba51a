//! The time limit of a shutdown, which also shortens the waits for one server.
//!
//! A shutdown must end even if ZooKeeper is down, but its last commit should succeed if any server works. The usual
//! waits are fractions of the session timeout, so one silent server could use up all the time for that commit.
//!
//! Suppose the limit is 3 s away, and our server is silent. We drop its connection after 1 s, and allow 1.5 s to
//! connect to the next one. If that server accepts a write at 2 s, the commit makes *progress*, and the limit moves to
//! 5 s. Otherwise all calls are cancelled at 3 s.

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

/// How long a connected server may be silent while a limit is set.
pub(super) const SHUTDOWN_SILENCE: Duration = Duration::from_secs(1);

/// How long a new connection may take while a limit is set, with TLS and a login.
const SHUTDOWN_ATTEMPT: Duration = Duration::from_millis(1500);

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const _: () = assert!(CHECK_INTERVAL.as_millis() < SHUTDOWN_SILENCE.as_millis());
// A silent connection must leave time for a new one.
const _: () = assert!(
    SHUTDOWN_SILENCE.as_millis() + SHUTDOWN_ATTEMPT.as_millis() < SHUTDOWN_GRACE.as_millis()
);

/// The time at which a shutdown cancels all calls.
#[derive(Default)]
pub(super) struct ShutdownLimit {
    /// Signals the first call of `set`. The waits poll only after that, so that a running member needs no timer.
    begun: Bell,
    /// The limit as it was set, without the extension for progress.
    deadline: Mutex<Option<Instant>>,
    last_progress: Mutex<Option<Instant>>,
    /// Whether the server has refused the last write of a commit. Conflicts leave this unchanged.
    is_write_refused: AtomicBool,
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

    /// Records the response to a request of a commit. A success is progress, unless the server refuses our writes.
    ///
    /// A refused commit is retried, and the reads of each retry succeed. They must not move the limit again and again.
    pub(super) fn on_response(&self, request: &ZkRequest, outcome: &Outcome) {
        // These errors are no refusal: the commit creates or reads the node, and continues.
        let is_conflict = matches!(
            outcome,
            Err(ZkError::NoNode { .. } | ZkError::BadVersion { .. })
        );
        if request.is_write() && !is_conflict {
            self.is_write_refused
                .store(outcome.is_err(), Ordering::Relaxed);
        }
        if outcome.is_ok() && !self.is_write_refused.load(Ordering::Relaxed) {
            self.on_progress();
        }
    }

    /// Returns the later of `time` and the last progress. A server that is busy with our commit is not silent.
    pub(super) fn or_last_progress(&self, time: Instant) -> Instant {
        self.last_progress.lock().map_or(time, |it| it.max(time))
    }

    /// Returns when all calls are cancelled, unless there is more progress. `None` without a limit.
    fn extended_deadline(&self) -> Option<Instant> {
        let last_progress = *self.last_progress.lock();
        let deadline = (*self.deadline.lock())?;
        match last_progress {
            Some(progress) => Some(deadline.max(progress + SHUTDOWN_GRACE)),
            None => Some(deadline),
        }
    }

    pub(super) fn has_passed(&self) -> bool {
        self.extended_deadline().is_some_and(|it| it <= sync::now())
    }

    /// Waits until the limit has passed.
    pub(super) async fn end(&self) {
        while !self.has_passed() {
            match self.extended_deadline() {
                Some(deadline) => _ = Timer::at(deadline).await,
                None => self.tick_under_limit().await,
            }
        }
    }

    /// Waits until the `deadline` of an attempt to connect, or for a shorter time while a limit is set.
    pub(super) async fn end_of_attempt(&self, began: Instant, deadline: Instant) {
        let usual = async { _ = Timer::at(deadline).await };
        let shortened = self.poll_under_limit(|| began.elapsed() >= SHUTDOWN_ATTEMPT);
        future::or(usual, shortened).await;
    }

    /// Waits until a limit is set, and at least for [`CHECK_INTERVAL`], so that a loop can call it.
    pub(super) async fn tick_under_limit(&self) {
        self.poll_under_limit(|| true).await;
    }

    /// Waits until `is_due` holds while a limit is set. Checks after each [`CHECK_INTERVAL`] of the shutdown.
    pub(super) async fn poll_under_limit(&self, is_due: impl Fn() -> bool) {
        self.begun.listen().await;
        loop {
            Timer::after(CHECK_INTERVAL).await;
            if is_due() && self.deadline.lock().is_some() {
                return;
            }
        }
    }
}

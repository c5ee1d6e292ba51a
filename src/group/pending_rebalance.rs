//! When the next attempt to rebalance is due.

use std::time::{Duration, Instant};

use crate::error::{Error, SAME_STRATEGY};
use crate::events::{Event, ReportedReasons};
use crate::group::connector_state::ConnectorState;

/// Minimum pause before a retry that an event triggers early. Doubles with each failure.
pub(super) const SHORTEST_BACKOFF: Duration = Duration::from_millis(50);

/// A rebalance that has not succeeded yet.
pub(super) struct PendingRebalance {
    pub(super) since: Instant,
    pub(super) next_attempt: Instant,
    pub(super) failed_attempts: u32,
    /// The owner node of another member that blocks the rebalance. Its change triggers the next attempt.
    obstacle: Option<String>,
    last_failure: Option<String>,
    /// The reasons of failed attempts, to report each once.
    reported: ReportedReasons,
    /// The same for [`Event::RebalanceFailed`].
    reported_failed: ReportedReasons,
}

/// The owner node that blocked an attempt.
pub(super) enum Obstacle {
    /// The node exists.
    At(String),
    /// The node was deleted since.
    Gone,
}

impl PendingRebalance {
    pub(super) fn after(pause: Duration) -> Self {
        let now = Instant::now();
        Self {
            since: now,
            next_attempt: now + pause,
            failed_attempts: 0,
            obstacle: None,
            last_failure: None,
            reported: ReportedReasons::default(),
            reported_failed: ReportedReasons::default(),
        }
    }

    /// Makes the next attempt earlier, after an event. `pause` is for a rebalance that has not failed yet.
    pub(super) fn hurry(&mut self, pause: Duration, backoff: Duration) {
        let doubled = 2_u32.saturating_pow(self.failed_attempts.saturating_sub(1));
        let pause = match self.failed_attempts {
            0 => pause,
            _ => SHORTEST_BACKOFF.saturating_mul(doubled).min(backoff),
        };
        self.next_attempt = self.next_attempt.min(Instant::now() + pause);
    }

    /// Schedules the next attempt after a failed one. Returns an event if the reason is new.
    pub(super) fn retry_after(
        &mut self,
        error: &Error,
        obstacle: Option<Obstacle>,
        backoff: Duration,
    ) -> Option<Event> {
        let reason = error.chain();
        self.failed_attempts = self.failed_attempts.saturating_add(1);
        self.last_failure = Some(reason.clone());
        let pause = match (error, &obstacle) {
            // The state has changed since the failed attempt, so there is no reason to wait.
            (Error::GroupChanged, _) | (_, Some(Obstacle::Gone)) => SHORTEST_BACKOFF.min(backoff),
            _ => backoff,
        };
        self.next_attempt = Instant::now() + pause;
        self.obstacle = match obstacle {
            Some(Obstacle::At(path)) => Some(path),
            Some(Obstacle::Gone) | None => None,
        };
        let attempt = self.failed_attempts;
        let is_new = self.reported.is_new(&reason);
        is_new.then_some(Event::RebalanceAttemptFailed { attempt, reason })
    }

    /// Returns an event after `retries` failed attempts, once for each reason.
    pub(super) fn failure_to_report(&mut self, retries: u32) -> Option<Event> {
        let reason = self.last_failure.as_ref()?;
        if self.failed_attempts < retries || !self.reported_failed.is_new(reason) {
            return None;
        }
        Some(Event::RebalanceFailed {
            attempts: self.failed_attempts,
            reason: match self.obstacle {
                Some(_) => format!("{reason} ({SAME_STRATEGY})"),
                None => reason.clone(),
            },
        })
    }

    /// Returns whether the node at `path` blocks the rebalance.
    pub(super) fn is_blocked_by(&self, path: &str) -> bool {
        self.obstacle.as_deref() == Some(path)
    }

    pub(super) fn state(&self) -> ConnectorState {
        ConnectorState::Rebalancing {
            failed_attempts: self.failed_attempts,
            last_failure: self.last_failure.clone(),
        }
    }
}

//! Reports the attempts to rebalance.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Error;
use crate::events::Event;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::Delivery;
use crate::group::rebalance_schedule::{RebalanceSchedule, Retry};
use crate::sync;

/// Passes results to the schedule, and to the application as state, counters and events.
///
/// The state changes before an event is sent, because the application may read the state next.
pub(super) struct Attempts {
    pub(super) schedule: RebalanceSchedule,
    delivery: Arc<Delivery>,
}

impl Attempts {
    pub(super) fn new(delivery: Arc<Delivery>) -> Self {
        let config = &delivery.context.config;
        let (backoff, retries) = (config.rebalance_backoff(), config.rebalance_max_retries());
        let schedule = RebalanceSchedule::new(backoff, retries);
        Self { schedule, delivery }
    }

    /// Requests a rebalance after `pause`, or an early retry of a failed one.
    pub(super) fn trigger(&mut self, reason: &str, pause: Duration) {
        if self.schedule.trigger(sync::now(), pause) {
            let trigger = reason.to_owned();
            self.send(Some(Event::RebalanceStarted { trigger }));
        }
    }

    /// Shows the rebalance in the state. A lost session stays visible until there is a connection.
    pub(super) fn show_pending(&self, is_connected: bool) {
        let state = &self.delivery.state;
        if is_connected || state.get() != ConnectorState::SessionLost {
            state.set(self.schedule.state());
        }
    }

    /// Ends the rebalance, after the caller has set the state.
    pub(super) fn succeeded(&mut self) {
        let took = self.schedule.on_success(sync::now());
        let (owned, stats) = (self.delivery.owned(), &self.delivery.context.stats);
        stats.rebalance_micros.add_micros(took);
        stats.rebalances.increment();
        self.send(Some(Event::RebalanceFinished {
            generation: owned.generation,
            owned: owned.partitions.keys().cloned().collect(),
            took,
        }));
    }

    pub(super) fn failed(&mut self, error: &Error, retry: Retry, is_connected: bool) {
        self.delivery.context.stats.rebalance_failures.increment();
        let event = self.schedule.on_failure(sync::now(), error, retry);
        self.show_pending(is_connected);
        self.send(event);
    }

    /// Reports a rebalance that has failed `rebalance.max.retries` times or more, once for each reason.
    pub(super) fn report_repeated_failure(&mut self) {
        let event = self.schedule.failure_to_report();
        self.send(event);
    }

    /// Returns the error of a first rebalance that gives up after `last`.
    pub(super) fn final_error(&self, member: &str, last: Error) -> Error {
        if !last.is_retriable() {
            return last;
        }
        Error::RebalanceFailed {
            member: member.to_owned(),
            attempts: self.schedule.failed_attempts(),
            source: Box::new(last),
        }
    }

    fn send(&self, event: Option<Event>) {
        if let Some(event) = event {
            self.delivery.context.events.send(event);
        }
    }
}

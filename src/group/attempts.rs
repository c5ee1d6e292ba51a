//! Reports the attempts to rebalance.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::coordination::TopicCount;
use crate::error::Error;
use crate::events::Event;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::Delivery;
use crate::group::rebalance_schedule::{RebalanceSchedule, Retry, SHORTEST_BACKOFF};
use crate::sync;

/// Maximum pause between two requests for a pending offset. The group can wait for this member during it.
const LONGEST_POLL: Duration = Duration::from_secs(1);

/// Passes results to the schedule, and to the application as state, counters and events.
///
/// The state changes before an event is sent, because the application may read the state next.
pub(super) struct Attempts {
    pub(super) schedule: RebalanceSchedule,
    delivery: Arc<Delivery>,
    /// When this rebalance first found an offset in an open transaction.
    pending_since: Option<Instant>,
}

impl Attempts {
    pub(super) fn new(delivery: Arc<Delivery>) -> Self {
        let config = &delivery.context.config;
        let (backoff, retries) = (config.rebalance_backoff(), config.rebalance_max_retries());
        let schedule = RebalanceSchedule::new(backoff, retries);
        Self {
            schedule,
            delivery,
            pending_since: None,
        }
    }

    /// Requests a rebalance after `pause`, or an early retry of a failed one.
    pub(super) fn trigger(&mut self, reason: &str, pause: Duration) {
        self.delivery.settled.clear();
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

    /// Ends the rebalance of a member with these `topics`, after the caller has set the state.
    pub(super) fn succeeded(&mut self, topics: &TopicCount) {
        self.pending_since = None;
        let took = self.schedule.on_success(sync::now());
        let (owned, stats) = (self.delivery.owned(), &self.delivery.context.stats);
        self.delivery.settled.set(&owned, topics.topics());
        stats.rebalance_micros.add_micros(took);
        stats.rebalances.increment();
        self.send(Some(Event::RebalanceFinished {
            generation: owned.generation,
            owned: owned.partitions.keys().cloned().collect(),
            took,
        }));
    }

    /// Schedules the next attempt. A pending offset is reported once, and the statistics count no failure.
    pub(super) fn failed(&mut self, error: &Error, retry: Retry, is_connected: bool) {
        if let Some(topic_partition) = error.pending_offset().cloned() {
            if self.pending_since.is_none() {
                self.pending_since = Some(sync::now());
                self.show_failure(error, retry, is_connected);
                self.send(Some(Event::PendingOffset { topic_partition }));
            }
            let pause = self.delivery.context.config.offsets_channel_backoff();
            let pause = pause.clamp(SHORTEST_BACKOFF, LONGEST_POLL);
            self.schedule.postpone(sync::now(), pause);
        } else {
            self.delivery.context.stats.rebalance_failures.increment();
            self.show_failure(error, retry, is_connected);
        }
    }

    /// Returns whether a first rebalance gives up after `error`. Its retries last `at_least` this long.
    pub(super) fn is_exhausted(&self, error: &Error, at_least: Duration) -> bool {
        let (config, now) = (&self.delivery.context.config, sync::now());
        let Some(since) = error.pending_offset().and(self.pending_since) else {
            return self.schedule.is_exhausted(now, at_least);
        };
        // A program can use a short `consumer.timeout.ms` to poll, which must not fail it at a usual transaction.
        let is_over = |timeout| self.schedule.is_overdue(now, timeout);
        config.consumer_timeout().is_some_and(is_over)
            || (self.delivery.job().is_some() && now >= since + config.stop_wait())
    }

    fn show_failure(&mut self, error: &Error, retry: Retry, is_connected: bool) {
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
        if !last.is_retriable() || last.pending_offset().is_some() {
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

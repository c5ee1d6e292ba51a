//! Reports each problem of an assignment once, not in every rebalance.

use crate::context::Context;
use crate::events::Event;

/// The problems that the last assignment found.
#[derive(Default)]
pub(super) struct ReportedProblems(Vec<Event>);

impl ReportedProblems {
    /// Replaces the problems, and reports the new ones.
    pub(super) fn update(&mut self, found: Vec<Event>, context: &Context) {
        for event in found.iter().filter(|event| !self.0.contains(event)) {
            if matches!(event, Event::UnusableZnode { .. }) {
                context.stats.unusable_znodes.increment();
            }
            context.events.send(event.clone());
        }
        self.0 = found;
    }
}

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

    /// Returns whether the node at `path` was unusable.
    pub(super) fn is_unusable(&self, path: &str) -> bool {
        let mut all = self.0.iter();
        all.any(|it| matches!(it, Event::UnusableZnode { path: found, .. } if found == path))
    }
}

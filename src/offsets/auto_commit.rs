//! Commits at regular intervals.

use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError};

use crate::events::ReportedReasons;
use crate::offsets::committer::Committer;
use crate::sync;
use crate::thread::StopSignal;

/// Commits once per interval, in the thread `auto-commit`.
///
/// The interval starts at the end of the previous commit, so that no burst follows a slow one. A failed commit is
/// not retried, because the next one covers it.
pub(crate) struct AutoCommit {
    pub(crate) committer: Arc<Committer>,
    pub(crate) interval: Duration,
    /// Number of attempts for a commit that cannot wait for the next interval.
    pub(crate) all_attempts: u32,
    /// Requests a commit of positions that `auto.offset.reset` or a truncation has set. If the member were killed
    /// before it, the next owner could skip messages.
    pub(crate) positions_found: Receiver<()>,
}

impl AutoCommit {
    pub(crate) fn run(&self, stop: &StopSignal) {
        let mut reported = ReportedReasons::default();
        let mut due = sync::now() + self.interval;
        loop {
            let found = sync::receive_or_stop(&self.positions_found, &[stop.receiver()], due);
            if stop.is_stopped() {
                return;
            }
            let is_periodic = found == Err(RecvTimeoutError::Timeout);
            let owned = self.committer.owned();
            // A periodic commit is complete, because old brokers expire single offsets.
            let outcome = if is_periodic {
                // Revoked partitions are left to the commit after `on_revoke`.
                self.committer
                    .commit_consumed(1, stop, |it| !it.is_revoked())
            } else {
                self.committer
                    .commit_changed(self.all_attempts, stop, |_| true)
            };
            if is_periodic {
                due = sync::now() + self.interval;
            }
            // The last commit of a shutdown reports its own outcome.
            match &outcome {
                Ok(_) => reported = ReportedReasons::default(),
                Err(error) if !stop.is_stopped() && reported.is_new(&error.chain()) => {
                    self.committer.report(&owned, outcome);
                }
                Err(_) => {}
            }
        }
    }
}

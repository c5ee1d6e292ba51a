//! The losses of a partition that a job must report, even if it reaches its goal.

use std::ops::Range;

use crate::error::Shortfall;
use crate::partition::Progress;

/// The losses that no stream has reported yet. The next run may not find them.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// The loss before the job.
    before: Option<Shortfall>,
    /// The loss that had stopped the partition before a rebalance. A later worker can pass it.
    during: Option<Shortfall>,
}

impl Losses {
    /// Records the offsets that had expired unread at the start.
    pub(super) fn on_expired(&mut self, offsets: Range<i64>) {
        if !matches!(self.before, Some(Shortfall::Skipped(_))) {
            self.before = Some(Shortfall::Skipped(offsets));
        }
    }

    /// Records that the time window begins before `log_start`.
    pub(super) fn on_late_start(&mut self, log_start: i64) {
        self.before.get_or_insert(Shortfall::LateStart(log_start));
    }

    /// Records the last `progress` of an assignment.
    pub(super) fn on_release(&mut self, progress: &Progress) {
        if let Some(loss @ Shortfall::Overtaken(_)) = &progress.obstacle {
            self.during.get_or_insert_with(|| loss.clone());
        }
        if progress.is_cut_back {
            self.during.get_or_insert(Shortfall::CutBack);
        }
    }

    /// Returns each loss once. Omits that during the job if the partition `is_reported` already.
    pub(super) fn take(&mut self, is_reported: bool) -> impl Iterator<Item = Shortfall> + use<> {
        let during = self.during.take().filter(|_| !is_reported);
        [self.before.take(), during].into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_before_and_during_the_job_are_both_reported_once() {
        let mut losses = Losses::default();
        losses.on_expired(2..6);
        losses.on_release(&Progress {
            obstacle: Some(Shortfall::Overtaken(7..9)),
            ..Progress::default()
        });
        assert_eq!(
            Vec::from_iter(losses.take(false)),
            [Shortfall::Skipped(2..6), Shortfall::Overtaken(7..9)]
        );
        assert_eq!(losses.take(false).count(), 0);
    }
}

//! Limits how often a lasting condition is reported.

use std::collections::BTreeSet;

/// Reported reasons of a lasting condition. Each is reported once until the condition ends.
#[derive(Debug, Default)]
pub(crate) struct ReportedReasons(BTreeSet<String>);

impl ReportedReasons {
    /// Maximum number of reasons, because a peer could send a new one with each response.
    const MAX_REASONS: usize = 10;

    /// Returns whether to report `reason` now.
    pub(crate) fn is_new(&mut self, reason: &str) -> bool {
        self.0.len() < Self::MAX_REASONS && self.0.insert(reason.to_owned())
    }
}

//! The reason why a fetcher releases a partition.

use std::time::Duration;

use crate::error::ErrorCode;
use crate::fetch::leaderless_partitions::ELECTION_TIME;
use crate::net::means_stale;

/// Why a partition could not be fetched.
#[derive(Debug)]
pub(crate) struct FetchFailure {
    pub(crate) reason: String,
    /// How long the partition must have failed before this is reported.
    pub(crate) report_delay: Duration,
}

impl FetchFailure {
    /// Creates a failure from the broker's `code`. Codes that an election or a new topic can cause are reported later.
    pub(crate) fn new(code: ErrorCode, reason: String) -> Self {
        let report_delay = if means_stale(code) {
            ELECTION_TIME
        } else {
            Duration::ZERO
        };
        Self {
            reason,
            report_delay,
        }
    }
}

impl From<String> for FetchFailure {
    fn from(reason: String) -> Self {
        Self {
            reason,
            report_delay: Duration::ZERO,
        }
    }
}

impl From<&str> for FetchFailure {
    fn from(reason: &str) -> Self {
        reason.to_owned().into()
    }
}

//! Why a partition returns from its fetcher to the leader finder.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Shortfall;
use crate::queue::PartitionTopicInfo;

/// How long an election or a new topic may prevent fetching before it is reported.
pub(super) const ELECTION_TIME: Duration = Duration::from_secs(2);

/// Partitions that a fetcher hands back to the leader finder, with the reasons.
pub(crate) type Failures = Vec<(Arc<PartitionTopicInfo>, FetchFailure)>;

/// Why a partition could not be fetched.
#[derive(Clone, Debug)]
pub(crate) struct FetchFailure {
    pub(crate) reason: String,
    /// How long the partition must have failed before this is reported.
    pub(crate) report_delay: Duration,
    /// Whether a right on the topic is missing.
    pub(crate) is_denial: bool,
}

impl FetchFailure {
    /// A failure that an election would explain.
    pub(super) fn of_election(reason: impl Into<String>) -> Self {
        Self {
            report_delay: ELECTION_TIME,
            ..Self::from(reason)
        }
    }
}

/// Leaves the cause with the partition, for the health of its member and the error of its job.
pub(super) fn record_cause(info: &Arc<PartitionTopicInfo>, reason: &str, is_denial: bool) {
    let cause = if is_denial {
        Shortfall::Denied(info.topic_partition().topic().to_owned())
    } else {
        Shortfall::Unfetched(reason.to_owned())
    };
    info.with_state(|state| state.failure = Some(Box::new(cause)));
}

impl<T: Into<String>> From<T> for FetchFailure {
    fn from(reason: T) -> Self {
        Self {
            reason: reason.into(),
            report_delay: Duration::ZERO,
            is_denial: false,
        }
    }
}

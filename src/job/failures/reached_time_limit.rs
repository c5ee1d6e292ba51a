//! Keeps the time limit of `stop_after` from hiding why a partition makes no progress.
//!
//! The limit is no error if the next run continues the work. But that run would stop at the same dropped message or
//! denied topic, so each run would succeed while the group stays where it is.
//!
//! A call of `stop` counts as a time limit that expires at once.
//!
//! If the topic is deleted in the last seconds of a run, that run can still succeed.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::error::Shortfall;
use crate::job::completion::job_streams::JobStreams;
use crate::job::completion::log_status::LogStatus;
use crate::job::job_partition::JobPartition;
use crate::partition::Ownership;

/// The state of a job when its time limit begins the shutdown.
#[derive(Debug)]
pub(crate) struct ReachedTimeLimit {
    /// Whether automatic commits store the progress in a group, so that the next run continues.
    pub(crate) is_resumable: bool,
    /// Noted before the shutdown, which forgets the dropped messages, and makes running requests fail.
    obstacles: BTreeMap<TopicPartition, Shortfall>,
}

impl ReachedTimeLimit {
    /// Notes the obstacles. A worker that `is_cut_off` has lost its partitions, and has no new assignment.
    pub(crate) fn new(
        partitions: &BTreeMap<TopicPartition, JobPartition>,
        streams: &JobStreams,
        is_resumable: bool,
        is_cut_off: bool,
    ) -> Self {
        let obstacles = partitions
            .iter()
            .filter(|(_, partition)| partition.is_in_latest_assignment())
            .filter_map(|(name, partition)| {
                let obstacle = present_obstacle(partition, streams, is_cut_off)?;
                Some((name.clone(), obstacle))
            });
        Self {
            is_resumable,
            obstacles: obstacles.collect(),
        }
    }

    /// Whether anything held the partition back at the limit, even if that does not fail the run.
    pub(super) fn had_obstacle(&self, name: &TopicPartition) -> bool {
        self.obstacles.contains_key(name)
    }

    /// Returns the reason that a released partition reports instead of the shutdown.
    pub(crate) fn obstacle(
        &self,
        name: &TopicPartition,
        partition: &JobPartition,
    ) -> Option<Shortfall> {
        if let Some(obstacle) = self.obstacles.get(name)
            && fails_run(obstacle, partition)
        {
            return Some(obstacle.clone());
        }
        // The new owner receives a dropped message again, and may succeed with it.
        if !partition.is_in_latest_assignment() {
            return None;
        }
        partition.dropped.offset().map(Shortfall::Abandoned)
    }
}

fn fails_run(obstacle: &Shortfall, partition: &JobPartition) -> bool {
    match obstacle {
        Shortfall::Abandoned(_) => true,
        // After progress, the cause may be a brief election. If it lasts, the next run reports it.
        Shortfall::Denied(_)
        | Shortfall::Unfetched(_)
        | Shortfall::NoEnds(_)
        | Shortfall::HangingTransaction(_)
        | Shortfall::Silent
        | Shortfall::Unassigned => partition.consumed().is_empty(),
        _ => false,
    }
}

fn present_obstacle(
    partition: &JobPartition,
    streams: &JobStreams,
    is_cut_off: bool,
) -> Option<Shortfall> {
    if let LogStatus::Pending(lookup_error) = &partition.log {
        return Some(lookup_error.clone());
    }
    // In an outage, the session can end before any fetch has failed.
    if is_cut_off {
        return Some(Shortfall::Unassigned);
    }
    // The application has dropped the stream, and can do so again in each run.
    if partition.stream().is_some_and(|it| streams.is_closed(it)) {
        let obstacle = partition.progress.obstacle.clone();
        return Some(obstacle.unwrap_or(Shortfall::Silent));
    }
    match &partition.progress.obstacle {
        // A full queue prevents the fetch that would clear the failure, so the leader may have returned long ago.
        Some(Shortfall::Unfetched(_) | Shortfall::Silent)
            if partition.progress.has_waiting_messages =>
        {
            None
        }
        // The listener may just have dropped its buffer. `DroppedMessage` has the drops from before the rebalance.
        Some(Shortfall::Abandoned(_)) if partition.progress.ownership == Ownership::Revoked => None,
        obstacle => obstacle.clone(),
    }
}

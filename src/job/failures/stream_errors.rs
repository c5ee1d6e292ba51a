//! Builds the errors of a stream that ends before its batch job is complete.
//!
//! Several reasons can be true at once, but an error has only one, a [`Shortfall`]. For example, a worker must read up
//! to offset 10, stops at a corrupt message at 4, and is then shut down. It reports the corrupt message. Without that
//! message it would report the shutdown, and if it had reached 10, the missing commit.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::error::{IncompleteReason, Shortfall, StreamError};
use crate::job::completion::log_status::LogStatus;
use crate::job::job_partition::JobPartition;
use crate::job::job_state::{CompletionRule, JobPhase, JobState};

/// Why a stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndCause {
    /// The stream has succeeded or failed, and has nothing left to wait for.
    OutcomeKnown,
    /// The job has made no progress for `stop.wait.ms`.
    Timeout,
    /// The messages that the application has dropped without an acknowledgement have reached `ack.max.pending`.
    Blocked,
    Shutdown,
}

/// Returns the errors of a stream that ends, and removes them from the job, so that no other stream repeats them.
pub(crate) fn take_errors(
    job: &mut JobState,
    stream: usize,
    cause: EndCause,
    now: Instant,
) -> Vec<StreamError> {
    let mut errors = report_incomplete_partitions(job, stream, cause);
    if job.streams.is_last_open(stream) {
        errors.extend(report_data_losses(job, stream));
        errors.extend(report_denied_topics(job, stream));
        errors.extend(report_hanging_transactions(job, stream, now));
        errors.extend(report_omitted_partitions(job, stream));
    }
    if errors.is_empty() && job.streams.is_only_open(stream) {
        errors.extend(report_missing_list(job, now));
    }
    // Last, because most programs exit at their first error, and the next run may not detect a loss again.
    errors.extend(report_kept(job, stream));
    errors
}

/// Returns an error for each incomplete partition, unless another stream has reported it.
fn report_incomplete_partitions(
    job: &mut JobState,
    stream: usize,
    cause: EndCause,
) -> Vec<StreamError> {
    let committed = newly_committed(job);
    let mut errors = Vec::new();
    for name in job.incomplete_partitions(stream, cause) {
        let Some(partition) = job.partitions.get(&name).filter(|it| !it.is_reported) else {
            continue;
        };
        let mut reason = explain(job, &name, partition, cause);
        // A stall looks as if a second run could replace this one, but that run continues after the commits.
        if reason.kind() == IncompleteReason::Stalled && committed.iter().any(|it| *it != name) {
            reason = Shortfall::BesideCommits(Box::new(reason));
        }
        let error = partition.to_error(&name, &reason);
        job.with_partition(&name, |it| it.on_report(&error));
        errors.push(error);
    }
    errors
}

/// Returns the partitions in which the group has committed further messages since the start of the job.
fn newly_committed(job: &JobState) -> Vec<TopicPartition> {
    if !job.options.has_group {
        return Vec::new();
    }
    let moved = job
        .partitions
        .iter()
        .filter(|(_, it)| it.has_group_advanced());
    moved.map(|(name, _)| name.clone()).collect()
}

/// Returns an error for each partition whose last commit stops at kept messages. The last stream checks all.
fn report_kept(job: &mut JobState, stream: usize) -> Vec<StreamError> {
    let is_last = job.streams.is_last_open(stream);
    let mut errors = Vec::new();
    for (name, partition) in &mut job.partitions {
        let is_subscribed = job.streams.subscribes_to(stream, name.topic());
        if partition.stream() == Some(stream) || (is_last && is_subscribed) {
            errors.extend(partition.report_kept(name));
        }
    }
    errors
}

/// Returns an error for each data loss, even in a finished partition, because the next run may not detect it.
fn report_data_losses(job: &mut JobState, stream: usize) -> Vec<StreamError> {
    let mut errors = Vec::new();
    for (name, partition) in &mut job.partitions {
        if job.streams.subscribes_to(stream, name.topic()) {
            errors.extend(partition.report_data_losses(name));
        }
    }
    errors
}

fn report_denied_topics(job: &mut JobState, stream: usize) -> Vec<StreamError> {
    let (subscribed, others): (BTreeSet<_>, _) = mem::take(&mut job.denied_at_start)
        .into_iter()
        .partition(|topic| job.streams.subscribes_to(stream, topic));
    job.denied_at_start = others;
    let to_error = |topic: String| {
        // We know none of its partitions, but this public error must name one.
        let first = TopicPartition::new(topic.as_str(), 0);
        StreamError::incomplete(first, None, None, &Shortfall::Unlisted(topic))
    };
    subscribed.into_iter().map(to_error).collect()
}

fn report_hanging_transactions(
    job: &mut JobState,
    stream: usize,
    now: Instant,
) -> Vec<StreamError> {
    let reads = |topic: &str| job.streams.subscribes_to(stream, topic);
    let mut errors = Vec::new();
    for (name, offset) in job.suspects.take_hanging(reads, now) {
        // The transaction of a deleted topic hides nothing.
        if let Some(partition) = job.partitions.get(&name)
            && !partition.is_topic_deleted()
        {
            errors.push(partition.to_error(&name, &Shortfall::HangingTransaction(offset)));
        }
    }
    errors
}

fn report_omitted_partitions(job: &mut JobState, stream: usize) -> Vec<StreamError> {
    // The second list can come after the end of a topic's own streams.
    let takes_all = job.streams.is_only_open(stream);
    let (own, others): (BTreeMap<_, _>, _) = mem::take(&mut job.omitted)
        .into_iter()
        .partition(|(name, _)| takes_all || job.streams.subscribes_to(stream, name.topic()));
    job.omitted = others;
    let to_error = |(name, reason)| StreamError::incomplete(name, None, None, &reason);
    own.into_iter().map(to_error).collect()
}

/// Returns an error if the last stream has waited in vain for the second list.
fn report_missing_list(job: &mut JobState, now: Instant) -> Option<StreamError> {
    let list = job.second_list.take()?;
    let reason = if now < list.deadline()? {
        Shortfall::ShutDown
    } else {
        let failure = list.failure.as_deref();
        Shortfall::NoSecondList(failure.unwrap_or("no broker has responded").to_owned())
    };
    // No partition is known to be incomplete, but this public error must name one.
    let (name, partition) = job.partitions.last_key_value()?;
    Some(partition.to_error(name, &reason))
}

/// Returns why a partition is incomplete. The checks are in the order of their priority.
pub(crate) fn explain(
    job: &JobState,
    name: &TopicPartition,
    partition: &JobPartition,
    cause: EndCause,
) -> Shortfall {
    if let Some(error) = partition.fatal_error() {
        return error;
    }
    if partition.is_denied() {
        return Shortfall::Denied(name.topic().to_owned());
    }
    if partition.is_in_latest_assignment() && cause == EndCause::Blocked {
        return Shortfall::Blocked;
    }
    // We have read everything, so only the commit can be missing.
    if partition.is_in_latest_assignment() && partition.progress.is_read {
        let error = job.last_errors.commit_error.as_deref();
        let error = error.unwrap_or("the last commit has not stored it");
        return Shortfall::Uncommitted(error.to_owned());
    }
    if cause == EndCause::Shutdown {
        return explain_time_limit(job, name, partition)
            .unwrap_or_else(|| explain_shutdown(job, partition));
    }
    explain_wait(job, partition)
}

/// Returns the obstacle that a shutdown by `stop_after` would hide. `None` after any other shutdown.
fn explain_time_limit(
    job: &JobState,
    name: &TopicPartition,
    partition: &JobPartition,
) -> Option<Shortfall> {
    let time_limit = job.time_limit.as_ref()?;
    // While no broker is registered in ZooKeeper, a worker has streams, but gets no assignment.
    if job.phase == JobPhase::Joining {
        return Some(explain_wait(job, partition));
    }
    time_limit.obstacle(name, partition)
}

/// Returns `ShutDown`, unless that would hide a failed commit.
///
/// A program with a time limit treats `ShutDown` as a success, because its next run continues the work. If its
/// commits fail, it needs another reason, or it would succeed every night without storing anything.
fn explain_shutdown(job: &JobState, partition: &JobPartition) -> Shortfall {
    let Some(error) = &job.last_errors.release_commit_error else {
        return Shortfall::ShutDown;
    };
    // A manual commit returns its error to the application, and a dry run needs no commit.
    if job.rule() == CompletionRule::OwnConsumed {
        return Shortfall::ShutDown;
    }
    // The missing data has its own error, which fails the job. Most programs exit at the first error other than
    // `ShutDown`, so a commit error could hide that one, and the next run may not detect the loss again.
    if job.had_missing_data {
        return Shortfall::ShutDown;
    }
    if partition.has_uncommitted_messages() {
        Shortfall::Uncommitted(error.clone())
    } else {
        Shortfall::ShutDown
    }
}

/// Returns what the partition was still waiting for.
fn explain_wait(job: &JobState, partition: &JobPartition) -> Shortfall {
    if let LogStatus::Pending(lookup_error) = &partition.log {
        return lookup_error.clone();
    }
    if job.phase != JobPhase::Assigned {
        return Shortfall::Unassigned;
    }
    if !partition.is_in_latest_assignment() {
        return Shortfall::OtherMember;
    }
    if partition.progress.awaits_topic_check {
        let error = job.last_errors.topic_check_error.as_deref();
        let error = error.unwrap_or("no server has responded");
        return Shortfall::Unchecked(error.to_owned());
    }
    let obstacle = partition.progress.obstacle.clone();
    obstacle.unwrap_or(Shortfall::Silent)
}

/// The latest errors of background requests, which the reasons quote. A success clears the error of its kind.
#[derive(Debug, Default)]
pub(crate) struct LastErrors {
    /// The failure of the last commit of partitions that are read to their ends.
    pub(crate) commit_error: Option<String>,
    /// The failure of the commit before the worker releases its partitions.
    pub(crate) release_commit_error: Option<String>,
    /// The failure of the last check that the fetched topics were not deleted and created again.
    pub(crate) topic_check_error: Option<String>,
}

impl LastErrors {
    /// Whether the last assignment has ended without its commit, as after a lost session.
    pub(crate) fn has_release_failed(&self) -> bool {
        self.release_commit_error.is_some()
    }
}

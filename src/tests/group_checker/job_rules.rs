//! What the workers of a job have received, and the rules for it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::error::{Error, IncompleteReason, StreamError};
use crate::offsets::Offsets;
use crate::tests::group_checker::rules::{Ledger, MAX_PARTITIONS, Reader, number};
use crate::tests::simulation::now;

/// The time in which a group without faults makes progress. Shorter than `stop.wait.ms`.
const RECOVERY: Duration = Duration::from_secs(3);

type ByPartition = [i64; MAX_PARTITIONS];

impl Ledger {
    /// Records that a stream has returned a message. A worker that `may_repeat` can receive it again.
    pub(super) fn deliver(
        &mut self,
        process: usize,
        (partition, offset): (usize, i64),
        may_repeat: bool,
    ) {
        self.count_processed(partition, offset + 1);
        let worker = self.job.worker(process);
        let before = std::mem::replace(&mut worker.consumed[partition], offset + 1);
        let limit = worker.limits.map_or(0, |it| it[partition]);
        let delivery = || format!("worker {process} delivers {offset} of partition {partition}");
        if offset >= limit {
            self.fail(format!("{}, whose limit is {limit}", delivery()));
        }
        if offset < before && !may_repeat {
            self.fail(format!("{} twice", delivery()));
        }
    }

    /// Records the error of a stream. Only a shutdown may cause one in a group that has recovered.
    pub(super) fn on_error(&mut self, process: usize, error: &StreamError, is_leaving: bool) {
        self.job.worker(process).has_failed = true;
        self.errors.push(error.to_string());
        let has_recovered = self.job.calm_since.is_some_and(|it| now() > it + RECOVERY);
        let is_excused = match error.incomplete_reason() {
            Some(IncompleteReason::ShutDown) => is_leaving,
            Some(_) => is_leaving || !has_recovered,
            None => false,
        };
        if !is_excused {
            self.fail(format!("worker {process} fails without a fault: {error}"));
        }
    }

    /// Checks the stored offsets when the last stream of a worker with automatic commits has ended.
    pub(super) fn check_success(&mut self, process: usize) {
        let worker = self.job.worker(process);
        if !worker.has_failed {
            let goals = worker.goals;
            self.require_stored(goals, &format!("worker {process} succeeds"));
        }
    }

    /// Checks that a commit of the application covers what it has consumed, or names the partitions that it lacks.
    pub(super) fn check_commit(&mut self, process: usize, outcome: &Result<Offsets, Error>) {
        let consumed = &mut self.job.worker(process).consumed;
        match outcome {
            Ok(_) => {
                let consumed = *consumed;
                self.require_stored(consumed, &format!("worker {process} commits"));
            }
            Err(error @ Error::CommitFailed { failed, .. }) => {
                let lost = failed
                    .iter()
                    .filter(|(_, error)| matches!(error, Error::PartitionLost { .. }));
                lost.for_each(|(of, _)| consumed[number(of)] = 0);
                self.errors.push(error.chain());
            }
            Err(_) => {}
        }
    }

    fn require_stored(&mut self, offsets: ByPartition, claim: &str) {
        let stored = self.stored;
        if stored.iter().zip(offsets).any(|(it, least)| *it < least) {
            self.fail(format!("{claim} with {stored:?} instead of {offsets:?}"));
        }
    }
}

/// The logs and the workers of a job.
#[derive(Debug, Default)]
pub(super) struct JobLedger {
    /// Also of the partitions that do not exist yet.
    pub(super) ends: ByPartition,
    /// The number of responses with an end after which that log grows.
    pub(super) writes: usize,
    /// The number of requests for an end that fail.
    pub(super) refusals: usize,
    /// Since when nothing keeps the workers from their goals. `None` until the faults end.
    pub(super) calm_since: Option<Instant>,
    /// By the number of the process.
    workers: BTreeMap<usize, WorkerRecord>,
}

#[derive(Debug, Default)]
struct WorkerRecord {
    /// The ends of the logs when the worker started.
    goals: ByPartition,
    /// The last ends that the worker has received.
    received: ByPartition,
    /// `None` until the worker has all responses of its start.
    limits: Option<ByPartition>,
    /// The offsets after the last messages, unless a commit has reported their loss.
    consumed: ByPartition,
    has_failed: bool,
}

impl JobLedger {
    /// Records the start of a worker, on a topic with that many `partitions`.
    pub(super) fn start(&mut self, process: usize, partitions: usize) {
        let ends = self.ends;
        self.worker(process).goals[..partitions].copy_from_slice(&ends[..partitions]);
    }

    /// Returns the end of a log, or `None` if the request fails.
    pub(super) fn request_end(&mut self, process: usize, partition: usize) -> Option<i64> {
        if self.refusals > 0 {
            self.refusals -= 1;
            return None;
        }
        let end = self.ends[partition];
        self.worker(process).received[partition] = end;
        self.ends[partition] += i64::from(self.writes > 0);
        self.writes = self.writes.saturating_sub(1);
        Some(end)
    }

    /// Makes the last ends that a worker has received its limits, once.
    pub(super) fn fix_limits(&mut self, process: usize) {
        let worker = self.worker(process);
        worker.limits.get_or_insert(worker.received);
    }

    /// Records that a worker receives its messages again from the position of `reader` on.
    pub(super) fn rewind(&mut self, reader: &Reader) {
        let consumed = &mut self.worker(reader.process).consumed[reader.partition];
        *consumed = reader.position.min(*consumed);
    }

    fn worker(&mut self, process: usize) -> &mut WorkerRecord {
        self.workers.entry(process).or_default()
    }
}

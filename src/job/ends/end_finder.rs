//! Finds the offsets at which a batch job ends, and retries until each partition has them.
//!
//! For example, the leader of partition 0 reports the offsets 2..10, while the leader of partition 1 is down. After
//! this first attempt, the worker joins its group and reads partition 0. Partition 1 stays *pending*, and the thread
//! `job-ends` retries it. That is a separate thread, because a silent leader must not delay the commits of the others.
//!
//! A worker must request its *limits*, where it stops reading, after the last end that it waits for, or two workers
//! could wait for each other. So the last attempt renews all limits, and higher ones can cause a rebalance.
//!
//! [`find_ends`] sends the requests for the offsets. This file adds the checks before and after them. A topic can be
//! deleted and created again at any time, so we compare its *stamp*, or identity, with its stamp at our start.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use crate::cluster::{TopicPartition, topic_names};
use crate::error::{Error, Shortfall, Truncated};
use crate::events::ReportedReasons;
use crate::job::ends::log_ends::{LogEnds, WantedEnds, find_ends};
use crate::job::ends::open_transactions::OpenTransactions;
use crate::job::job_client::JobClient;
use crate::job::job_partition::JobPartition;
use crate::job::locked_job::LockedJob;
use crate::offsets::offset_store::StartOffset;
use crate::partition::{Jump, JumpCause};
use crate::sync;
use crate::thread::StopSignal;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(300);

type EndsMap = BTreeMap<TopicPartition, LogEnds>;

/// An error, with the partitions that it has left without ends.
type MissingEnds = (Vec<TopicPartition>, Error);

/// The search for the ends of one job.
pub(crate) struct EndFinder {
    client: JobClient,
    /// Keeps the retries from repeating a warning.
    reported: ReportedReasons,
    /// Whether the job has just noted the stamps of its topics. That saves requests in the first attempt only.
    has_fresh_stamps: bool,
}

impl EndFinder {
    pub(crate) fn new(client: JobClient, has_fresh_stamps: bool) -> Self {
        Self {
            client,
            reported: ReportedReasons::default(),
            has_fresh_stamps,
        }
    }

    /// The body of the thread `job-ends`.
    pub(crate) fn run(mut self, stop: &StopSignal) {
        while self.is_needed() && stop.wait(PAUSE) {
            // The job is running, so its streams report the error that each partition has recorded.
            let _ = self.attempt(stop);
        }
    }

    pub(crate) fn is_needed(&self) -> bool {
        let job = &self.client.job;
        !job.has_ends() && job.with_lock(|locked| locked.state.streams.is_any_open())
    }

    /// Requests the missing ends once. Fails only if the job should not start, because retries are pointless.
    pub(crate) fn attempt(&mut self, stop: &StopSignal) -> Result<(), Error> {
        if !self.is_needed() {
            return Ok(());
        }
        let result = self.find_and_record(stop);
        let job = &self.client.job;
        let mut failed = match result {
            Ok(failed) => failed,
            Err(error) => vec![(job.with_lock(refresh_wanted_ends).pending, error)],
        };
        for (partitions, error) in &failed {
            job.with_lock(|locked| record_failure(locked, partitions, error));
        }
        let known = job.with_lock(refresh_wanted_ends).known;
        if let Some(index) = find_fatal(&failed, &known) {
            let (_, error) = failed.swap_remove(index);
            return Err(error);
        }
        self.warn_of_retry(&failed);
        Ok(())
    }

    fn warn_of_retry(&mut self, failed: &[MissingEnds]) {
        if let Some(reason) = failed.first().map(|(_, error)| error.chain())
            && self.reported.is_new(&reason)
        {
            let all = Vec::from_iter(failed.iter().flat_map(|(partitions, _)| partitions));
            warn!(
                "cannot find the ends of the logs {}, retrying: {reason}",
                Truncated(&all)
            );
        }
    }

    /// Passes the ends that it finds to the job, and returns the other partitions.
    fn find_and_record(&mut self, stop: &StopSignal) -> Result<Vec<MissingEnds>, Error> {
        let JobClient {
            job, logs, context, ..
        } = &self.client;
        let has_fresh_stamps = mem::take(&mut self.has_fresh_stamps);

        // 1. Note the stamps before the ends. Otherwise we could pair the ends of a deleted topic with the stamp of its
        //    successor, and would never notice the change.
        let topics = topic_names(&job.with_lock(refresh_wanted_ends).pending);
        if !has_fresh_stamps {
            self.client.check_topics(&topics, stop)?;
        }

        // 2. Request the ends from the current leaders, without the topics that step 1 has found deleted.
        logs.confirm_leaders(&topics, stop)?;
        let wanted = job.with_lock(refresh_wanted_ends);
        let (ends, transactions) = find_ends(&**logs, &wanted, context, stop)?;
        let mut found = ends.found;

        // 3. Drop the ends of topics that may have been replaced during step 2.
        let to_recheck = topics_to_recheck(&wanted.pending, &found, has_fresh_stamps);
        let possibly_recreated = self.client.check_topics(&to_recheck, stop)?;
        found.retain(|partition, _| !possibly_recreated.contains(partition.topic()));

        // 4. Compare the logs with the group's offsets, before our first commit overwrites that evidence.
        let mut newly_found = found.clone();
        newly_found.retain(|partition, _| wanted.is_new(partition));
        let mut data_losses = self.find_expired(&newly_found, stop)?;
        data_losses.extend(self.find_cut_windows(&newly_found));
        self.poll_emptied_logs(&newly_found, stop)?;
        self.check_transactions(transactions, stop)?;

        // 5. Let the partitions fetch.
        let is_complete = ends.failed.is_empty() && possibly_recreated.is_empty();
        job.on_ends(found, data_losses, is_complete);
        Ok(ends.failed)
    }

    /// Reads the group's offsets for the logs whose messages have all expired, if the job waits for its group.
    ///
    /// An empty log, such as 10..10, counts as done, so the watcher never polls its offset. But if the group is at 7,
    /// we must wait for the owner to report the missing messages, or we could succeed before any worker has done so.
    fn poll_emptied_logs(&self, ends: &EndsMap, stop: &StopSignal) -> Result<(), Error> {
        let job = &self.client.job;
        if !job.with_lock(|locked| locked.state.awaits_group()) {
            return Ok(());
        }
        let emptied = ends.iter().filter(|(_, it)| it.is_empty() && it.start > 0);
        let partitions = emptied.map(|(name, _)| name.clone()).collect();
        let ticket = job.with_lock(|locked| locked.offsets_ticket(partitions));
        self.client.read_offsets(ticket, stop)
    }

    /// Reports the open `transactions` that make the job end early, and records which of them seem to hang.
    ///
    /// The group's offset is part of the evidence, and our own commits will move it up to the transaction.
    fn check_transactions(
        &self,
        mut transactions: OpenTransactions,
        stop: &StopSignal,
    ) -> Result<(), Error> {
        let JobClient {
            job, logs, context, ..
        } = &self.client;
        let partitions = transactions.partitions();
        // A job that has waited for the transactions before its end time misses no message because of a later one.
        let has_awaited = logs.awaits_transactions();
        if !has_awaited && !partitions.is_empty() {
            let stored = self.client.committer.peek(&partitions, stop)?.offsets;
            let suspects = transactions.find_suspects(
                |it| stored.get(it)?.number(),
                |at| logs.timestamps(at, stop),
            );
            let deadline = sync::now() + context.config.stop_wait();
            job.with_lock(|locked| locked.state.suspects.add(suspects, deadline));
        }
        transactions.report(&context.events);
        Ok(())
    }

    /// Returns the partitions whose window ends at a message from the future, if `fail.on.data.loss` is set.
    ///
    /// Each window until that time ends at the same message, so one that is dated next year would empty all daily runs.
    fn find_cut_windows(&self, ends: &EndsMap) -> Vec<(TopicPartition, Shortfall)> {
        if !self.client.context.config.fail_on_data_loss() {
            return Vec::new();
        }
        let future = self.client.logs.future_ends().into_iter();
        future
            .filter(|(partition, _)| ends.contains_key(partition))
            .map(|(partition, offset)| (partition, Shortfall::FutureTimestamp(offset)))
            .collect()
    }

    /// Returns the unread offsets that retention has deleted, if `fail.on.data.loss` is set.
    ///
    /// If the group has stored 3 and the log starts at 5, the owner of the partition will skip 3..5.
    fn find_expired(
        &self,
        ends: &EndsMap,
        stop: &StopSignal,
    ) -> Result<Vec<(TopicPartition, Shortfall)>, Error> {
        let shortened = ends.iter().filter(|(_, it)| it.start > 0);
        let partitions: Vec<_> = shortened.map(|(name, _)| name.clone()).collect();
        if !self.client.context.config.fail_on_data_loss() || partitions.is_empty() {
            return Ok(Vec::new());
        }
        let stored = self.client.committer.peek(&partitions, stop)?.offsets;
        let expired = stored.into_iter().filter_map(|(partition, offset)| {
            let from = match offset {
                StartOffset::At(offset) => offset,
                StartOffset::First => 0,
                StartOffset::Unusable => return None,
            };
            let ends = ends.get(&partition).filter(|it| from < it.start)?;
            let jump = Jump {
                from,
                to: ends.start,
                cause: JumpCause::Expired,
            };
            Some((partition, jump.loss(ends.start..ends.limit)?))
        });
        Ok(expired.collect())
    }
}

/// Returns the index of the failure that makes retries pointless. The `known` partitions have their ends.
fn find_fatal(failed: &[MissingEnds], known: &[TopicPartition]) -> Option<usize> {
    let errors = || failed.iter().map(|(_, error)| error);
    // An unknown topic can still appear, because ZooKeeper lists a new topic before the brokers do.
    let is_transient = |it: &Error| it.is_retriable() || matches!(it, Error::UnknownTopic { .. });
    // A permanent error, such as a denied topic, does not stop a job that can read other partitions, now or later.
    let can_read_any = !known.is_empty() || errors().any(is_transient);
    // These two errors concern the whole worker, so the other partitions do not help.
    let stops_any_job = |it: &Error| matches!(it, Error::InvalidConfig { .. } | Error::Closed);
    errors().position(|it| !can_read_any || stops_any_job(it))
}

/// Returns the topics whose stamps we must compare again, after we have `found` ends for their `pending` partitions.
fn topics_to_recheck(
    pending: &[TopicPartition],
    found: &EndsMap,
    has_fresh_stamps: bool,
) -> Vec<String> {
    // The stamps are fresh only in the first attempt, before the worker joins its group. Its first assignment compares
    // them again, so we save that request here. But we always check the topic of an empty log, which counts as done
    // without an assignment. Otherwise the job could succeed without noticing that the topic was created again.
    let needs_check = |ends: &LogEnds| !has_fresh_stamps || ends.is_empty();
    let partitions = pending.iter();
    topic_names(partitions.filter(|it| found.get(*it).is_some_and(needs_check)))
}

/// Returns which partitions lack their ends, and which have them. Omits deleted topics, which have no leaders.
fn refresh_wanted_ends(job: &mut LockedJob) -> WantedEnds {
    // In an owned partition, the progress shows a deletion first.
    job.refresh();
    let state = &job.state;
    let exists = |it: &JobPartition| !it.is_topic_deleted();
    WantedEnds {
        pending: state.select(|it| exists(it) && it.log.is_pending()),
        known: state.select(|it| exists(it) && it.log.ends().is_some()),
        is_whole: state.partitions.values().all(exists),
    }
}

/// Records why the ends of `partitions` are unknown. A stream reports that if the job times out.
fn record_failure(job: &mut LockedJob, partitions: &[TopicPartition], error: &Error) {
    let cause = match error {
        Error::TopicDenied { topic, .. } => Shortfall::Denied(topic.clone()),
        error => Shortfall::NoEnds(error.chain()),
    };
    for name in partitions {
        job.state
            .with_partition(name, |it| it.log.on_failure(&cause));
    }
}

//! Sends the requests of a job.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel;
use crate::context::Context;
use crate::error::Error;
use crate::events::ReportedReasons;
use crate::job::job::Job;
use crate::job::job_partition::JobPartition;
use crate::job::job_state::{JobPhase, Proof};
use crate::job::job_topics::TopicStamp;
use crate::job::log_ends::{JobLogs, LogEnds, find_ends};
use crate::job::poll_schedule::PollSchedule;
use crate::net::OffsetMap;
use crate::offsets::Committer;
use crate::offsets::offset_store::StartOffset;
use crate::partition::jobs;
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;

/// Pause between two rounds of requests.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Least pause between two checks, for each topic of the job. Each topic can take a request to ZooKeeper.
const PAUSE_PER_TOPIC: Duration = Duration::from_millis(10);

/// Finds the ends of a job, commits finished partitions, and polls the offsets of the other members.
pub(crate) struct JobWatcher {
    job: Arc<Job>,
    logs: Box<dyn JobLogs>,
    committer: Arc<Committer>,
    context: Context,
    reported: ReportedReasons,
    polls: PollSchedule,
    next_topic_check: Instant,
    /// Whether the stamps of all topics have just been noted.
    has_new_stamps: bool,
}

impl JobWatcher {
    /// The body of the thread `job`.
    pub(crate) fn run(mut self, stop: &StopSignal) {
        loop {
            let next = sync::now() + POLL_INTERVAL;
            if sync::receive_or_stop(&self.job.bell.1, &[stop.receiver()], next).is_ok() {
                self.polls.restart(sync::now());
            }
            if stop.is_stopped() {
                return;
            }
            self.step(false, stop);
        }
    }

    /// Runs one round. `polls_all` reads all offsets of other members, even if that is not due.
    pub(crate) fn step(&mut self, polls_all: bool, stop: &StopSignal) {
        if !self.job.shared.lock().state.has_open_stream() || self.find_ends(stop).is_err() {
            return;
        }
        let failure = self.confirm_fetched(stop).err().map(|it| it.chain());
        if let Some(reason) = &failure
            && !stop.is_stopped()
            && self.reported.is_new(reason)
        {
            log::warn!("cannot check the topics after the last fetch, retrying: {reason}");
        }
        self.job.shared.lock().state.check_failure = failure;
        self.commit_finished(stop);
        self.job.warn_of_passed_over();
        if let Err(error) = self.watch_topics(stop) {
            log::debug!("topics not checked: {}", error.chain());
        }
        if let Err(error) = self.poll(polls_all, stop) {
            log::debug!("offsets of the group not read: {}", error.chain());
        }
        self.job.wake_streams_after(&self.job.shared.lock(), true);
    }

    pub(crate) fn new(
        job: Arc<Job>,
        logs: Box<dyn JobLogs>,
        committer: Arc<Committer>,
        context: Context,
    ) -> Self {
        Self {
            job,
            logs,
            committer,
            context,
            reported: ReportedReasons::default(),
            polls: PollSchedule::new(sync::now()),
            next_topic_check: sync::now(),
            has_new_stamps: false,
        }
    }

    /// Records the stamps of all topics, or none, from the response that has listed their partitions.
    pub(crate) fn note_stamps(&mut self, stamps: &BTreeMap<String, TopicStamp>) {
        let all = stamps.iter().map(|(topic, stamp)| (topic.as_str(), *stamp));
        self.job.on_stamps(all);
        self.has_new_stamps = !stamps.is_empty();
    }

    /// Finds the ends, unless they are known. After a retriable error, the thread tries again.
    pub(crate) fn find_ends(&mut self, stop: &StopSignal) -> Result<(), Error> {
        let shared = self.job.shared.lock();
        if shared.state.lookup_failure.is_none() {
            return Ok(());
        }
        let partitions: Vec<_> = shared.state.partitions.keys().cloned().collect();
        drop(shared);
        self.look_up(&partitions, stop).inspect_err(|error| {
            let reason = error.chain();
            if error.is_retriable() && self.reported.is_new(&reason) {
                log::warn!("cannot find the ends of the logs, retrying: {reason}");
            }
            self.job.shared.lock().state.lookup_failure = Some(reason);
            if matches!(error, Error::NoLeader { .. }) {
                self.drop_surplus_partitions(stop);
            }
        })
    }

    /// Marks the partitions that their topic lacks as deleted, because they will never have a leader.
    ///
    /// A smaller topic can have replaced that of the job before its stamp was noted.
    /// A broker that lags omits added partitions for a moment, so the worker waits as for a missing topic.
    fn drop_surplus_partitions(&self, stop: &StopSignal) {
        let listed = self.logs.partitions(stop).unwrap_or_default();
        let topics: BTreeSet<_> = listed.iter().map(TopicPartition::topic).collect();
        let listed: BTreeSet<_> = listed.iter().collect();
        let (patience, now) = (self.context.config.rebalance_backoff(), sync::now());
        for (name, partition) in &mut self.job.shared.lock().state.partitions {
            if topics.contains(name.topic()) {
                partition.on_listing(listed.contains(name), patience, now);
            }
        }
    }

    fn look_up(&mut self, partitions: &[TopicPartition], stop: &StopSignal) -> Result<(), Error> {
        // First, so that any later topic of the same name differs from that of the ends.
        let topics = topic_names(partitions);
        if !mem::take(&mut self.has_new_stamps) {
            self.check_topics(&topics, stop)?;
        }
        self.logs.confirm_leaders(&topics, stop)?;
        let mut shared = self.job.shared.lock();
        shared.refresh();
        // A deleted topic has no leaders, and must not keep the job from its other topics.
        let all = shared.state.partitions.iter();
        let existing = all.filter(|(_, it)| !it.is_deleted && !it.progress.is_deleted);
        let existing: Vec<_> = existing.map(|(name, _)| name.clone()).collect();
        drop(shared);
        let is_whole = existing.len() == partitions.len();
        let ends = find_ends(&*self.logs, &existing, is_whole, &self.context, stop)?;
        // Before the worker fetches, because its first commit passes the expired offsets.
        let expired = self.find_expired(&ends, stop)?;
        if self.job.shared.lock().state.proof() == Proof::GroupCommitted {
            // No poll would read the offset of a log that has lost all its messages.
            let emptied = ends.iter().filter(|(_, it)| it.start >= it.goal.max(1));
            self.read_offsets(&Vec::from_iter(emptied.map(|(name, _)| name.clone())), stop)?;
        }
        self.job.on_ends(ends, expired);
        Ok(())
    }

    /// Looks for deleted topics at intervals, also among the topics of other members.
    pub(crate) fn watch_topics(&mut self, stop: &StopSignal) -> Result<(), Error> {
        if sync::now() < self.next_topic_check {
            return Ok(());
        }
        let topics = self.job.shared.lock().state.unfinished_topics();
        let least = PAUSE_PER_TOPIC.saturating_mul(topics.len().try_into().unwrap_or(u32::MAX));
        self.next_topic_check = sync::now() + least.max(self.context.config.rebalance_backoff());
        self.check_topics(&topics, stop).map(drop)
    }

    /// Checks the topics of the partitions that have been fetched to their ends since the last check.
    fn confirm_fetched(&self, stop: &StopSignal) -> Result<(), Error> {
        let owned = Arc::clone(&self.job.shared.lock().owned);
        let fetched = owned.infos().filter_map(|info| {
            let ticket = info.update(|state| {
                let is_due = jobs::is_fetched(state) && !state.commits.is_deleted();
                jobs::unconfirmed(state).filter(|_| is_due)
            });
            Some((info, ticket?))
        });
        let fetched: Vec<_> = fetched.collect();
        let topics = topic_names(fetched.iter().map(|(info, _)| info.topic_partition()));
        if self.check_topics(&topics, stop)? {
            for (info, ticket) in fetched {
                info.update(|state| jobs::confirm(state, ticket));
            }
        }
        Ok(())
    }

    /// Stops the partitions of deleted topics. Returns whether all `topics` are still those of the job.
    fn check_topics(&self, topics: &[String], stop: &StopSignal) -> Result<bool, Error> {
        if topics.is_empty() {
            return Ok(true);
        }
        let found = self.logs.topics(topics, stop)?;
        let patience = self.context.config.rebalance_backoff();
        let mut shared = self.job.shared.lock();
        let deleted = shared
            .topics
            .find_deleted(topics, &found, patience, sync::now());
        drop(shared);
        self.job.stop_deleted(&deleted);
        Ok(deleted.is_empty() && found.len() == topics.len())
    }

    /// Returns the offsets between the group's offset and the start of each log, with `fail.on.data.loss`.
    fn find_expired(
        &self,
        ends: &BTreeMap<TopicPartition, LogEnds>,
        stop: &StopSignal,
    ) -> Result<Vec<(TopicPartition, Range<i64>)>, Error> {
        let shortened = ends.iter().filter(|(_, it)| it.start > 0);
        let partitions: Vec<_> = shortened.map(|(name, _)| name.clone()).collect();
        if !self.context.config.fail_on_data_loss() || partitions.is_empty() {
            return Ok(Vec::new());
        }
        let stored = self.committer.peek(&partitions, stop)?.offsets.into_iter();
        let expired = stored.filter_map(|(partition, offset)| {
            let next = match offset {
                StartOffset::At(offset) => offset,
                StartOffset::First => 0,
                StartOffset::Unusable => return None,
            };
            let lost = next..ends.get(&partition)?.start;
            (!lost.is_empty()).then_some((partition, lost))
        });
        Ok(expired.collect())
    }

    /// Returns whether the group has committed everything already, so that the worker need not join.
    ///
    /// A broker deletes the offsets of a group that has no member for too long, so such a group is always joined. So
    /// is one that lacks the offset of an empty partition, whose first messages the next job could skip.
    pub(crate) fn skips_join(&self, stop: &StopSignal) -> bool {
        let shared = self.job.shared.lock();
        if self.committer.may_expire()
            || shared.state.proof() != Proof::GroupCommitted
            || shared.state.lookup_failure.is_some()
        {
            return false;
        }
        let partitions: Vec<_> = shared.state.partitions.keys().cloned().collect();
        drop(shared);
        let is_read = self.read_offsets(&partitions, stop).is_ok();
        let state = &mut self.job.shared.lock().state;
        let skips = is_read && state.partitions.values().all(JobPartition::is_stored);
        if skips {
            state.phase = JobPhase::Idle;
        }
        skips
    }

    /// Commits the partitions that have reached their limits, once. The next round repeats a commit that has failed.
    fn commit_finished(&mut self, stop: &StopSignal) {
        let mut shared = self.job.shared.lock();
        shared.refresh();
        let (is_due, owned) = (shared.state.needs_commit(), Arc::clone(&shared.owned));
        drop(shared);
        if !is_due {
            return;
        }
        let outcome = self.committer.commit_changed(1, stop, |it| it.is_read);
        let failure = outcome.as_ref().err().map(Error::chain);
        // The last commit of a shutdown reports its own outcome.
        if failure
            .as_ref()
            .is_some_and(|it| !stop.is_stopped() && self.reported.is_new(it))
        {
            self.committer.report(&owned, outcome);
        }
        if !stop.is_stopped() {
            self.job.shared.lock().state.commit_failure = failure;
        }
    }

    /// Reads the group's offsets of the partitions that this worker does not own.
    fn poll(&mut self, polls_all: bool, stop: &StopSignal) -> Result<(), Error> {
        let (shared, now) = (self.job.shared.lock(), sync::now());
        let (all, deadline) = (
            shared.state.partitions_to_poll(),
            shared.state.next_deadline(now),
        );
        drop(shared);
        if polls_all || self.polls.take_complete(all.len(), deadline, now) {
            self.read_offsets(&all, stop)?;
        }
        if self.polls.take_probe(now) {
            let awaited = self.job.shared.lock().state.awaited_partitions();
            awaited.iter().try_for_each(|it| self.probe(it, stop))?;
        }
        self.update_log_ends(stop)
    }

    /// Reads the offsets of more and more `partitions`, until one is short. A stream that needs all must wait then.
    fn probe(&self, mut partitions: &[TopicPartition], stop: &StopSignal) -> Result<(), Error> {
        let mut count = 1;
        while !partitions.is_empty() {
            let some;
            (some, partitions) = partitions.split_at(count.min(partitions.len()));
            self.read_offsets(some, stop)?;
            self.update_log_ends(stop)?;
            self.pass_markers(some, stop)?;
            let state = &self.job.shared.lock().state;
            let is_done = |it| {
                state
                    .partitions
                    .get(it)
                    .is_some_and(JobPartition::has_reached_goal)
            };
            if !some.iter().all(is_done) {
                break;
            }
            count *= 2;
        }
        Ok(())
    }

    fn read_offsets(&self, partitions: &[TopicPartition], stop: &StopSignal) -> Result<(), Error> {
        if partitions.is_empty() {
            return Ok(());
        }
        let changes = self.job.shared.lock().changes;
        let stored = self.committer.peek(partitions, stop)?;
        let offset = |partition| stored.offsets.get(partition).and_then(|it| it.number());
        let shared = self.job.shared.lock();
        let known = |partition| {
            shared
                .state
                .partitions
                .get(partition)
                .and_then(|it| it.stored)
        };
        let changed = topic_names(partitions.iter().filter(|it| offset(*it) != known(*it)));
        drop(shared);
        // A new offset can belong to the next topic of the same name.
        let is_valid = self.check_topics(&changed, stop)?;
        let (mut shared, now) = (self.job.shared.lock(), sync::now());
        if is_valid && shared.changes == changes {
            for partition in partitions {
                shared.state.on_stored(partition, offset(partition), now);
            }
        }
        Ok(())
    }

    /// Lowers the goals of partitions in which no message follows the group's offset.
    fn pass_markers(&self, partitions: &[TopicPartition], stop: &StopSignal) -> Result<(), Error> {
        let shared = self.job.shared.lock();
        let start = |it: &TopicPartition| {
            Some((it.clone(), shared.state.partitions.get(it)?.unsearched()?))
        };
        let from: OffsetMap = partitions.iter().filter_map(start).collect();
        drop(shared);
        if from.is_empty() {
            return Ok(());
        }
        let first = self.logs.first_messages(&from, stop)?;
        if self.check_topics(&topic_names(from.keys()), stop)? {
            let all = &mut self.job.shared.lock().state.partitions;
            for (name, from) in from {
                if let (Some(partition), Some(first)) = (all.get_mut(&name), first.get(&name)) {
                    partition.on_searched(from, *first);
                }
            }
        }
        Ok(())
    }

    /// Requests the ends of logs again whose stored offsets are after them, which shows whether those are valid.
    ///
    /// Includes the partitions of this worker, for which the application can commit any offset.
    fn update_log_ends(&self, stop: &StopSignal) -> Result<(), Error> {
        let shared = self.job.shared.lock();
        let all = shared.state.partitions.iter();
        let doubtful = all.filter(|(_, it)| it.is_doubtful());
        let partitions: Vec<_> = doubtful.map(|(of, _)| of.clone()).collect();
        drop(shared);
        if partitions.is_empty() {
            return Ok(());
        }
        let isolation = IsolationLevel::ReadUncommitted;
        for (of, end) in self
            .logs
            .offsets(&partitions, OffsetTime::Latest, isolation, stop)?
            .found
        {
            if let Some(partition) = self.job.shared.lock().state.partitions.get_mut(&of) {
                partition.on_log_end(end);
            }
        }
        Ok(())
    }
}

//! Sends the requests of a job.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel;
use crate::context::Context;
use crate::error::Error;
use crate::events::ReportedReasons;
use crate::job::job::Job;
use crate::job::job_topics::TopicStamp;
use crate::job::log_ends::{JobLogs, LogEnds, find_ends};
use crate::job::shared_job::OffsetsTicket;
use crate::job::watch_round::{FetchedEnds, JobRequest, WatchRound};
use crate::offsets::offset_store::StartOffset;
use crate::offsets::{Committer, OwnedPartitions};
use crate::partition::jobs;
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;

/// Pause between two rounds of requests.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Finds the ends of a job, commits finished partitions, and polls the offsets of the other members.
pub(crate) struct JobWatcher {
    job: Arc<Job>,
    logs: Box<dyn JobLogs>,
    committer: Arc<Committer>,
    context: Context,
    reported: ReportedReasons,
    round: WatchRound,
    /// Whether the stamps of all topics have just been noted.
    has_new_stamps: bool,
}

impl JobWatcher {
    /// The body of the thread `job`.
    pub(crate) fn run(mut self, stop: &StopSignal) {
        loop {
            let next = sync::now() + POLL_INTERVAL;
            if sync::receive_or_stop(&self.job.bell.1, &[stop.receiver()], next).is_ok() {
                self.round.on_wait(sync::now());
            }
            if stop.is_stopped() {
                return;
            }
            self.step(false, stop);
        }
    }

    /// Runs one round. `polls_all` reads all offsets of other members, even if that is not due.
    pub(crate) fn step(&mut self, polls_all: bool, stop: &StopSignal) {
        if self.find_ends(stop).is_err() {
            return;
        }
        self.round.begin(polls_all);
        while let Some(request) = self.job.update(|job| self.round.next(job, sync::now())) {
            if let Err(error) = self.send(request, stop) {
                log::debug!("state of the job not updated: {}", error.chain());
                break;
            }
        }
        self.job.warn_of_passed_over();
        self.job
            .update(|job| self.job.wake_streams_after(job, true));
    }

    /// Sends a request without the lock, and passes its response to the job.
    fn send(&mut self, request: JobRequest, stop: &StopSignal) -> Result<(), Error> {
        match request {
            JobRequest::Confirm(fetched) => self.confirm(fetched, stop),
            JobRequest::Commit(owned) => self.commit(&owned, stop),
            JobRequest::Topics(topics) => _ = self.check_topics(&topics, stop)?,
            JobRequest::Offsets(ticket) => self.read_offsets(ticket, stop)?,
            JobRequest::FirstMessages(from) => {
                let mut first = self.logs.first_messages(&from, stop)?;
                let doubted = self.check_topics(&topic_names(first.keys()), stop)?;
                first.retain(|of, _| !doubted.contains(of.topic()));
                self.job.update(|job| job.on_first_messages(&from, &first));
            }
            JobRequest::LogEnds(partitions) => {
                let (end, isolation) = (OffsetTime::Latest, IsolationLevel::ReadUncommitted);
                let ends = self.logs.offsets(&partitions, end, isolation, stop)?;
                self.job.update(|job| job.on_log_ends(&ends.found));
            }
        }
        Ok(())
    }

    pub(crate) fn new(
        job: Arc<Job>,
        logs: Box<dyn JobLogs>,
        committer: Arc<Committer>,
        context: Context,
    ) -> Self {
        Self {
            round: WatchRound::new(context.config.rebalance_backoff(), sync::now()),
            job,
            logs,
            committer,
            context,
            reported: ReportedReasons::default(),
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
        if self.job.update(|job| job.state.has_ends()) {
            return Ok(());
        }
        let partitions = self.job.update(|job| job.state.select(|_| true));
        self.look_up(&partitions, stop).inspect_err(|error| {
            let reason = error.chain();
            if error.is_retriable() && self.reported.is_new(&reason) {
                log::warn!("cannot find the ends of the logs, retrying: {reason}");
            }
            self.job
                .update(|job| job.on_lookup_failure(&partitions, error));
            if matches!(error, Error::NoLeader { .. }) {
                let listed = self.logs.partitions(stop).unwrap_or_default();
                let patience = self.context.config.rebalance_backoff();
                self.job
                    .update(|job| job.on_listing(&listed, patience, sync::now()));
            }
        })
    }

    fn look_up(&mut self, partitions: &[TopicPartition], stop: &StopSignal) -> Result<(), Error> {
        // First, so that any later topic of the same name differs from that of the ends.
        let topics = topic_names(partitions);
        if !mem::take(&mut self.has_new_stamps) {
            self.check_topics(&topics, stop)?;
        }
        self.logs.confirm_leaders(&topics, stop)?;
        // A deleted topic has no leaders, and must not keep the job from its other topics.
        let existing = self.job.update(|job| {
            job.refresh();
            job.state
                .select(|it| it.fate.is_pending() && !it.progress.is_deleted)
        });
        let is_whole = existing.len() == partitions.len();
        let ends = find_ends(&*self.logs, &existing, is_whole, &self.context, stop)?;
        // Before the worker fetches, because its first commit passes the expired offsets.
        let expired = self.find_expired(&ends, stop)?;
        if self.job.update(|job| job.state.is_shared()) {
            // No poll would read the offset of a log that has lost all its messages.
            let emptied = ends.iter().filter(|(_, it)| it.start >= it.goal.max(1));
            let emptied = emptied.map(|(name, _)| name.clone()).collect();
            self.read_offsets(self.job.update(|job| job.offsets_ticket(emptied)), stop)?;
        }
        self.job.on_ends(ends, expired);
        Ok(())
    }

    /// Notes the stamps of the topics, for a job that needs no request for its ends.
    pub(crate) fn watch_topics(&mut self, stop: &StopSignal) -> Result<(), Error> {
        let topics = self
            .job
            .update(|job| self.round.take_topics(job, sync::now()));
        self.send(JobRequest::Topics(topics), stop)
    }

    fn confirm(&mut self, fetched: FetchedEnds, stop: &StopSignal) {
        let topics = topic_names(fetched.iter().map(|(info, _)| info.topic_partition()));
        let doubted = self.check_topics(&topics, stop).map_err(|it| it.chain());
        match &doubted {
            Ok(doubted) => {
                for (info, ticket) in fetched {
                    if !doubted.contains(info.topic_partition().topic()) {
                        info.update(|state| jobs::confirm(state, ticket));
                    }
                }
            }
            Err(reason) if !stop.is_stopped() && self.reported.is_new(reason) => {
                log::warn!("cannot check the topics after the last fetch, retrying: {reason}");
            }
            Err(_) => {}
        }
        self.job.update(|job| job.state.on_check(doubted.err()));
    }

    /// Stops the partitions of deleted topics. Returns the `topics` that may not be those of the job.
    fn check_topics(
        &self,
        topics: &[String],
        stop: &StopSignal,
    ) -> Result<BTreeSet<String>, Error> {
        if topics.is_empty() {
            return Ok(BTreeSet::new());
        }
        let found = self.logs.topics(topics, stop)?;
        let (patience, now) = (self.context.config.rebalance_backoff(), sync::now());
        let deleted = self
            .job
            .update(|job| job.topics.find_deleted(topics, &found, patience, now));
        self.job.stop_deleted(&deleted);
        let missing = topics.iter().filter(|it| !found.contains_key(*it));
        Ok(missing.cloned().chain(deleted).collect())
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
        let ticket = self.job.update(|job| {
            let may_skip = job.state.is_shared() && job.state.has_ends();
            may_skip.then(|| job.offsets_ticket(job.state.select(|_| true)))
        });
        !self.committer.may_expire()
            && ticket.is_some_and(|it| self.read_offsets(it, stop).is_ok())
            && self.job.update(|job| job.state.try_idle())
    }

    /// Makes one attempt. The next round repeats a commit that has failed.
    fn commit(&mut self, owned: &OwnedPartitions, stop: &StopSignal) {
        let outcome = self.committer.commit_changed(1, stop, |it| it.is_read);
        let failure = outcome.as_ref().err().map(Error::chain);
        // The last commit of a shutdown reports its own outcome.
        if failure
            .as_ref()
            .is_some_and(|it| !stop.is_stopped() && self.reported.is_new(it))
        {
            self.committer.report(owned, outcome);
        }
        if !stop.is_stopped() {
            self.job.update(|job| job.state.on_commit(failure));
        }
    }

    fn read_offsets(&self, mut ticket: OffsetsTicket, stop: &StopSignal) -> Result<(), Error> {
        if ticket.offsets.is_empty() {
            return Ok(());
        }
        let partitions = Vec::from_iter(ticket.offsets.keys().cloned());
        let stored = self.committer.peek(&partitions, stop)?.offsets;
        let changed = ticket.offsets.iter_mut().filter_map(|(of, known)| {
            let offset = stored.get(of).and_then(|it| it.number());
            (mem::replace(known, offset) != offset).then_some(of)
        });
        // A new offset can belong to the next topic of the same name.
        let doubted = self.check_topics(&topic_names(changed), stop)?;
        ticket.offsets.retain(|of, _| !doubted.contains(of.topic()));
        self.job.update(|job| job.on_offsets(&ticket, sync::now()));
        Ok(())
    }
}

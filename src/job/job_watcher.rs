//! Sends the requests of a job.

use std::time::Duration;

use crate::cluster::topic_names;
use crate::config::IsolationLevel;
use crate::error::Error;
use crate::events::ReportedReasons;
use crate::job::job_client::JobClient;
use crate::job::watch_round::{FetchedEnds, JobRequest, WatchRound};
use crate::offsets::OwnedPartitions;
use crate::partition::jobs;
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;

/// Pause between two rounds of requests.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Commits finished partitions, checks the topics, and polls the offsets of the other members.
pub(crate) struct JobWatcher {
    client: JobClient,
    reported: ReportedReasons,
    round: WatchRound,
}

impl JobWatcher {
    /// The body of the thread `job`.
    pub(crate) fn run(mut self, stop: &StopSignal) {
        loop {
            let next = sync::now() + POLL_INTERVAL;
            if sync::receive_or_stop(&self.client.job.bell.1, &[stop.receiver()], next).is_ok() {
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
        self.round.begin(polls_all);
        while let Some(request) = self
            .client
            .job
            .update(|job| self.round.next(job, sync::now()))
        {
            if let Err(error) = self.send(request, stop) {
                log::debug!("state of the job not updated: {}", error.chain());
                break;
            }
        }
        self.client
            .job
            .update(|job| self.client.job.wake_streams_after(job, true));
    }

    /// Sends a request without the lock, and passes its response to the job.
    fn send(&mut self, request: JobRequest, stop: &StopSignal) -> Result<(), Error> {
        let JobClient { job, logs, .. } = &self.client;
        match request {
            JobRequest::Confirm(fetched) => self.confirm(fetched, stop),
            JobRequest::Commit(owned) => self.commit(&owned, stop),
            JobRequest::Topics(topics) => _ = self.client.check_topics(&topics, stop)?,
            JobRequest::Offsets(ticket) => self.client.read_offsets(ticket, stop)?,
            JobRequest::FirstMessages(from) => {
                let mut first = logs.first_messages(&from, stop)?;
                let doubted = self.client.check_topics(&topic_names(first.keys()), stop)?;
                first.retain(|of, _| !doubted.contains(of.topic()));
                job.update(|job| job.on_first_messages(&from, &first));
            }
            JobRequest::LogEnds(partitions) => {
                let (end, isolation) = (OffsetTime::Latest, IsolationLevel::ReadUncommitted);
                let ends = logs.offsets(&partitions, end, isolation, stop)?;
                job.update(|job| job.on_log_ends(&ends.found));
            }
        }
        Ok(())
    }

    pub(crate) fn new(client: JobClient) -> Self {
        Self {
            round: WatchRound::new(client.context.config.rebalance_backoff(), sync::now()),
            reported: ReportedReasons::default(),
            client,
        }
    }

    /// Notes the stamps of the topics, for a job that needs no request for its ends.
    pub(crate) fn watch_topics(&mut self, stop: &StopSignal) -> Result<(), Error> {
        let topics = self
            .client
            .job
            .update(|job| self.round.take_topics(job, sync::now()));
        self.send(JobRequest::Topics(topics), stop)
    }

    fn confirm(&mut self, fetched: FetchedEnds, stop: &StopSignal) {
        let topics = topic_names(fetched.iter().map(|(info, _)| info.topic_partition()));
        let doubted = self
            .client
            .check_topics(&topics, stop)
            .map_err(|it| it.chain());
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
        self.client
            .job
            .update(|job| job.state.on_check(doubted.err()));
    }

    /// Returns whether the group has committed everything already, so that the worker need not join.
    ///
    /// A broker deletes the offsets of a group that has no member for too long, so such a group is always joined. So
    /// is one that lacks the offset of an empty partition, whose first messages the next job could skip.
    pub(crate) fn skips_join(&self, stop: &StopSignal) -> bool {
        let ticket = self.client.job.update(|job| {
            let may_skip = job.state.is_shared() && job.state.has_ends();
            may_skip.then(|| job.offsets_ticket(job.state.select(|_| true)))
        });
        !self.client.committer.may_expire()
            && ticket.is_some_and(|it| self.client.read_offsets(it, stop).is_ok())
            && self.client.job.update(|job| job.state.try_idle())
    }

    /// Makes one attempt. The next round repeats a commit that has failed.
    fn commit(&mut self, owned: &OwnedPartitions, stop: &StopSignal) {
        let outcome = self
            .client
            .committer
            .commit_changed(1, stop, |it| it.is_read);
        let failure = outcome.as_ref().err().map(Error::chain);
        // The last commit of a shutdown reports its own outcome.
        if failure
            .as_ref()
            .is_some_and(|it| !stop.is_stopped() && self.reported.is_new(it))
        {
            self.client.committer.report(owned, outcome);
        }
        if !stop.is_stopped() {
            self.client.job.update(|job| job.state.on_commit(failure));
        }
    }
}

//! Decides which request the watcher of a job sends next.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::job::job_partition::JobPartition;
use crate::job::poll_schedule::PollSchedule;
use crate::job::shared_job::{OffsetsTicket, SharedJob};
use crate::net::OffsetMap;
use crate::offsets::OwnedPartitions;
use crate::partition::{LookupTicket, jobs};
use crate::queue::PartitionTopicInfo;

/// Least pause between two checks, for each topic of the job. Each topic can take a request to ZooKeeper.
const PAUSE_PER_TOPIC: Duration = Duration::from_millis(10);

/// Partitions that have been fetched to their ends, with their positions.
pub(super) type FetchedEnds = Vec<(Arc<PartitionTopicInfo>, LookupTicket)>;

/// The next request of a watcher. One without partitions or topics is not sent.
pub(super) enum JobRequest {
    /// Check that the topics of these partitions are still those of the job.
    Confirm(FetchedEnds),
    /// Commit the partitions of this assignment that have reached their limits.
    Commit(Arc<OwnedPartitions>),
    /// Look for deleted topics, also among those of other members.
    Topics(Vec<String>),
    /// Read the group's offsets of partitions that this worker does not own.
    Offsets(OffsetsTicket),
    /// Find the first messages from these offsets on. A goal is reached if only markers are left before it.
    FirstMessages(OffsetMap),
    /// Request these ends again, which shows whether the stored offsets after them are valid.
    LogEnds(Vec<TopicPartition>),
}

/// The rest of a round, and the times of the requests that not every round has.
pub(super) struct WatchRound {
    /// The next one is last.
    tasks: Vec<WatchTask>,
    polls: PollSchedule,
    /// `rebalance.backoff.ms`.
    topic_pause: Duration,
    next_topic_check: Instant,
}

/// A request that may be due. Its content depends on the responses before it.
enum WatchTask {
    Confirm,
    Commit,
    Topics,
    Poll {
        is_forced: bool,
    },
    Probes,
    /// Reads the offsets of more and more partitions, until one is short. A stream that needs all must wait then.
    Probe {
        last: Vec<TopicPartition>,
        rest: Vec<TopicPartition>,
    },
    Search(Vec<TopicPartition>),
    LogEnds,
}

impl WatchRound {
    /// Returns the next request. `None` at the end of the round.
    pub(super) fn next(&mut self, job: &mut SharedJob, now: Instant) -> Option<JobRequest> {
        while let Some(task) = self.tasks.pop().filter(|_| job.state.has_open_stream()) {
            if let Some(request) = self.request(task, job, now) {
                return Some(request);
            }
        }
        None
    }

    pub(super) fn new(topic_pause: Duration, now: Instant) -> Self {
        Self {
            tasks: Vec::new(),
            polls: PollSchedule::new(now),
            topic_pause,
            next_topic_check: now,
        }
    }

    /// Begins a round. If the poll `is_forced`, it reads all offsets of other members.
    pub(super) fn begin(&mut self, is_forced: bool) {
        use WatchTask::{Commit, Confirm, LogEnds, Poll, Probes, Topics};
        self.tasks = vec![Confirm, Commit, Topics, Poll { is_forced }, Probes, LogEnds];
        self.tasks.reverse();
    }

    /// Records that a stream has begun to wait.
    pub(super) fn on_wait(&mut self, now: Instant) {
        self.polls.restart(now);
    }

    /// Returns the topics to check, and schedules the next check.
    pub(super) fn take_topics(&mut self, job: &SharedJob, now: Instant) -> Vec<String> {
        let topics = job.state.unfinished_topics();
        let least = PAUSE_PER_TOPIC.saturating_mul(topics.len().try_into().unwrap_or(u32::MAX));
        self.next_topic_check = now + least.max(self.topic_pause);
        topics
    }

    fn request(
        &mut self,
        task: WatchTask,
        job: &mut SharedJob,
        now: Instant,
    ) -> Option<JobRequest> {
        let state = &job.state;
        match task {
            WatchTask::Confirm => Some(JobRequest::Confirm(unconfirmed(&job.owned))),
            WatchTask::Commit => {
                job.refresh();
                job.state
                    .needs_commit()
                    .then(|| JobRequest::Commit(Arc::clone(&job.owned)))
            }
            WatchTask::Topics if now < self.next_topic_check => None,
            WatchTask::Topics => Some(JobRequest::Topics(self.take_topics(job, now))),
            WatchTask::Poll { is_forced } => {
                let (all, deadline) = (state.partitions_to_poll(), state.next_deadline(now));
                let is_due = is_forced || self.polls.take_complete(all.len(), deadline, now);
                is_due.then(|| JobRequest::Offsets(job.offsets_ticket(all)))
            }
            WatchTask::Probes => {
                let is_due = self.polls.take_probe(now);
                for rest in is_due.then(|| state.awaited_partitions())? {
                    let last = Vec::new();
                    self.tasks.push(WatchTask::Probe { last, rest });
                }
                None
            }
            WatchTask::Probe { last, mut rest } => {
                let mut probed = last.iter().filter_map(|it| state.partitions.get(it));
                if rest.is_empty() || !probed.all(JobPartition::has_reached_goal) {
                    return None;
                }
                let last = Vec::from_iter(rest.drain(..(2 * last.len()).clamp(1, rest.len())));
                let (ticket, search) = (
                    job.offsets_ticket(last.clone()),
                    WatchTask::Search(last.clone()),
                );
                self.tasks
                    .extend([WatchTask::Probe { last, rest }, search, WatchTask::LogEnds]);
                Some(JobRequest::Offsets(ticket))
            }
            WatchTask::Search(partitions) => {
                let start = |of| state.partitions.get(&of)?.unsearched().map(|it| (of, it));
                let from = partitions.into_iter().filter_map(start);
                Some(JobRequest::FirstMessages(from.collect()))
            }
            // Includes the partitions of this worker, for which the application can commit any offset.
            WatchTask::LogEnds => {
                Some(JobRequest::LogEnds(state.select(JobPartition::is_doubtful)))
            }
        }
    }
}

/// Returns the partitions that have been fetched to their ends since the last check of their topics.
fn unconfirmed(owned: &OwnedPartitions) -> FetchedEnds {
    let fetched = owned.infos().filter_map(|info| {
        let ticket = info.update(|state| {
            let is_due = jobs::is_fetched(state) && !state.commits.is_deleted();
            jobs::unconfirmed(state).filter(|_| is_due)
        })?;
        Some((Arc::clone(info), ticket))
    });
    fetched.collect()
}

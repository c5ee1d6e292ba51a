//! What the workers have received and stored, and the rules for it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::error::{Error, IncompleteReason, StreamError};
use crate::events::{Event, Events};
use crate::offsets::Offsets;
use crate::stream::Message;
use crate::tests::connector_checker::costs::Costs;
use crate::tests::connector_checker::history::{History, Streams};
use crate::tests::connector_checker::load::DISTANCE;
use crate::tests::connector_checker::topics::{FOREIGN, Log, Topic, Topics, number};
use crate::tests::simulator::now;

/// The facts of one history, as the applications and the servers see them.
#[derive(Debug)]
pub(super) struct Ledger {
    history: History,
    pub(super) topics: Topics,
    pub(super) costs: Costs,
    /// By the number of the process.
    pub(super) workers: Vec<WorkerRecord>,
    /// Whether a fault or a slow application can have caused a repetition.
    pub(super) is_disturbed: bool,
    /// Whether a fault can have ended a lease, or failed a start.
    pub(super) had_outage: bool,
    /// The topics on which a right has ever been denied.
    pub(super) denied: Vec<&'static str>,
    /// Since when nothing keeps the workers from their goals. `None` until the faults end.
    pub(super) calm_since: Option<Instant>,
    /// The errors of the starts, of the streams, and of the application's commits. Also each `TopicDeleted`.
    pub(super) errors: Vec<String>,
    /// Whether a fault has waited for its request in vain.
    pub(super) has_unused_faults: bool,
    /// Differs between almost any two runs with another order of events.
    pub(super) fingerprint: u64,
    /// The first broken rule.
    pub(super) failure: Option<String>,
}

/// The start of a worker takes a while, so the rules accept every state of the topics from `first` to `last`.
#[derive(Debug)]
pub(super) struct WorkerRecord {
    began: Instant,
    first: Topics,
    /// The topics before their first change after the worker had its ends. `None` until then.
    pub(super) last: Option<Topics>,
    /// The offset after its last message, by the index of the topic and the partition.
    consumed: BTreeMap<(usize, usize), i64>,
    errors: Vec<StreamError>,
    pub(super) has_succeeded: bool,
    /// Whether `stop_after` ends it, so that it can be unfinished without an error.
    pub(super) has_reached_limit: bool,
    /// `None` until it has a connector.
    pub(super) events: Option<Events>,
    /// The events that the rules have seen, and the application has not.
    pub(super) unread_events: Vec<Event>,
    /// The offsets of each `JobOvertaken`.
    pub(super) gaps: Vec<(TopicPartition, Range<i64>)>,
    /// Whether it is known to have shared the group with another member.
    had_peer: bool,
}

impl Ledger {
    pub(super) fn new(history: &History) -> Self {
        Self {
            history: history.clone(),
            topics: Topics::default(),
            costs: Costs::default(),
            workers: Vec::new(),
            is_disturbed: false,
            had_outage: history.load.is_some_and(|it| it.ends_leases()),
            denied: Vec::new(),
            calm_since: None,
            errors: Vec::new(),
            has_unused_faults: false,
            fingerprint: 0,
            failure: None,
        }
    }

    pub(super) fn start(&mut self) {
        self.workers.push(WorkerRecord {
            began: now(),
            first: self.topics.clone(),
            last: None,
            consumed: BTreeMap::new(),
            errors: Vec::new(),
            has_succeeded: false,
            has_reached_limit: false,
            events: None,
            unread_events: Vec::new(),
            gaps: Vec::new(),
            had_peer: false,
        });
    }

    /// Records the workers that have joined the group and still run. An outage can have removed any of them.
    pub(super) fn on_members(&mut self, processes: &[usize]) {
        if processes.len() > 1 && !self.had_outage {
            for process in processes {
                self.receive_events(*process);
                self.workers[*process].had_peer = true;
            }
        }
    }

    /// Checks the events that a worker has sent so far.
    pub(super) fn receive_events(&mut self, process: usize) {
        let Some(events) = self.workers[process].events.clone() else {
            return;
        };
        while let Some(event) = events.next_timeout(Duration::ZERO) {
            if let Event::JobOvertaken {
                topic_partition,
                from,
                to,
            } = &event
            {
                let worker = &mut self.workers[process];
                worker.gaps.push((topic_partition.clone(), *from..*to));
                if worker.had_peer {
                    self.fail(format!("gap: worker {process} is not alone, but {event}"));
                }
            }
            self.workers[process].unread_events.push(event);
        }
    }

    pub(super) fn on_outage(&mut self) {
        (self.is_disturbed, self.had_outage) = (true, true);
    }

    pub(super) fn on_denial(&mut self, topic: &'static str) {
        self.on_outage();
        self.denied.push(topic);
    }

    /// Checks that the last worker has finished `all` partitions except the `bad` ones, and names their `cause`.
    pub(super) fn check_parts(
        &mut self,
        all: &[TopicPartition],
        bad: &[TopicPartition],
        cause: &str,
    ) {
        let process = self.workers.len() - 1;
        let mut errors = self.workers[process].errors.clone();
        errors.retain(|it| !self.is_data_lost(process, it));
        let error = |partition: &TopicPartition| {
            errors.iter().find(|it| partition_of(it) == Some(partition))
        };
        for partition in all {
            let log = self.topics.log(partition).unwrap();
            let is_right = if bad.contains(partition) {
                // The worker cannot list the partitions of a hidden topic.
                let of_topic = error(&TopicPartition::new(partition.topic(), 0));
                let of_topic = of_topic.filter(|_| self.denied.contains(&partition.topic()));
                error(partition)
                    .or(of_topic)
                    .is_some_and(|it| it.to_string().contains(cause))
            } else {
                error(partition).is_none() && !log.has_backlog() && log.stored == Some(log.end)
            };
            if !is_right {
                self.fail(format!(
                    "parts: {partition} has {log:?} despite {bad:?}, with {errors:?}"
                ));
            }
        }
    }

    /// Checks the `healthy` partitions, which have waited at most `since`. Returns whether one has a backlog left.
    pub(super) fn check_shares(&mut self, healthy: &[TopicPartition], since: Instant) -> bool {
        let (load, layout) = (self.history.load.unwrap(), self.history.layout);
        let filled = self.topics.existing().filter(|it| !load.is_quiet(it.name));
        let logs = filled.map(|it| it.logs.len()).sum();
        let round_trip = Duration::from_micros(layout.round_trip) + DISTANCE;
        let patience = load.patience(logs, round_trip);
        let waiting = healthy.iter().filter_map(|partition| {
            let log = self.topics.log(partition)?;
            (log.start..log.backlog_end).find(|it| !log.processed.contains(it))?;
            Some((log.served.unwrap_or(since).max(since), partition))
        });
        let Some((served, partition)) = waiting.min() else {
            return false;
        };
        if now() > served + patience {
            let counts = self.topics.existing().flat_map(|it| &it.logs);
            let counts = Vec::from_iter(counts.map(|it| it.processed.len()));
            self.fail(format!(
                "share: {partition} gets nothing for {patience:.1?}; all have {counts:?}"
            ));
        }
        self.failure.is_none()
    }

    pub(super) fn check_costs(&mut self) {
        if let Err(failure) = self.costs.check(&self.history) {
            self.fail(failure);
        }
    }

    /// Records that a worker has lost its partitions, or may have.
    pub(super) fn on_lost_lease(&mut self, process: usize) {
        if !self.had_outage {
            self.fail(format!(
                "lease: worker {process} loses it without an outage"
            ));
        }
    }

    /// Records that a stream has returned a message. A worker that `may_repeat` can receive it again.
    pub(super) fn receive(&mut self, process: usize, message: &Message, may_repeat: bool) {
        let (topic_partition, offset) = (message.topic_partition(), message.offset());
        let (index, partition) = log_of(message);
        let delivery = format!("worker {process} delivers offset {offset} of {topic_partition}");
        log::debug!("{delivery}");
        if index == usize::from(FOREIGN) {
            return self.fail(format!("foreign: {delivery} of another cluster"));
        }
        let limit = self.last(process).log_at(index, partition).map(|it| it.end);
        let existed = self.workers[process]
            .first
            .log_at(index, partition)
            .is_some();
        match limit {
            _ if !self.history.is_job => {}
            None if !existed => self.fail(format!("limit: {delivery}, a log that is newer")),
            Some(limit) if offset >= limit => {
                self.fail(format!("limit: {delivery}, after its end"))
            }
            _ => {}
        }
        let consumed = &mut self.workers[process].consumed;
        let before = consumed.insert((index, partition), offset + 1);
        let log = &mut self.topics.0[index].logs[partition];
        log.served = Some(now());
        let is_new = !log.processed.contains(&offset);
        let is_exact = self.history.auto_commits && !self.is_disturbed;
        let first = self.workers[process].first.log_at(index, partition);
        let is_stored = first.is_some_and(|it| it.stored > Some(offset));
        let may_repeat = may_repeat && !(self.history.is_job && self.is_calm(process));
        if is_stored || (!is_new && is_exact) || (before > Some(offset) && !may_repeat) {
            self.fail(format!("repeat: {delivery} again"));
        }
    }

    /// Records that the application has stored the result of a message.
    pub(super) fn store_result(&mut self, process: usize, message: &Message) {
        let ((index, partition), offset) = (log_of(message), message.offset());
        if index == usize::from(FOREIGN) {
            return;
        }
        let log = &mut self.topics.0[index].logs[partition];
        if log.processed.insert(offset) {
            log.only_by.insert(offset, process);
        } else if log.only_by.get(&offset) != Some(&process) {
            log.only_by.remove(&offset);
        }
    }

    /// Records a commit of a worker. `offset` is `None` if its metadata names an earlier topic.
    pub(super) fn store(
        &mut self,
        process: usize,
        name: &str,
        partition: usize,
        offset: Option<i64>,
    ) {
        self.receive_events(process);
        let Some(topic) = self
            .topics
            .find(name)
            .filter(|it| partition < it.logs.len())
        else {
            return;
        };
        let (index, before) = (topic.index, topic.logs[partition].stored);
        let start = self
            .last(process)
            .log_at(index, partition)
            .map(|it| it.start);
        let log = &mut self.topics.0[index].logs[partition];
        let unread = Vec::from_iter(log.unread_before(offset.unwrap_or(0)));
        log.stored = offset;
        log.skipped.extend(unread.iter().map(|it| (*it, process)));
        let commit = format!("worker {process} commits {offset:?} of {name}/{partition}");
        log::debug!("{commit}");
        let is_reported = |offset: &i64| {
            let mut gaps = self.workers[process].gaps.iter();
            gaps.any(|(it, gap)| {
                it.topic() == name && number(it) == partition && gap.contains(offset)
            })
        };
        match unread
            .iter()
            .rfind(|it| **it >= log.start || !is_reported(it))
        {
            _ if offset.unwrap_or(0) < before.unwrap_or(0) => {
                self.fail(format!("back: {commit}, after {before:?}"));
            }
            Some(last) if *last >= log.start => {
                self.fail(format!("ahead: {commit}, but {last} is unread"))
            }
            Some(last) if self.history.is_job && *last >= start.unwrap_or(0) => {
                self.fail(format!(
                    "gap: {commit}, but {last} was deleted during its job"
                ));
            }
            _ => {}
        }
    }

    /// Checks that a commit of the application covers what it has consumed, or names the partitions that it lacks.
    pub(super) fn check_commit(&mut self, process: usize, outcome: &Result<Offsets, Error>) {
        match outcome {
            // Only a job promises to name the partitions that it has lost.
            Ok(_) if !self.history.is_job => {}
            Ok(_) => {
                for ((index, partition), consumed) in self.workers[process].consumed.clone() {
                    let log = self.topics.log_at(index, partition);
                    if let Some(stored) = log.map(|it| it.stored).filter(|it| *it < Some(consumed))
                    {
                        self.fail(format!(
                            "commit: worker {process} has {stored:?} stored, not {consumed}"
                        ));
                    }
                }
            }
            Err(error @ Error::CommitFailed { failed, .. }) => {
                let lost = failed
                    .iter()
                    .filter(|it| matches!(it.1, Error::PartitionLost { .. }));
                lost.for_each(|(topic_partition, _)| self.rewind(process, topic_partition));
                self.errors.push(error.chain());
            }
            Err(_) => {}
        }
    }

    /// Checks a commit that `began` then, and has returned a retriable error.
    pub(super) fn check_retried(&mut self, process: usize, began: Instant, is_leaving: bool) {
        // Otherwise the error can report a position that no later attempt could store.
        let keeps_partitions = self.workers.len() == 1 && !self.has_met_deletion(process);
        let has_time = now() < began + self.history.layout.stop_wait();
        if self.history.is_job && keeps_partitions && has_time && !is_leaving {
            self.fail(format!("retry: a commit of worker {process} fails early"));
        }
    }

    /// Checks that the successful commit of one of several streams covers its `batch`.
    pub(super) fn check_covered(&mut self, process: usize, batch: &[Message]) {
        for message in batch {
            let ((index, partition), offset) = (log_of(message), message.offset());
            let log = self.topics.log_at(index, partition);
            if log.is_some_and(|it| it.stored <= Some(offset)) {
                self.fail(format!(
                    "commit: worker {process} omits offset {offset} of partition {partition}"
                ));
            }
        }
    }

    /// Records that a worker discards its uncommitted results of each partition that `is_lost`.
    pub(super) fn roll_back(&mut self, process: usize, is_lost: impl Fn(&TopicPartition) -> bool) {
        for topic in &mut self.topics.0 {
            for (partition, log) in (0..).zip(&mut topic.logs) {
                let partition = TopicPartition::new(topic.name, partition);
                if is_lost(&partition) {
                    // No later commit needs to cover these messages.
                    self.workers[process]
                        .consumed
                        .remove(&(topic.index, number(&partition)));
                    let open = log.only_by.range(log.stored.unwrap_or(0)..);
                    let own = open.filter(|(_, by)| **by == process);
                    own.for_each(|(offset, _)| _ = log.processed.remove(offset));
                }
            }
        }
    }

    /// Records that a worker can receive the uncommitted messages of a partition again.
    pub(super) fn rewind(&mut self, process: usize, topic_partition: &TopicPartition) {
        let is_meant = |(index, partition): (usize, usize)| {
            self.topics.0[index].name == topic_partition.topic()
                && partition == number(topic_partition)
        };
        self.workers[process]
            .consumed
            .retain(|key, _| !is_meant(*key));
    }

    /// Checks why a worker has got no streams.
    pub(super) fn on_failed_start(&mut self, process: usize, error: &Error, is_leaving: bool) {
        self.errors.push(error.chain());
        let is_missing = |name: &&str| self.is_replaced(process, name);
        let mut names = self.history.names().iter();
        let lacks_topic = match self.history.streams {
            Streams::Filter => names.all(is_missing) || self.has_met_deletion(process),
            Streams::Names | Streams::ByTopic => names.any(is_missing),
        };
        if (self.is_calm(process) || !self.had_outage) && !is_leaving && !lacks_topic {
            self.fail(format!(
                "cause: worker {process} does not start: {}",
                error.chain()
            ));
        }
    }

    /// Records the error of a stream.
    pub(super) fn on_error(&mut self, process: usize, error: StreamError) {
        log::debug!("worker {process}: {error}");
        self.errors.push(error.to_string());
        self.workers[process].errors.push(error);
    }

    /// Checks the result of a worker whose last stream has ended.
    pub(super) fn on_end(&mut self, process: usize, is_leaving: bool) {
        log::debug!("worker {process} ends");
        let errors = self.workers[process].errors.clone();
        if !self.history.is_job {
            if !is_leaving || !errors.is_empty() {
                self.fail(format!("cause: member {process} ends, with {errors:?}"));
            }
            return;
        }
        let has_reached_limit = self.workers[process].has_reached_limit;
        self.workers[process].has_succeeded = errors.is_empty() && !has_reached_limit;
        self.check_gaps(process);
        if self
            .calm_since
            .is_some_and(|it| now() > it + self.history.layout.recovery())
        {
            self.fail(format!(
                "timer: worker {process} ends late, with {errors:?}"
            ));
        }
        // A worker that has failed does not wait for the other members, and reports their partitions, too.
        let has_failed = errors.iter().any(|it| self.is_data_lost(process, it));
        let has_waited = now() >= self.workers[process].began + self.history.layout.stop_wait();
        let has_no_fault = self.is_calm(process) || !(self.had_outage || has_waited);
        if has_no_fault && !is_leaving && !errors.is_empty() && !self.has_met_loss(process) {
            self.fail(format!(
                "right: worker {process} has lost nothing, but fails with {errors:?}"
            ));
        }
        for error in &errors {
            let has_cause = match error.incomplete_reason() {
                Some(IncompleteReason::ShutDown) => is_leaving,
                Some(IncompleteReason::TopicDeleted | IncompleteReason::MissingMessages) => {
                    self.is_data_lost(process, error)
                }
                Some(IncompleteReason::Denied) => {
                    partition_of(error).is_some_and(|it| self.denied.contains(&it.topic()))
                }
                Some(_) => is_leaving || has_failed || has_waited,
                None => false,
            };
            if !has_cause {
                self.fail(format!(
                    "cause: worker {process} fails without one: {error}"
                ));
            }
        }
        if !self.history.auto_commits {
            return;
        }
        if has_reached_limit {
            return self.check_time_limit(process);
        }
        self.check_last_commit(process);
        for name in self.history.names() {
            let is_reported = errors
                .iter()
                .filter_map(partition_of)
                .any(|it| it.topic() == *name);
            if let (false, Err(short)) = (is_reported, self.check_topic(process, name)) {
                self.fail(format!(
                    "success: worker {process} has no error for {name}, but {short}"
                ));
            }
        }
    }

    /// Checks a topic that counts as deleted for a worker, after its shutdown.
    pub(super) fn check_deleted(&mut self, process: usize, name: &str) {
        if !self.is_replaced(process, name) {
            self.fail(format!("exists: worker {process} takes {name} for deleted"));
        }
    }

    /// Checks the logged `warnings` of all workers. Each of them notices a new topic.
    pub(super) fn check_alarms(&mut self, warnings: &str) {
        for line in warnings.lines() {
            if line.contains("this reader may keep its old offsets") {
                self.fail(format!("alarm: a worker warns without a cause: {line}"));
            }
        }
    }

    /// Records a broken rule. The history continues, so that its threads end in the usual way.
    pub(super) fn fail(&mut self, failure: String) {
        log::debug!("{failure}");
        self.failure.get_or_insert(failure);
    }

    /// Checks the end of a worker with automatic commits that has reached its time limit.
    fn check_time_limit(&mut self, process: usize) {
        let errors = self.workers[process].errors.clone();
        for error in &errors {
            if error.incomplete_reason() == Some(IncompleteReason::ShutDown) {
                self.fail(format!("stop: worker {process} reports its limit: {error}"));
            }
        }
        if !errors.is_empty() || self.is_disturbed || self.has_met_loss(process) {
            return;
        }
        for ((index, partition), consumed) in self.workers[process].consumed.clone() {
            let stored = self.topics.0[index].logs[partition].stored;
            if stored < Some(consumed) {
                self.fail(format!(
                    "stop: worker {process} has {stored:?} stored, not {consumed}"
                ));
            }
        }
    }

    /// Checks that a worker whose only errors are `ShutDown` has committed what it has consumed.
    fn check_last_commit(&mut self, process: usize) {
        let errors = self.workers[process].errors.clone();
        let is_shutdown =
            |it: &StreamError| it.incomplete_reason() == Some(IncompleteReason::ShutDown);
        if !errors.iter().all(is_shutdown) || self.has_met_loss(process) {
            return;
        }
        for error in &errors {
            let StreamError::Incomplete {
                topic_partition,
                position,
                ..
            } = error
            else {
                continue;
            };
            let Some(log) = self.topics.log(topic_partition) else {
                continue;
            };
            let next_start = log.stored.unwrap_or(0).max(log.start);
            // One message can outlast the shutdown.
            if *position > Some(next_start + 1) {
                self.fail(format!("shutdown: worker {process} leaves the group at {next_start}, with only: {error}"));
            }
        }
    }

    /// Checks that a worker has failed for each partition in which it has passed a gap.
    fn check_gaps(&mut self, process: usize) {
        for (partition, gap) in self.workers[process].gaps.clone() {
            let names_loss = |it: &StreamError| {
                partition_of(it) == Some(&partition)
                    && it.incomplete_reason() == Some(IncompleteReason::MissingMessages)
            };
            if !self.workers[process].errors.iter().any(names_loss) {
                self.fail(format!(
                    "gap: worker {process} has no error for {gap:?} of {partition}"
                ));
            }
        }
    }

    /// Fails unless the group has finished a topic of that name that existed during the start of the worker.
    fn check_topic(&self, process: usize, name: &str) -> Result<(), String> {
        let (first, last) = (&self.workers[process].first, self.last(process));
        let was_missing = first.find(name).map(|it| it.index) != last.find(name).map(|it| it.index)
            || first.find(name).is_none();
        if was_missing && self.history.streams == Streams::Filter {
            return Ok(());
        }
        let created = last.0[first.0.len()..].iter().filter(|it| it.name == name);
        let mut result = Err(String::from("the topic is missing"));
        for topic in first.find(name).into_iter().chain(created) {
            let mut partitions = 0..topic.logs.len();
            result = result
                .or_else(|_| partitions.try_for_each(|it| self.check_log(process, topic, it)));
        }
        result
    }

    fn check_log(&self, process: usize, topic: &Topic, partition: usize) -> Result<(), String> {
        let first = self.workers[process].first.log_at(topic.index, partition);
        let present = &self.topics.0[topic.index];
        let log = &present.logs[partition];
        let start = self.last(process).0[topic.index].logs[partition].start;
        let goal = first.map_or(log.first_end, |it| it.end);
        if let Some(unread) = log.unread_before(goal).find(|it| *it >= start) {
            let fate = match unread < log.start {
                _ if present.is_deleted => "was deleted unread, with its topic",
                true => "was deleted unread",
                false => "is unread",
            };
            return Err(format!("offset {unread} of partition {partition} {fate}"));
        }
        let next = |it: &Log| it.stored.or(it.is_added.then_some(0));
        let expired = first.map_or(0..0, |it| next(it).unwrap_or(it.start)..it.start);
        // Another worker that has passed them reports them itself.
        let is_hidden = |it: &i64| log.skipped.get(it).is_none_or(|by| *by == process);
        let mut lost = expired.filter(|it| !log.processed.contains(it));
        if let Some(lost) = lost
            .find(is_hidden)
            .filter(|_| self.history.fails_on_loss && !present.is_deleted)
        {
            return Err(format!(
                "offset {lost} of partition {partition} has expired unread"
            ));
        }
        if !present.is_deleted && start < goal && log.stored < Some(goal) {
            return Err(format!(
                "partition {partition} has {:?} stored, not {goal}",
                log.stored
            ));
        }
        Ok(())
    }

    /// Returns whether `error` rightly reports a deleted topic or missing messages.
    fn is_data_lost(&self, process: usize, error: &StreamError) -> bool {
        let Some(partition) = partition_of(error) else {
            return false;
        };
        let is_replaced = self.is_replaced(process, partition.topic());
        match error.incomplete_reason() {
            Some(IncompleteReason::TopicDeleted) => is_replaced,
            Some(IncompleteReason::MissingMessages) => {
                is_replaced || self.has_gap(process, partition.topic(), number(partition))
            }
            _ => false,
        }
    }

    /// Returns whether a log has lost offsets that the worker had to read, or with `fail.on.data.loss` to report.
    fn has_gap(&self, process: usize, name: &str, partition: usize) -> bool {
        let log = |topics: &Topics| {
            let log = topics.find(name)?.logs.get(partition)?;
            Some((log.start, log.stored))
        };
        let (start, stored) = log(&self.workers[process].first).unwrap_or_default();
        let start = if self.history.fails_on_loss { 0 } else { start };
        log(&self.topics).is_some_and(|it| it.0 > start.max(stored.unwrap_or(0)))
    }

    /// Returns whether the worker can know of a loss. A topic that was deleted before its start is only a possible one.
    fn has_met_loss(&self, process: usize) -> bool {
        let has_gap = |it: &Topic| (0..it.logs.len()).any(|at| self.has_gap(process, it.name, at));
        self.has_met_deletion(process) || self.topics.existing().any(has_gap)
    }

    fn has_met_deletion(&self, process: usize) -> bool {
        let deleted = |topics: &Topics| topics.0.iter().filter(|it| it.is_deleted).count();
        deleted(&self.topics) > deleted(&self.workers[process].first)
    }

    /// Returns whether the worker has started after the last fault.
    fn is_calm(&self, process: usize) -> bool {
        let began = self.workers[process].began;
        self.calm_since.is_some_and(|it| it <= began)
    }

    /// Returns whether a topic has been missing at any time since the start of the worker.
    fn is_replaced(&self, process: usize, name: &str) -> bool {
        let first = self.workers[process].first.find(name);
        first.is_none_or(|it| self.topics.0[it.index].is_deleted)
    }

    fn last(&self, process: usize) -> &Topics {
        self.workers[process].last.as_ref().unwrap_or(&self.topics)
    }
}

/// Returns the index of the topic of a message, and its partition.
fn log_of(message: &Message) -> (usize, usize) {
    let index = usize::from(message.value().unwrap()[0]);
    (index, number(message.topic_partition()))
}

fn partition_of(error: &StreamError) -> Option<&TopicPartition> {
    match error {
        StreamError::Incomplete {
            topic_partition, ..
        } => Some(topic_partition),
        _ => None,
    }
}

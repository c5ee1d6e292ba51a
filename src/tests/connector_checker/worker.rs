//! One process of a group: a real connector, and a model of its application.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::config::LONG_WAIT;
use crate::consumer::ConsumerConnector;
use crate::coordination::TopicFilter;
use crate::error::Error;
use crate::events::Event;
use crate::group::ConnectorState;
use crate::offsets::Offsets;
use crate::stream::{BatchLimits, Message, MessageStream};
use crate::tests::connector_checker::buffering::BufferingStream;
use crate::tests::connector_checker::history::{BufferStep, History, Reaction, Streams};
use crate::tests::connector_checker::load::FETCH;
use crate::tests::connector_checker::rules::Ledger;
use crate::tests::connector_checker::servers::Servers;
use crate::tests::simulator::{FOREVER, JoinHandle, now, set_host, sleep, sleep_until, spawn};
use crate::topics::{TopicChange, TopicStamp};

/// How long an application that polls waits for a batch.
pub(super) const POLL: Duration = Duration::from_millis(200);

pub(super) struct Worker {
    pub(super) member: usize,
    /// Also its host, and its number in ZooKeeper.
    pub(super) process: usize,
    /// Never held across a point where the thread can change.
    pub(super) state: Mutex<WorkerState>,
    history: History,
    ledger: Arc<Mutex<Ledger>>,
    connector: OnceLock<ConsumerConnector>,
}

#[derive(Default)]
pub(super) struct WorkerState {
    /// The number of messages that the application may still process.
    pub(super) credit: usize,
    /// The time that it needs for the next one, unless the faults end earlier.
    pub(super) work: Duration,
    /// Applies to the next message.
    pub(super) reaction: Option<Reaction>,
    pub(super) wants_commit: bool,
    /// The next steps of its buffering streams, with their numbers.
    pub(super) buffer_steps: Vec<(usize, BufferStep)>,
    /// Whether a buffering stream has ended or is dropped, so that another one can repeat its messages.
    pub(super) has_closed_stream: bool,
    pub(super) is_leaving: bool,
    /// Whether its streams have ended, or its start has failed.
    pub(super) has_ended: bool,
    /// Whether it is cut off from all servers. Its threads then have no effect on the group.
    pub(super) has_crashed: bool,
    /// Whether a message has taken longer than a rebalance waits.
    was_slow: bool,
    /// The number of running threads.
    pub(super) running: usize,
    threads: Vec<JoinHandle<()>>,
}

impl Worker {
    pub(super) fn start(member: usize, history: &History, servers: &Servers) -> Arc<Self> {
        let ledger = &servers.ledger;
        let process = ledger.lock().workers.len();
        ledger.lock().start();
        let worker = Arc::new(Self {
            member,
            process,
            state: Mutex::default(),
            history: history.clone(),
            ledger: Arc::clone(ledger),
            connector: OnceLock::new(),
        });
        let config = worker.config(servers);
        worker.spawn(move |worker| worker.run(config));
        worker
    }

    /// Shuts the connector down from another thread, as a signal does.
    pub(super) fn leave(self: &Arc<Self>) {
        self.state.lock().is_leaving = true;
        self.spawn(|worker| worker.shut_down());
    }

    /// Ends the connector as at a time limit.
    pub(super) fn reach_limit(self: &Arc<Self>) {
        self.state.lock().is_leaving = true;
        self.ledger.lock().workers[self.process].has_reached_limit = true;
        self.spawn(|worker| {
            if let Some(connector) = worker.connector.get() {
                connector.stop_after(Duration::ZERO).unwrap();
            }
        });
    }

    pub(super) fn has_ends(&self) -> bool {
        let job = self.connector.get().and_then(|it| it.core.delivery.job());
        job.is_some_and(|it| it.has_ends() && it.remaining().is_some())
    }

    /// Returns whether the worker has had an assignment.
    pub(super) fn has_started(&self) -> bool {
        let connector = self.connector.get();
        connector.is_some_and(|it| it.core.delivery.owned().generation > 0)
    }

    pub(super) fn describe(&self) -> String {
        let state = self.connector.get().map(|it| it.state().to_string());
        format!("worker {}: {state:?}", self.process)
    }

    pub(super) fn join(&self) {
        let threads = std::mem::take(&mut self.state.lock().threads);
        threads.into_iter().for_each(|it| it.join().unwrap());
    }

    fn run(self: &Arc<Self>, config: ConsumerConfig) {
        let mut kept = Vec::new();
        match self.create_streams(config) {
            Ok(streams) => {
                kept = match self.history.buffers {
                    Some(_) => self.read_into_buffers(streams),
                    None => self.read_and_commit(streams),
                };
                self.note_assignments();
                self.record(|ledger, is_leaving| ledger.on_end(self.process, is_leaving));
            }
            Err(error) => self.record(|ledger, is_leaving| {
                ledger.on_failed_start(self.process, &error, is_leaving);
            }),
        }
        self.state.lock().has_ended = true;
        if self.history.lingers && !kept.is_empty() {
            self.wait(FOREVER, |state| state.is_leaving);
        }
        self.state.lock().is_leaving = true;
        self.shut_down();
        self.check_deletions();
        self.check_skips();
    }

    /// Reads all streams to their ends. Returns them if the application keeps them.
    fn read_and_commit(self: &Arc<Self>, mut streams: Vec<MessageStream>) -> Vec<MessageStream> {
        let commits_itself = streams.len() == 1 && self.history.commit_retries > 0;
        if !self.history.is_job {
            for mut stream in streams.split_off(1) {
                self.spawn(move |worker| worker.read(&mut stream, commits_itself));
            }
        }
        let mut kept = Vec::new();
        for mut stream in streams {
            self.read(&mut stream, commits_itself);
            // Dropping the last stream would shut the connector down before the commit.
            kept.extend((self.history.lingers || !self.history.auto_commits).then_some(stream));
        }
        if self.history.lingers && !self.history.auto_commits {
            // The worker may leave the group before this commit.
            sleep(Duration::from_millis(400));
        }
        self.commit(if commits_itself {
            kept.first_mut()
        } else {
            None
        });
        kept
    }

    /// Reads each stream in its own thread, and returns the ended streams.
    fn read_into_buffers(self: &Arc<Self>, streams: Vec<MessageStream>) -> Vec<MessageStream> {
        let mut threads = Vec::new();
        for (number, stream) in streams.into_iter().enumerate() {
            let worker = Arc::clone(self);
            threads.push(spawn(move || {
                set_host(worker.process);
                BufferingStream::new(&worker, number, stream).run()
            }));
        }
        let ended = threads.into_iter().filter_map(|it| it.join().unwrap());
        ended.collect()
    }

    /// No history has `largest` or an unclean election, so each possible skip is a false alarm.
    fn check_skips(&self) {
        let stats = self
            .connector
            .get()
            .map(|it| &it.core.delivery.context.stats);
        if stats.is_some_and(|it| it.possible_skips.get() > 0) {
            let failure = format!("alarm: worker {} counts a possible skip", self.process);
            self.record(|ledger, _| ledger.fail(failure));
        }
    }

    fn check_deletions(&self) {
        let Some(topics) = self.connector.get().map(|it| &it.core.delivery.topics) else {
            return;
        };
        for name in self.history.names() {
            let change = topics.with(|it| it.change_since(name, TopicStamp::default()));
            if change == Some(TopicChange::Deleted) {
                self.record(|ledger, _| ledger.check_deleted(self.process, name));
            }
        }
    }

    fn create_streams(&self, config: ConsumerConfig) -> Result<Vec<MessageStream>, Error> {
        let connector = ConsumerConnector::connect(config)?;
        let connector = self.connector.get_or_init(|| connector);
        let events = connector.events();
        self.ledger.lock().workers[self.process].events = Some(events);
        if self.state.lock().is_leaving {
            return Err(Error::Closed);
        }
        // With two streams, a partition can move within a worker.
        let count = 1 + usize::from(
            self.member == 1 && self.history.is_job && !self.history.is_round_robin,
        );
        let count = self.history.buffers.unwrap_or(count);
        let names = self.history.names();
        match self.history.streams {
            Streams::Names => Ok(vec![connector.create_message_stream(names)?]),
            Streams::Filter => {
                connector.create_message_streams_by_filter(&TopicFilter::whitelist("t|u")?, count)
            }
            Streams::ByTopic => {
                let mut all =
                    connector.create_message_streams(names.iter().map(|it| (*it, count)))?;
                Ok(names
                    .iter()
                    .flat_map(|it| all.remove(*it).unwrap())
                    .collect())
            }
        }
    }

    /// Reads a stream to its end, as fast as the history allows.
    fn read(self: &Arc<Self>, stream: &mut MessageStream, commits_itself: bool) {
        let wait = if self.history.polls { POLL } else { FOREVER };
        let limits = |messages| BatchLimits {
            messages: Some(messages),
            ..wait.into()
        };
        loop {
            // Marks the last message as consumed, so that no rebalance waits for it.
            let _ = stream.next_batch(limits(0));
            self.wait(FOREVER, |it| {
                it.credit > 0 || it.wants_commit || it.is_leaving
            });
            if std::mem::take(&mut self.state.lock().wants_commit) {
                self.commit(commits_itself.then_some(&mut *stream));
                continue;
            }
            let since = now();
            match stream.next_batch(limits(1)) {
                Ok(None) => return,
                Ok(Some(batch)) => {
                    let may_repeat = self.note_assignments();
                    for message in batch.iter().filter(|it| self.accepts(it)) {
                        self.record(|ledger, _| ledger.receive(self.process, message, may_repeat));
                        self.record(|ledger, _| ledger.store_result(self.process, message));
                        self.record(|ledger, _| ledger.costs.on_message(message, since));
                    }
                    self.work(batch.iter().map(|it| it.value().unwrap().len()).sum());
                }
                Err(error) => self.record(|ledger, _| ledger.on_error(self.process, error)),
            }
        }
    }

    /// Runs a pending [`Reaction`] once the partition is lost. Returns `false` if that has postponed the message.
    fn accepts(&self, message: &Message) -> bool {
        let Some(reaction) = self.state.lock().reaction.take() else {
            return true;
        };
        let (connector, partition) = (self.connector(), message.topic_partition());
        let owns = || connector.core.delivery.owned().info(partition).is_some();
        let end = now() + self.history.layout.time(2500);
        self.state.lock().was_slow = true;
        while owns() && now() < end && self.ledger.lock().calm_since.is_none() {
            sleep(self.history.layout.time(10));
        }
        // A seek that succeeds could move the group back.
        if reaction == Reaction::Commit || owns() {
            self.state.lock().wants_commit = true;
            return true;
        }
        let partitions = [partition.clone()];
        if connector.pause(&partitions).is_ok() {
            let _ = connector.seek(partition, message.offset());
            let _ = connector.resume(&partitions);
        }
        false
    }

    fn work(self: &Arc<Self>, bytes: usize) {
        let mut state = self.state.lock();
        let least = self
            .history
            .load
            .map_or(Duration::ZERO, |it| it.handler_time(bytes));
        let time = std::mem::take(&mut state.work).max(least);
        state.credit = state.credit.saturating_sub(1);
        state.was_slow |= time >= self.rebalance_wait();
        drop(state);
        let ledger = Arc::clone(&self.ledger);
        self.wait(time, move |_| ledger.lock().calm_since.is_some());
    }

    /// Returns how long a rebalance waits for a message.
    fn rebalance_wait(&self) -> Duration {
        if self.history.has_zookeeper && !self.history.has_unmarked_member {
            return LONG_WAIT;
        }
        self.connector()
            .core
            .delivery
            .context
            .config
            .rebalance_drain_timeout()
    }

    /// Commits through `stream`, or else through the connector.
    fn commit(&self, stream: Option<&mut MessageStream>) {
        if self.history.auto_commits {
            return;
        }
        let outcome = self.commit_with_retries(stream);
        if self.note_assignments() {
            // The event of an assignment comes after its start.
            let owned = self.connector().core.delivery.owned();
            let mut ledger = self.ledger.lock();
            owned
                .partitions
                .keys()
                .for_each(|partition| ledger.rewind(self.process, partition));
        }
        self.record(|ledger, _| ledger.check_commit(self.process, &outcome));
        self.roll_back(&outcome);
    }

    fn commit_with_retries(
        &self,
        mut stream: Option<&mut MessageStream>,
    ) -> Result<Offsets, Error> {
        let mut commit = || match &mut stream {
            Some(stream) => stream.commit(),
            None => self.connector().commit_offsets(),
        };
        let began = now();
        let mut outcome = commit();
        if outcome.as_ref().is_err_and(Error::is_retriable) {
            self.record(|ledger, is_leaving| ledger.check_retried(self.process, began, is_leaving));
        }
        for _ in 0..self.history.commit_retries {
            if !outcome.as_ref().is_err_and(Error::is_retriable) {
                break;
            }
            self.roll_back(&outcome);
            // The retry comes before or after the next assignment.
            sleep(self.history.layout.time(crate::sync::random() % 300));
            outcome = commit();
        }
        outcome
    }

    /// Discards the results of the partitions that a commit lacks because the worker has lost them.
    fn roll_back(&self, outcome: &Result<Offsets, Error>) {
        let (connector, is_job) = (self.connector(), self.history.is_job);
        if outcome.is_err() {
            // A commit can fail just before the member notices the end of its lease.
            sleep(Duration::from_millis(1));
        }
        let owned = connector.core.delivery.owned();
        // A job continues after a rebalance, unless the error names the partition.
        let restarts = !is_job || connector.state() == ConnectorState::SessionLost;
        let is_lost = |partition: &TopicPartition| match outcome {
            Ok(offsets) => !is_job && offsets.iter().all(|it| it.0 != *partition),
            Err(Error::CommitFailed { failed, .. }) => failed
                .iter()
                .any(|(it, error)| it == partition && matches!(error, Error::PartitionLost { .. })),
            Err(_) => restarts && owned.info(partition).is_none(),
        };
        self.record(|ledger, _| ledger.roll_back(self.process, is_lost));
    }

    /// Returns whether the worker has a reason to receive messages again. Records the partitions for which it does.
    pub(super) fn note_assignments(&self) -> bool {
        let context = &self.connector().core.delivery.context;
        let has_lost = context.stats.sessions_lost.get() > 0;
        if has_lost {
            self.record(|ledger, _| ledger.on_lost_lease(self.process));
        }
        // A plain member returns to the stored offsets in each rebalance.
        let may_repeat = self.history.auto_commits
            || !self.history.is_job
            || has_lost
            || self.state.lock().has_closed_stream
            || self.state.lock().was_slow;
        let mut ledger = self.ledger.lock();
        ledger.receive_events(self.process);
        for event in std::mem::take(&mut ledger.workers[self.process].unread_events) {
            match event {
                Event::RebalanceFinished { owned, .. } if may_repeat => {
                    owned
                        .iter()
                        .for_each(|partition| ledger.rewind(self.process, partition));
                }
                Event::TopicDeleted { .. } => ledger.errors.push(event.to_string()),
                _ => {}
            }
        }
        may_repeat
    }

    /// Passes the ledger, and whether the worker is leaving. Nothing counts after a crash.
    pub(super) fn record(&self, change: impl FnOnce(&mut Ledger, bool)) {
        let state = self.state.lock();
        if !state.has_crashed {
            change(&mut self.ledger.lock(), state.is_leaving);
        }
    }

    fn shut_down(&self) {
        self.connector.get().inspect(|it| it.shutdown());
    }

    pub(super) fn wait(
        self: &Arc<Self>,
        most: Duration,
        is_over: impl Fn(&WorkerState) -> bool + 'static,
    ) {
        let worker = Arc::clone(self);
        sleep_until(now() + most, move || is_over(&worker.state.lock()));
    }

    fn spawn(self: &Arc<Self>, body: impl FnOnce(&Arc<Self>) + Send + 'static) {
        let worker = Arc::clone(self);
        self.state.lock().running += 1;
        let thread = spawn(move || {
            set_host(worker.process);
            body(&worker);
            worker.state.lock().running -= 1;
        });
        self.state.lock().threads.push(thread);
    }

    fn connector(&self) -> &ConsumerConnector {
        self.connector.get().unwrap()
    }

    fn config(&self, servers: &Servers) -> ConsumerConfig {
        let history = &self.history;
        let strategy = ["range", "roundrobin"][usize::from(history.is_round_robin)];
        // Under the rule of 0.8.2, a worker cannot release a single topic.
        let has_turns = history.streams == Streams::ByTopic && history.topics > 1;
        let version = ["0.8.2", "1.0"][usize::from(has_turns)];
        let properties = [
            ("group.id", "group"),
            ("consumer.id", &self.member.to_string()),
            // A later worker can come first in the assignment.
            ("client.id", &format!("{}-{}", self.member, self.process)),
            ("stop.at.end", &history.is_job.to_string()),
            (
                "stop.wait.ms",
                &history.layout.stop_wait().as_millis().to_string(),
            ),
            ("auto.commit.enable", &history.auto_commits.to_string()),
            (
                "auto.commit.interval.ms",
                &history.commit_interval.to_string(),
            ),
            ("partition.assignment.strategy", strategy),
            ("roundrobin.version", version),
            ("rebalance.max.retries", "1000"),
            ("offsets.commit.max.retries", "2"),
        ];
        // All other histories leave the key unset, so that they check its default.
        let accepts_losses = history.is_job && !history.fails_on_loss;
        let sizes = match history.load {
            Some(load) => vec![
                ("fetch.max.bytes", load.response * FETCH),
                ("fetch.message.max.bytes", FETCH),
                ("queued.max.bytes", load.room * FETCH),
            ],
            // One message in each response.
            None => vec![("fetch.message.max.bytes", 1000), ("fetch.max.bytes", 1)],
        };
        // Only this timer shows some changes of topics and rights. In other histories, it would hide a stall.
        let needs_timer =
            history.changes_topics_or_rights() && (!history.is_job || history.layout.is_far());
        let times = [
            ("zookeeper.session.timeout.ms", 600),
            // Under a load, both kinds of session have their default timeouts.
            ("session.timeout.ms", history.load.map_or(1500, |_| 4500)),
            // The shorter of these two timeouts limits the lease.
            ("rebalance.timeout.ms", history.load.map_or(2000, |_| 4500)),
            ("heartbeat.interval.ms", 300),
            ("rebalance.backoff.ms", 150),
            ("socket.timeout.ms", 1000),
            ("offsets.channel.socket.timeout.ms", 1000),
            ("offsets.channel.backoff.ms", 50),
            (
                "metadata.max.age.ms",
                if needs_timer { 2000 } else { 300_000 },
            ),
        ];
        ConsumerConfig::builder()
            .properties(servers.properties.clone())
            .properties(properties)
            .properties(accepts_losses.then_some(("fail.on.data.loss", "false")))
            .properties(
                sizes
                    .into_iter()
                    .map(|(key, bytes)| (key, bytes.to_string())),
            )
            .properties(times.map(|(key, time)| (key, (time * history.layout.pace).to_string())))
            .build()
            .unwrap()
    }
}

//! One member, with a model of its fetchers and its application.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::context::Context;
use crate::coordination::{GroupRegistry, TopicCount};
use crate::error::Error;
use crate::fetch::{Fetchers, PartitionTopicInfo};
use crate::group::{ConnectorState, Delivery, Member, Rebalancer, ZooKeeperRebalancer};
use crate::offsets::ZooKeeperOffsets;
use crate::stream::{MessageStream, StreamQueues};
use crate::tests::group_checker::history::History;
use crate::tests::group_checker::rules::{LOG_END, Ledger, Reader, TOPIC};
use crate::tests::simulation::{JoinHandle, spawn};
use crate::zk::ZkClient;
use crate::zk::tests::in_memory::MemoryZooKeeper;

/// A member from its start to its end. One thread rebalances, and each call of the application has another one.
pub(super) struct Process {
    pub(super) member: usize,
    pub(super) number: usize,
    is_job: bool,
    zookeeper: Arc<MemoryZooKeeper>,
    ledger: Arc<Mutex<Ledger>>,
    zk: Arc<ZkClient>,
    delivery: OnceLock<Arc<Delivery>>,
    /// Never held across a point where the thread can change.
    state: Mutex<ProcessState>,
}

#[derive(Default)]
struct ProcessState {
    /// Whether the first rebalance has succeeded.
    has_started: bool,
    /// The stream of a job, while no thread reads it and it has not ended.
    stream: Option<MessageStream>,
    has_ended: bool,
    is_leaving: bool,
    has_crashed: bool,
    /// The number of running threads.
    running: usize,
    threads: Vec<JoinHandle<()>>,
}

impl Process {
    pub(super) fn start(
        member: usize,
        number: usize,
        history: &History,
        zookeeper: &Arc<MemoryZooKeeper>,
        ledger: &Arc<Mutex<Ledger>>,
    ) -> Arc<Self> {
        let (zk, events) = zookeeper.connect();
        let process = Arc::new(Self {
            member,
            number,
            is_job: history.is_job,
            zookeeper: Arc::clone(zookeeper),
            ledger: Arc::clone(ledger),
            zk,
            delivery: OnceLock::new(),
            state: Mutex::default(),
        });
        let rebalancer = ZooKeeperRebalancer::new(process.create_member(history), events);
        process.spawn(|process| process.run(Box::new(rebalancer)));
        process
    }

    /// Creates the real parts, as a connector does.
    fn create_member(self: &Arc<Self>, history: &History) -> Member {
        let either = |condition, yes, no| if condition { yes } else { no };
        let (context, _events) = Context::with(&[
            ("stop.at.end", either(history.is_job, "true", "false")),
            (
                "rebalance.max.retries",
                either(history.gives_up, "2", "1000"),
            ),
            (
                "partition.assignment.strategy",
                either(history.is_round_robin, "roundrobin", "range"),
            ),
            ("rebalance.backoff.ms", &history.backoff.to_string()),
            ("offsets.channel.backoff.ms", "50"),
            ("offsets.commit.max.retries", "2"),
        ]);
        // With two streams, a partition can move within a member.
        let streams = if self.member == 1 && !history.is_job && !history.is_round_robin {
            2
        } else {
            1
        };
        let topics = [(String::from(TOPIC), streams)];
        let queues = StreamQueues::new(&topics, &context.config);
        let group = GroupRegistry::new(self.zk.within_lease(), context.config.group_id());
        let store = Arc::new(ZooKeeperOffsets::new(context.clone(), group.offsets));
        let fetchers = Arc::new(ModelFetchers(Arc::downgrade(self)));
        let delivery = Arc::new(Delivery::new(context, self.zk.clone(), store, fetchers));
        delivery.set_streams(queues, None);
        let _ = self.delivery.set(Arc::clone(&delivery));
        Member::new(
            self.id(),
            TopicCount::fixed(topics).unwrap(),
            &self.zk,
            delivery,
        )
    }

    fn run(&self, mut rebalancer: Box<dyn Rebalancer>) {
        let delivery = self.delivery();
        match rebalancer.first() {
            Ok(()) => {
                let streams = self
                    .is_job
                    .then(|| delivery.queues().streams(&delivery.stream_parts(None)));
                let stream = streams.and_then(|it| it.into_values().flatten().next());
                let mut state = self.state.lock();
                (state.has_started, state.stream) = (true, stream);
                drop(state);
                rebalancer.run();
            }
            Err(Error::Closed) => self.begin_shutdown(),
            Err(error) => {
                self.ledger.lock().errors.push(error.chain());
                self.begin_shutdown();
            }
        }
        delivery.shut_down();
        self.zookeeper.with(|server| server.close(self.number));
        if !self.state.lock().has_crashed {
            self.read_stream();
        }
    }

    pub(super) fn leave(self: &Arc<Self>) {
        self.begin_shutdown();
    }

    fn begin_shutdown(&self) {
        self.state.lock().is_leaving = true;
        let has_ended = self.has_ended();
        self.ledger.lock().has_job_failed |= !has_ended;
        self.delivery().begin_shutdown();
    }

    /// Cuts the process off. Its threads then end without any effect on the group.
    pub(super) fn crash(self: &Arc<Self>) {
        self.state.lock().has_crashed = true;
        self.forget_readers();
        self.zookeeper.with(|server| server.crash(self.number));
        self.begin_shutdown();
        self.zk.cancel();
    }

    /// Processes one message of each partition.
    pub(super) fn consume(self: &Arc<Self>) {
        if !self.state.lock().has_started || self.has_ended() {
            return;
        }
        let ledger = self.ledger.lock();
        let own = ledger.readers.iter().filter(|it| it.process == self.number);
        let unread = own.filter(|it| !self.is_job || it.position < LOG_END);
        let infos = Vec::from_iter(unread.map(|it| Arc::clone(&it.info)));
        drop(ledger);
        for info in infos.iter().filter(|it| it.is_current(0)) {
            let next = self.ledger.lock().process(info);
            match next {
                // Without a fetcher, only a seek moves the fetch position to the end.
                Some(LOG_END) if self.is_job => drop(info.seek(LOG_END)),
                Some(next) => info.mark_consumed(next, 0),
                None => {}
            }
        }
        if self.is_job {
            self.spawn(|process| process.read_stream());
        }
    }

    /// Takes the errors and the end from the stream of a job, without waiting.
    fn read_stream(&self) {
        let Some(mut stream) = self.state.lock().stream.take() else {
            return;
        };
        loop {
            match stream.next_batch(Duration::ZERO) {
                Ok(Some(_)) => return self.state.lock().stream = Some(stream),
                Ok(None) => return self.state.lock().has_ended = true,
                Err(error) => {
                    let mut ledger = self.ledger.lock();
                    ledger.errors.push(error.to_string());
                    ledger.has_job_failed = true;
                }
            }
        }
    }

    /// Commits once, as the thread `auto-commit` does.
    pub(super) fn commit(self: &Arc<Self>) {
        self.spawn(|process| {
            let delivery = process.delivery();
            let _ = delivery.committer.commit_owned(1, &delivery.stop);
        });
    }

    pub(super) fn is_live(&self) -> bool {
        !self.state.lock().is_leaving
    }

    pub(super) fn is_consuming(&self) -> bool {
        let has_started = self.state.lock().has_started;
        has_started
            && self.is_live()
            && matches!(
                self.delivery().state.get(),
                ConnectorState::Consuming { .. }
            )
    }

    /// Returns whether the stream of a job has ended.
    pub(super) fn has_ended(&self) -> bool {
        self.state.lock().has_ended
    }

    /// Returns whether all threads have ended.
    pub(super) fn is_over(&self) -> bool {
        self.state.lock().running == 0
    }

    pub(super) fn describe(&self) -> String {
        format!("{}: {}", self.id(), self.delivery().state.get())
    }

    pub(super) fn join(&self) {
        let threads = std::mem::take(&mut self.state.lock().threads);
        threads.into_iter().for_each(|it| it.join().unwrap());
    }

    fn spawn(self: &Arc<Self>, body: impl FnOnce(&Self) + Send + 'static) {
        let process = Arc::clone(self);
        self.state.lock().running += 1;
        let thread = spawn(move || {
            body(&process);
            process.state.lock().running -= 1;
        });
        self.state.lock().threads.push(thread);
    }

    fn id(&self) -> String {
        format!("group_{}", self.member)
    }

    fn delivery(&self) -> &Delivery {
        self.delivery.get().unwrap()
    }

    fn forget_readers(&self) {
        self.ledger
            .lock()
            .readers
            .retain(|it| it.process != self.number);
    }
}

/// Records which partitions a process delivers. Their logs have no end, except in a job.
struct ModelFetchers(Weak<Process>);

impl Fetchers for ModelFetchers {
    fn start(&self, infos: Vec<Arc<PartitionTopicInfo>>) -> Result<(), Error> {
        let process = self.0.upgrade().unwrap();
        let session = process.delivery().owned().session.unwrap();
        for info in infos {
            info.update(|state| state.set_limit(Some(LOG_END)));
            let reader = Reader {
                member: process.id(),
                process: process.number,
                session,
                partition: info.topic_partition().partition().try_into().unwrap(),
                position: info.consumed().unwrap_or(0),
                info,
            };
            if !process.state.lock().has_crashed {
                process
                    .zookeeper
                    .with(|_| process.ledger.lock().readers.push(reader));
            }
        }
        Ok(())
    }

    fn stop(&self) {
        self.0.upgrade().unwrap().forget_readers();
    }
}

//! Runs the steps of a history of jobs.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::net::memory_socket::BROKER;
use crate::tests::group_checker::history::MEMBERS;
use crate::tests::group_checker::jobs::broker::ModelBroker;
use crate::tests::group_checker::jobs::history::{History, Step};
use crate::tests::group_checker::jobs::rules::Ledger;
use crate::tests::group_checker::jobs::topics::{Log, Topics};
use crate::tests::group_checker::jobs::worker::{FOREVER, Worker};
use crate::tests::simulation::{explore, now, sleep};
use crate::zk::tests::in_memory::{MemoryZooKeeper, Server};

/// The time in which the streams or the shutdowns must end, also with an error.
const SETTLE_LIMIT: Duration = Duration::from_secs(20);

/// Runs a history in the order of threads that `seed` chooses. Fails with the first broken rule.
pub(crate) fn run(history: &History, seed: u64) -> Result<Ledger, String> {
    let history = history.clone();
    let body = move || {
        // Puts deadlines from the real clock into the past, or a seed would not repeat its order.
        sleep(Duration::from_secs(3600));
        let mut cluster = Cluster::new(history.clone());
        history.steps.iter().for_each(|step| cluster.apply(*step));
        cluster.finish()
    };
    let ledger = catch_unwind(AssertUnwindSafe(|| explore(seed, body)));
    BROKER.set(None);
    let mut ledger = ledger.map_err(|_| "a thread has panicked")?;
    ledger.failure.take().map_or(Ok(ledger), Err)
}

struct Cluster {
    history: History,
    zookeeper: Option<Arc<MemoryZooKeeper>>,
    broker: Arc<ModelBroker>,
    /// Never held across a point where the thread can change.
    ledger: Arc<Mutex<Ledger>>,
    /// By the number of the process.
    workers: Vec<Arc<Worker>>,
    /// When each topic was last deleted.
    deleted: BTreeMap<&'static str, Instant>,
}

impl Cluster {
    fn new(history: History) -> Self {
        let ledger = Arc::new(Mutex::new(Ledger::new(&history)));
        let broker = Arc::new(ModelBroker::new(&history, &ledger));
        BROKER.set(Some(broker.clone()));
        let zookeeper = history.has_zookeeper.then(MemoryZooKeeper::new);
        if let Some(zookeeper) = &zookeeper {
            let (ledger, seen) = (Arc::clone(&ledger), Mutex::default());
            zookeeper.observe(move |it| record_commits(it, &mut seen.lock(), &mut ledger.lock()));
            let registration = r#"{"version":5,"host":"memory","port":9092}"#;
            zookeeper.with(|server| server.put("/brokers/ids/0", registration));
        }
        let mut cluster = Self {
            history: history.clone(),
            zookeeper,
            broker,
            ledger,
            workers: Vec::new(),
            deleted: BTreeMap::new(),
        };
        for name in history.names() {
            cluster.create(name, history.partitions, history.messages);
        }
        cluster
    }

    fn apply(&mut self, step: Step) {
        log::trace!("{step:?}");
        let millis = Duration::from_millis;
        match step {
            Step::Join(member) => self.join(member),
            Step::Leave(member) => self.with(member, Worker::leave),
            Step::Consume(member, count) => self.with(member, |it| it.state.lock().credit += count),
            Step::Commit(member) => self.with(member, |it| it.state.lock().wants_commit = true),
            Step::Crash(member) => self.disturb(member, |it| self.crash(it)),
            Step::Process(member, time) => self.disturb(member, |it| {
                let mut state = it.state.lock();
                (state.credit, state.work) = (state.credit + 1, millis(time));
            }),
            Step::Arm(member, trap) => self.disturb(member, |it| {
                self.in_zookeeper(|server| server.arm(it.process, trap));
            }),
            Step::Break(member, api, fault) => self.disturb(member, |it| {
                self.broker
                    .faults
                    .lock()
                    .traps
                    .push((it.process, api, fault));
            }),
            Step::Disconnect {
                member,
                silence,
                outage,
            } => self.disturb(member, |it| self.disconnect(it.process, silence, outage)),
            Step::Delete(name) => self.delete(name),
            Step::Create(name, partitions, messages) => self.create(name, partitions, messages),
            Step::AddPartition(name) => self.change(name, |topics| {
                let log = Log::new(self.history.messages);
                topics.find_mut(name).map(|it| it.logs.push(log))
            }),
            Step::Append(name, partition) => self.change_log(name, partition, |it| it.end += 1),
            Step::Trim(name, partition, count) => {
                self.change_log(name, partition, |it| {
                    it.start = it.end.min(it.start + count)
                });
            }
            Step::WriteDuringLookups(count) => self.broker.faults.lock().writes = count,
            Step::FailLookups(count) => self.broker.faults.lock().refusals = count,
            Step::Wait(time) => self.wait(millis(time)),
        }
    }

    /// Ends the faults, lets the workers end, starts the later runs, and shuts all down.
    fn finish(mut self) -> Ledger {
        // The last steps may have caused requests that a fault waits for.
        self.wait(Duration::from_millis(1));
        let mut faults = self.broker.faults.lock();
        let has_traps = !std::mem::take(&mut faults.traps).is_empty();
        faults.refusals = 0;
        let outages = faults.outages.values().map(|it| it.1);
        let back = outages.filter(|it| *it < now() + SETTLE_LIMIT).max();
        drop(faults);
        let is_armed = self.in_zookeeper(Server::disarm) == Some(true);
        self.ledger.lock().has_unused_faults = has_traps || is_armed;
        self.wait(back.map_or(Duration::ZERO, |it| it.saturating_duration_since(now())));
        if self.live().next().is_none() {
            self.join(0);
        }
        self.settle();
        for run in 0..self.history.later_runs {
            self.pass_days();
            self.join(MEMBERS + run);
            self.settle();
        }
        self.live().for_each(Worker::leave);
        if !self.wait_until(|it| it.state.lock().running == 0) {
            self.ledger
                .lock()
                .fail(String::from("end: a shutdown hangs"));
            self.workers.iter().for_each(|it| self.crash(it));
            self.wait_until(|it| it.state.lock().running == 0);
        }
        self.workers.iter().for_each(|it| it.join());
        std::mem::replace(&mut self.ledger.lock(), Ledger::new(&self.history))
    }

    /// Lets all workers read to the end.
    fn settle(&self) {
        log::trace!("the faults end");
        self.ledger.lock().calm_since = Some(now());
        self.live()
            .for_each(|it| it.state.lock().credit = usize::MAX);
        if !self.wait_until(|it| it.state.lock().has_ended) {
            let states = Vec::from_iter(self.live().map(|it| it.describe()));
            self.ledger
                .lock()
                .fail(format!("end: a stream hangs: {states:?}"));
        }
    }

    /// Lets four days pass after a success. A job that runs so often must keep its offsets.
    fn pass_days(&self) {
        let has_succeeded = self.ledger.lock().workers.last().unwrap().has_succeeded;
        // The last worker may still be leaving.
        self.wait(Duration::from_millis(10));
        if has_succeeded && self.broker.coordinator.expires_after(4) {
            let failure = "expiry: the broker deletes the offsets four days after a success";
            self.ledger.lock().fail(failure.to_owned());
        }
    }

    /// Returns `false` unless each worker `is_done` within the limit.
    fn wait_until(&self, is_done: fn(&Arc<Worker>) -> bool) -> bool {
        let end = now() + SETTLE_LIMIT;
        while !self.workers.iter().all(is_done) && now() < end {
            self.wait(Duration::from_millis(100));
        }
        self.workers.iter().all(is_done)
    }

    fn wait(&self, time: Duration) {
        match &self.zookeeper {
            Some(zookeeper) => zookeeper.run_for(time),
            None => sleep(time),
        }
    }

    fn join(&mut self, member: usize) {
        if !self.live().any(|it| it.member == member) {
            let worker =
                Worker::start(member, &self.history, self.zookeeper.as_ref(), &self.ledger);
            self.workers.push(worker);
        }
    }

    fn crash(&self, worker: &Arc<Worker>) {
        let never = now() + FOREVER;
        let outage = (worker.process, (never, never));
        self.broker.faults.lock().outages.extend([outage]);
        worker.crash();
    }

    fn disconnect(&self, process: usize, silence: u64, outage: u64) {
        let in_zookeeper = self.in_zookeeper(|server| server.disconnect(process, silence, outage));
        if in_zookeeper.is_none() {
            let noticed = now() + Duration::from_millis(silence);
            let outage = (noticed, noticed + Duration::from_millis(outage));
            self.broker.faults.lock().outages.insert(process, outage);
        }
    }

    fn create(&mut self, name: &'static str, partitions: usize, messages: i64) {
        if let Some(deleted) = self.deleted.remove(name) {
            let due = deleted + self.history.replacement_time();
            self.wait(due.saturating_duration_since(now()));
        }
        self.change(name, |topics| {
            let is_missing = topics.find(name).is_none();
            is_missing.then(|| topics.create(name, partitions, messages))
        });
    }

    fn delete(&mut self, name: &'static str) {
        self.change(name, |topics| {
            self.broker.coordinator.delete_offsets(name);
            topics.find_mut(name).map(|it| it.is_deleted = true)
        });
        self.deleted.insert(name, now());
    }

    fn change_log(&self, name: &str, partition: usize, change: impl FnOnce(&mut Log)) {
        self.change(name, |topics| {
            change(topics.log_mut(name, partition)?);
            // ZooKeeper knows nothing of the messages.
            None
        });
    }

    /// Changes a topic, and also its node if `change` returns `Some`.
    fn change(&self, name: &str, change: impl FnOnce(&mut Topics) -> Option<()>) {
        let is_starting = |it: &&Arc<Worker>| self.ledger.lock().workers[it.process].last.is_none();
        for worker in self.workers.iter().filter(is_starting) {
            if worker.has_ends() {
                let ledger = &mut *self.ledger.lock();
                ledger.workers[worker.process].last = Some(ledger.topics.clone());
            }
        }
        let mut ledger = self.ledger.lock();
        if change(&mut ledger.topics).is_none() {
            return;
        }
        let count = ledger.topics.find(name).map(|it| it.logs.len());
        drop(ledger);
        let path = format!("/brokers/topics/{name}");
        self.in_zookeeper(|server| match count {
            None => server.delete(&path),
            Some(count) => {
                let partitions = Vec::from_iter((0..count).map(|it| format!(r#""{it}":[0]"#)));
                server.put(
                    &path,
                    &format!(r#"{{"partitions":{{{}}}}}"#, partitions.join(",")),
                );
            }
        });
    }

    fn in_zookeeper<T>(&self, action: impl FnOnce(&mut Server) -> T) -> Option<T> {
        self.zookeeper.as_ref().map(|it| it.with(action))
    }

    /// As [`with`](Self::with), for a step that can cause repetitions.
    fn disturb(&self, member: usize, action: impl Fn(&Arc<Worker>)) {
        self.ledger.lock().is_disturbed = true;
        self.with(member, action);
    }

    fn with(&self, member: usize, action: impl Fn(&Arc<Worker>)) {
        self.live()
            .filter(|it| it.member == member)
            .for_each(action);
    }

    fn live(&self) -> impl Iterator<Item = &Arc<Worker>> {
        self.workers.iter().filter(|it| !it.state.lock().is_leaving)
    }
}

/// The path of each offset, and the last transaction that has written it.
type SeenCommits = BTreeMap<(&'static str, usize), (String, Option<i64>)>;

/// Passes the offset that the last request has written to the ledger.
fn record_commits(server: &Server, seen: &mut SeenCommits, ledger: &mut Ledger) {
    for topic in ledger.topics.existing() {
        for partition in 0..topic.logs.len() {
            let path = || format!("/consumers/group/offsets/{}/{partition}", topic.name);
            seen.entry((topic.name, partition))
                .or_insert_with(|| (path(), None));
        }
    }
    for ((name, partition), (path, last)) in seen {
        if std::mem::replace(last, server.modified(path)) != *last {
            let offset = server.node(path).map(|(data, _)| data.parse().unwrap());
            ledger.store(server.last_peer, name, *partition, offset);
        }
    }
}

//! Runs the steps of a history of jobs.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::tests::connector_checker::history::{History, PowerCut, Step};
use crate::tests::connector_checker::requests::Requests;
use crate::tests::connector_checker::rules::Ledger;
use crate::tests::connector_checker::servers::Servers;
use crate::tests::connector_checker::topics::number;
use crate::tests::connector_checker::worker::Worker;
use crate::tests::group_checker::MEMBERS;
use crate::tests::kit::UNMARKED_REGISTRATION;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::{
    FOREVER, NetworkFault, Route, StartPhase, network, now, simulate_seed, sleep, wait_for,
};
use crate::zk::tests::in_memory::Server;

/// Runs a history in the order of threads that `seed` chooses. Fails with the first broken rule.
pub(super) fn run(history: &History, seed: u64) -> Result<Ledger, String> {
    let history = history.clone();
    let body = move || {
        let mut cluster = Cluster::new(history.clone());
        history.steps.iter().for_each(|step| cluster.apply(*step));
        cluster.finish()
    };
    let mut ledger = None;
    let warnings = warnings_of(|| {
        ledger = catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, body))).ok();
    });
    let mut ledger = ledger.ok_or("a thread has panicked")?;
    ledger.check_alarms(&warnings);
    ledger.failure.take().map_or(Ok(ledger), Err)
}

struct Cluster {
    history: History,
    servers: Arc<Servers>,
    requests: Arc<Requests>,
    /// Never held across a point where the thread can change.
    ledger: Arc<Mutex<Ledger>>,
    /// By the number of the process.
    workers: Vec<Arc<Worker>>,
    /// When each topic was last deleted.
    deleted: BTreeMap<&'static str, Instant>,
    /// When the last fault of a worker's network ends.
    healed: Instant,
    /// Until when the workers may still replace forgotten connections.
    reconnected: Instant,
}

impl Cluster {
    fn new(history: History) -> Self {
        let servers = Arc::new(Servers::start(&history));
        servers.set_quota(history.load.and_then(|it| it.quota));
        if let Some(load) = history.load.filter(|it| it.excess > 0) {
            servers.set_excess(load.excess);
        }
        let mut cluster = Self {
            history: history.clone(),
            requests: Requests::observe(&servers),
            ledger: Arc::clone(&servers.ledger),
            servers,
            healed: now(),
            reconnected: now(),
            workers: Vec::new(),
            deleted: BTreeMap::new(),
        };
        for name in history.names() {
            cluster.create(name, history.partitions_of(name), history.messages);
        }
        if history.has_unmarked_member {
            let path = "/consumers/group/ids/group_jvm";
            cluster.in_zookeeper(|server| server.occupy(path, UNMARKED_REGISTRATION));
        }
        cluster
    }

    fn apply(&mut self, step: Step) {
        log::debug!("{step:?}");
        let layout = self.history.layout;
        let millis = |time| layout.time(time);
        match step {
            Step::Join(member) => self.join(member),
            Step::Leave(member) => self.with(member, Worker::leave),
            Step::ReachLimit(member) => self.with(member, Worker::reach_limit),
            Step::Consume(member, count) => self.with(member, |it| it.state.lock().credit += count),
            Step::Commit(member) => self.with(member, |it| it.state.lock().wants_commit = true),
            Step::Buffer(member, stream, step) => self.with(member, |it| {
                it.state.lock().buffer_steps.push((stream, step));
            }),
            Step::Crash(member) => self.disturb(member, |it| self.crash(it)),
            Step::Process(member, time) => self.disturb(member, |it| {
                let mut state = it.state.lock();
                (state.credit, state.work) = (state.credit + 1, millis(time));
            }),
            Step::Hold(member, reaction) => self.disturb(member, |it| {
                let mut state = it.state.lock();
                (state.credit, state.reaction) = (state.credit + 1, Some(reaction));
            }),
            Step::Arm(member, trap) => self.disturb(member, |it| {
                self.in_zookeeper(|server| server.arm(it.process, trap));
            }),
            Step::Break(member, api, fault) => self.disturb(member, |it| {
                self.requests
                    .faults
                    .lock()
                    .traps
                    .push((it.process, api, fault));
            }),
            Step::Disconnect {
                member,
                silence,
                outage,
            } => self.disconnect(member, silence, outage),
            Step::Delete(name) => self.delete(name),
            Step::Create(name, partitions, messages) => self.create(name, partitions, messages),
            Step::AddPartition(name) => self.change().add_partition(name, self.history.messages),
            Step::Append(name, partition) => self.change().append(name, partition),
            Step::Trim(name, partition, count) => self.trim(name, partition, count),
            Step::WriteDuringLookups(count) => self.requests.faults.lock().writes = count,
            Step::FailLookups(count) => self.requests.faults.lock().refusals = count,
            Step::MoveLeader(name, partition) => {
                if name == OFFSETS_TOPIC {
                    self.ledger.lock().on_outage();
                }
                self.servers.move_leader(name, partition);
            }
            Step::Fail(broker, outage) => {
                self.ledger.lock().on_outage();
                self.servers.fail(broker, outage);
            }
            Step::Recover => self.servers.recover(),
            Step::PowerCut(cut) => self.cut_power(cut),
            Step::Deny(right, name) => self.servers.deny(right, name),
            Step::Forget => self.forget(),
            Step::CloseNext => {
                self.on_lost_connections();
                network(|it| it.disturb(Route::All, NetworkFault::Close(1), FOREVER));
            }
            Step::SilenceAddress if layout.addresses > 1 => {
                self.ledger.lock().on_outage();
                network(|it| {
                    it.disturb(self.servers.first_address, NetworkFault::Silence, FOREVER)
                });
            }
            Step::SilenceAddress => {}
            Step::Distance(broker) => self.servers.move_away(broker),
            Step::Fill => self.change().fill(),
            Step::Watch => self.watch(),
            Step::Wait(time) => sleep(millis(time)),
        }
    }

    /// Ends the faults of requests, lets the workers end, starts the later runs, and shuts all down.
    ///
    /// The outage of a broker or an address stays, unless the workers cannot do without that broker.
    fn finish(mut self) -> Ledger {
        // The last steps may have caused requests that a fault waits for.
        sleep(Duration::from_millis(1));
        let mut faults = self.requests.faults.lock();
        let has_traps = !std::mem::take(&mut faults.traps).is_empty();
        faults.refusals = 0;
        drop(faults);
        let is_armed = self.in_zookeeper(Server::disarm) == Some(true);
        self.ledger.lock().has_unused_faults = has_traps || is_armed;
        network(|it| (it.heal(Route::All), it.link = None));
        self.servers.set_quota(None);
        self.servers.grant();
        let is_needed =
            |partition: &TopicPartition| self.history.is_job || partition.topic() == OFFSETS_TOPIC;
        if self.servers.by_reach().1.iter().any(is_needed) {
            self.servers.recover();
        }
        sleep(self.healed - now());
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
        if let Some(fault) = self.history.bad_part {
            self.run_during(fault);
        }
        if !self.wait_until(|it| it.state.lock().running == 0) {
            self.ledger
                .lock()
                .fail(String::from("end: a shutdown hangs"));
            self.workers.iter().for_each(|it| self.crash(it));
            self.wait_until(|it| it.state.lock().running == 0);
        }
        self.workers.iter().for_each(|it| it.join());
        // Each step of a thread has drawn a number.
        self.ledger.lock().fingerprint = crate::sync::random();
        std::mem::replace(&mut self.ledger.lock(), Ledger::new(&self.history))
    }

    /// Writes to all partitions, and runs one worker while `fault` keeps it from some of them.
    fn run_during(&mut self, fault: Step) {
        self.wait_until(|it| it.state.lock().running == 0);
        self.requests.faults.lock().writes = 0;
        self.servers.recover();
        for name in self.history.names() {
            self.create(name, 1, 0);
        }
        let (mut all, _) = self.servers.by_reach();
        all.retain(|partition| partition.topic() != OFFSETS_TOPIC);
        all.iter()
            .for_each(|partition| self.servers.append(partition.topic(), number(partition)));
        self.apply(fault);
        let (_, mut bad) = self.servers.by_reach();
        let mut cause = "broker kafka:";
        if let Step::Deny(_, name) = fault {
            bad.extend(all.iter().filter(|it| it.topic() == name).cloned());
            cause = "grant READ";
        }
        if bad
            .iter()
            .any(|partition| partition.topic() == OFFSETS_TOPIC)
            || bad.len() == all.len()
        {
            return;
        }
        self.ledger.lock().calm_since = None;
        self.join(2 * MEMBERS);
        self.apply(Step::Consume(2 * MEMBERS, usize::MAX));
        self.wait_until(|it| it.state.lock().has_ended);
        self.ledger.lock().check_parts(&all, &bad, cause);
        self.live().for_each(Worker::leave);
    }

    /// Lets the first worker read its backlog while the faults last.
    fn watch(&self) {
        let started = now() + self.history.layout.recovery();
        let reads = |it: &&Arc<Worker>| it.state.lock().credit > 0;
        let Some(worker) = self.live().find(reads) else {
            return;
        };
        while !worker.has_started() && now() < started {
            sleep(Duration::from_millis(100));
        }
        let (since, (mut healthy, _)) = (now(), self.servers.by_reach());
        healthy.retain(|topic_partition| topic_partition.topic() != OFFSETS_TOPIC);
        healthy.retain(|topic_partition| {
            !self.ledger.lock().denied.contains(&topic_partition.topic())
        });
        let load = self.history.load.unwrap();
        let quiet = healthy.iter().filter(|it| load.is_quiet(it.topic()));
        let mut quiet = quiet.cycle();
        while self.ledger.lock().check_shares(&healthy, since) {
            // A plain member has no ends, and would have to read all these messages too.
            if load.is_written && worker.has_ends() {
                healthy
                    .iter()
                    .for_each(|topic_partition| self.change().append_short(topic_partition));
            } else if load.is_written
                && let Some(partition) = quiet.next()
            {
                self.change().append_short(partition);
            }
            sleep(Duration::from_millis(250));
        }
        self.ledger.lock().check_costs();
    }

    /// Lets all workers read to the end.
    fn settle(&mut self) {
        log::debug!("the faults end");
        self.ledger.lock().calm_since = Some(now());
        self.live()
            .for_each(|it| it.state.lock().credit = usize::MAX);
        if !self.history.is_job {
            self.await_flow();
            if self.history.layout.is_far() && !self.ledger.lock().had_outage {
                // The leases must outlast a session.
                sleep(self.history.layout.time(1500));
            }
        } else if !self.wait_until(|it| it.state.lock().has_ended) {
            let states = Vec::from_iter(self.live().map(|it| it.describe()));
            self.ledger
                .lock()
                .fail(format!("end: a stream hangs: {states:?}"));
        }
    }

    /// Writes to each partition with a reachable leader, and waits until the members have read it to its end.
    fn await_flow(&mut self) {
        let (mut waiting, _) = self.servers.by_reach();
        waiting.retain(|partition| partition.topic() != OFFSETS_TOPIC);
        waiting
            .iter()
            .for_each(|partition| self.servers.append(partition.topic(), number(partition)));
        let end = now() + self.history.layout.recovery();
        while !waiting.is_empty() && now() < end {
            // A start can fail in an outage.
            if self.live().next().is_none() {
                self.join(0);
                self.apply(Step::Consume(0, usize::MAX));
            }
            sleep(self.history.layout.time(100));
            waiting.retain(|partition| {
                self.ledger
                    .lock()
                    .topics
                    .log(partition)
                    .unwrap()
                    .has_backlog()
            });
        }
        if let Some(partition) = waiting.first() {
            let states = Vec::from_iter(self.live().map(|it| it.describe()));
            self.ledger
                .lock()
                .fail(format!("flow: {partition} stalls: {states:?}"));
        }
    }

    /// Lets four days pass after a success. A job that runs so often must keep its offsets.
    fn pass_days(&self) {
        let has_succeeded = self.ledger.lock().workers.last().unwrap().has_succeeded;
        // The last worker may still be leaving.
        sleep(Duration::from_millis(10));
        if has_succeeded && self.servers.expires_after(4) {
            let failure = "expiry: the broker deletes the offsets four days after a success";
            self.ledger.lock().fail(failure.to_owned());
        }
    }

    /// Returns `false` unless each worker `is_done` within the limit.
    fn wait_until(&self, is_done: fn(&Arc<Worker>) -> bool) -> bool {
        let end = now() + 4 * self.history.layout.recovery();
        while !self.workers.iter().all(is_done) && now() < end {
            sleep(self.history.layout.time(100));
        }
        self.workers.iter().all(is_done)
    }

    fn trim(&mut self, name: &'static str, partition: usize, count: i64) {
        let mut members = Vec::from_iter(self.workers.iter().filter(|it| it.has_started()));
        members.retain(|worker| {
            let state = worker.state.lock();
            !state.is_leaving && !state.has_ended
        });
        let processes = Vec::from_iter(members.iter().map(|it| it.process));
        self.ledger.lock().on_members(&processes);
        self.change().trim(name, partition, count);
    }

    fn join(&mut self, member: usize) {
        if !self.live().any(|it| it.member == member) {
            self.workers
                .push(Worker::start(member, &self.history, &self.servers));
            // ZooKeeper numbers its clients in the order of their arrival.
            let has_session = || self.servers.cluster.sessions.clients() == self.workers.len();
            wait_for(None, || !self.history.has_zookeeper || has_session());
        }
    }

    fn crash(&self, worker: &Arc<Worker>) {
        cut_off(worker.process, None, FOREVER);
        worker.state.lock().has_crashed = true;
        self.in_zookeeper(|server| server.crash(worker.process));
        worker.leave();
    }

    fn disconnect(&mut self, member: usize, silence: u64, outage: u64) {
        let layout = self.history.layout;
        let time = layout.time(silence + outage);
        self.disturb(member, |it| {
            let (process, pace) = (it.process, layout.pace);
            self.in_zookeeper(|server| server.disconnect(process, silence * pace, outage * pace))
                .unwrap_or_else(|| cut_off(process, Some(layout.time(silence)), time));
        });
        if !self.history.has_zookeeper {
            self.healed = self.healed.max(now() + time);
        }
    }

    fn cut_power(&mut self, cut: PowerCut) {
        // A worker that has not listed its topics yet would fail, or get a partial list.
        self.wait_until(|it| it.has_started() || it.state.lock().has_ended);
        self.ledger.lock().on_outage();
        let (layout, servers) = (self.history.layout, Arc::clone(&self.servers));
        servers.cluster.cut_power();
        sleep(layout.time(cut.outage));
        // Without ZooKeeper, a missing topic counts as deleted if others exist; see docs/reference/losses.md.
        let would_lose_topic =
            !self.history.has_zookeeper && !servers.has_replica_of_each_topic(cut.first);
        for phase in StartPhase::ALL {
            if phase == StartPhase::OwnPartitions && would_lose_topic {
                break;
            }
            servers.cluster.start_alone(cut.first, phase);
            if let Some(member) = cut.joins
                && phase == StartPhase::OwnPartitions
                && servers.skips_a_partition_of_each_topic(cut.first)
            {
                self.join(member);
            }
            sleep(layout.time(cut.phase));
        }
        servers.cluster.finish_start();
    }

    fn forget(&mut self) {
        self.on_lost_connections();
        network(|it| it.cut(Route::All, None));
    }

    /// A second loss within one session counts as an outage.
    fn on_lost_connections(&mut self) {
        let mut ledger = self.ledger.lock();
        ledger.is_disturbed = true;
        if now()
            < std::mem::replace(
                &mut self.reconnected,
                now() + self.history.layout.time(1500),
            )
        {
            ledger.on_outage();
        }
    }

    fn create(&mut self, name: &'static str, partitions: usize, messages: i64) {
        if let Some(deleted) = self.deleted.remove(name) {
            sleep(deleted + self.history.replacement_time() - now());
        }
        self.change().create(name, partitions, messages);
    }

    fn delete(&mut self, name: &'static str) {
        self.change().delete(name);
        self.deleted.insert(name, now());
    }

    /// Prepares a change of the topics: notes their state for each worker that has got its ends since the last one.
    fn change(&self) -> &Servers {
        let is_starting = |it: &&Arc<Worker>| self.ledger.lock().workers[it.process].last.is_none();
        for worker in self.workers.iter().filter(is_starting) {
            if worker.has_ends() {
                let ledger = &mut *self.ledger.lock();
                ledger.workers[worker.process].last = Some(ledger.topics.clone());
            }
        }
        &self.servers
    }

    fn in_zookeeper<T>(&self, action: impl FnOnce(&mut Server) -> T) -> Option<T> {
        self.history
            .has_zookeeper
            .then(|| self.servers.cluster.sessions.with(action))
    }

    /// As [`with`](Self::with), for a step that can cause repetitions and end a lease.
    fn disturb(&self, member: usize, action: impl Fn(&Arc<Worker>)) {
        self.with(member, |worker| {
            self.ledger.lock().on_outage();
            action(worker);
        });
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

/// Drops the connections of a process to all brokers, and closes its new ones for `time`.
fn cut_off(process: usize, silence: Option<Duration>, time: Duration) {
    network(|it| {
        it.cut(Route::From(process), silence);
        it.disturb(Route::From(process), NetworkFault::Close(usize::MAX), time);
    });
}

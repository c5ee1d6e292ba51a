//! Runs the steps of a history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use crate::config::{OffsetsStorage, PartitionAssignmentStrategy};
use crate::monitoring::ConnectorState;
use crate::runtime::JoinHandle;
use crate::tests::handover_checker::history::{Call, History, NAMES, PARTITIONS, Program, Step};
use crate::tests::handover_checker::program::{self, Ledger};
use crate::tests::handover_checker::rules::{Facts, Registered, Watched};
use crate::tests::kit::*;
use crate::tests::search::search;
use crate::tests::simulator::simulate_seed;

/// The time between two checks of the members.
const TICK: Duration = millis(100);

/// The time after a fault in which members can still recover from it, or retry a commit.
const AFTERMATH: Duration = seconds(12);

#[test]
fn random_handovers_keep_the_rules() {
    search(30, History::random, |it| &mut it.steps, failure);
}

#[test]
fn random_handovers_in_outages_keep_the_rules() {
    search(30, History::with_outages, |it| &mut it.steps, failure);
}

fn failure(history: &History, seed: u64) -> Option<String> {
    let history = history.clone();
    simulate_seed(seed, move || {
        let mut group = Group::new(&history);
        history.steps.iter().for_each(|it| group.apply(*it));
        group.finish()
    })
}

struct Group<'a> {
    history: &'a History,
    cluster: SimulatedCluster,
    ledger: Arc<Mutex<Ledger>>,
    registered: Arc<Mutex<Vec<(Instant, Registered)>>>,
    /// The running members, by the index of their name.
    members: BTreeMap<usize, Watched>,
    /// The last connector of each name, which can still be shutting down.
    last: BTreeMap<usize, ConsumerConnector>,
    /// The number of connectors so far, each of which is one client of ZooKeeper.
    starts: usize,
    unmarked_session: Option<i64>,
    calm_from: Instant,
    /// The number of messages in each partition.
    ends: BTreeMap<i32, i64>,
    threads: Vec<JoinHandle<()>>,
}

impl<'a> Group<'a> {
    fn new(history: &'a History) -> Self {
        let builder = modern().version(BrokerVersion::V2_3);
        let builder = builder
            .topic(TOPIC, PARTITIONS, 1)
            .topic("__consumer_offsets", 1, 1);
        let cluster = SimulatedCluster::start(builder);
        network(|it| it.round_trip = millis(2));
        let registered = Arc::new(Mutex::new(vec![(now(), Registered::default())]));
        let changes = Arc::clone(&registered);
        cluster.sessions.observe(move |server| {
            let (mut changes, present) = (changes.lock(), Registered::read(server));
            if changes.last().is_some_and(|it| it.1 != present) {
                changes.push((now(), present));
            }
        });
        Self {
            history,
            cluster,
            ledger: Arc::default(),
            registered,
            members: BTreeMap::new(),
            last: BTreeMap::new(),
            starts: 0,
            unmarked_session: None,
            calm_from: now(),
            ends: BTreeMap::new(),
            threads: Vec::new(),
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Toggle(index) => match self.members.remove(&index) {
                Some(member) => self.shut_down(member),
                None => self.start_member(index),
            },
            Step::ToggleUnmarked => self.toggle_unmarked(),
            Step::Write => (0..PARTITIONS).for_each(|it| self.write(it, None)),
            Step::WriteSlow(partition, time) => self.write(partition, Some(time)),
            Step::Wait(time) => self.watch(time),
            Step::Outage(index, time) => {
                if let Some(member) = self.members.get(&index) {
                    let outage = time.as_millis().try_into().unwrap();
                    self.cluster
                        .sessions
                        .with(|it| it.disconnect(member.start, 0, outage));
                    self.allow_overlap(time);
                    self.disturb(time);
                }
            }
            Step::RefuseCommits(time) if self.history.has_offsets_in_kafka => {
                self.threads.push(spawn(move || {
                    let _refusal = refuse_commits();
                    sleep(time);
                }));
                self.disturb(time);
            }
            Step::RefuseCommits(_) => {}
        }
    }

    fn start_member(&mut self, index: usize) {
        // The id is taken until the shutdown of the earlier member has ended.
        let is_taken = |it: &ConsumerConnector| it.state() != ConnectorState::ShutDown;
        if self.last.get(&index).is_some_and(is_taken) {
            return;
        }
        let mut config = named(self.cluster.consumer_config(GROUP), NAMES[index]);
        if self.history.is_round_robin {
            config = config.partition_assignment_strategy(PartitionAssignmentStrategy::RoundRobin);
        }
        if self.history.has_offsets_in_kafka {
            config = config
                .offsets_storage(OffsetsStorage::Kafka)
                .offsets_channel_backoff(seconds(2))
                .dual_commit_enabled(false);
        }
        assert_eq!(self.cluster.sessions.clients(), self.starts);
        let connector = if self.history.programs[index].has_listener {
            connect_with_listener(config)
        } else {
            connect(config)
        };
        let start = self.starts;
        self.starts += 1;
        self.last.insert(index, connector.clone());
        self.members
            .insert(index, Watched::new(connector.clone(), index, start));
        let program = Program {
            streams: self.history.streams(index),
            ..self.history.programs[index]
        };
        let ledger = Arc::clone(&self.ledger);
        self.threads.push(spawn(move || {
            program::run(&connector, program, start, &ledger, &Arc::new(()))
        }));
    }

    fn shut_down(&mut self, member: Watched) {
        if self.history.programs[member.index].call == Call::Loop {
            self.ledger.lock().ending_loops.insert(member.start);
        }
        self.threads
            .push(spawn(move || member.connector.shutdown()));
    }

    fn toggle_unmarked(&mut self) {
        let sessions = &self.cluster.sessions;
        self.unmarked_session = match self.unmarked_session {
            None => sessions.with(|it| it.occupy(&id_path("jvm"), UNMARKED_REGISTRATION)),
            Some(session) => {
                sessions.with(|it| it.end_session(session));
                // After a failed assignment, the next attempt can wait for `rebalance.backoff.ms`.
                self.calm_from = self.calm_from.max(now() + seconds(2));
                None
            }
        };
        self.allow_overlap(Duration::ZERO);
    }

    fn write(&mut self, partition: i32, slow: Option<Duration>) {
        let end = self.ends.entry(partition).or_default();
        self.ledger
            .lock()
            .slow
            .extend(slow.map(|it| ((partition, *end), it)));
        *end += 1;
        self.cluster.produce(TOPIC, partition, ["0"]).unwrap();
    }

    /// Records a fault that lasts for `time`, and can delay the members and fail their commits.
    fn disturb(&mut self, time: Duration) {
        self.calm_from = self.calm_from.max(now() + time + AFTERMATH);
        self.ledger.lock().may_repeat = true;
    }

    /// Records that for `time`, a partition can move away from a running handler.
    fn allow_overlap(&self, time: Duration) {
        let mut ledger = self.ledger.lock();
        ledger.may_overlap_until = ledger.may_overlap_until.max(Some(now() + time + AFTERMATH));
        ledger.may_repeat = true;
    }

    /// Checks the members while `time` passes.
    fn watch(&mut self, time: Duration) {
        let end = now() + time;
        while now() < end {
            if self.unmarked_session.is_some() {
                self.allow_overlap(TICK);
            }
            sleep(TICK.min(end - now()));
            let registered = self.registered.lock().clone();
            let facts = Facts {
                history: self.history,
                cluster: &self.cluster,
                registered: &registered,
                is_calm: now() >= self.calm_from,
            };
            let mut checks = self
                .members
                .values_mut()
                .map(|it| it.check(&facts, &self.ledger));
            if let Some(failure) = checks.find_map(Result::err) {
                self.ledger.lock().fail(failure);
            }
            self.check_stored();
        }
    }

    /// Checks the rule `ahead`, with the offsets that the owners know as stored.
    fn check_stored(&self) {
        for owned in self.members.values().map(Watched::owned) {
            for info in owned.infos() {
                let stored = info.with_state(|it| it.commits.stored()).unwrap_or(0);
                let (mut ledger, partition) =
                    (self.ledger.lock(), info.topic_partition().partition());
                if let Some(open) =
                    (0..stored).find(|it| !ledger.finished.contains_key(&(partition, *it)))
                {
                    ledger.fail(format!(
                        "ahead: partition {partition} is at {stored}, after the unfinished {open}"
                    ));
                }
            }
        }
    }

    /// Ends the faults, checks the last two rules, and returns the first broken rule of the history.
    fn finish(mut self) -> Option<String> {
        if self.unmarked_session.is_some() {
            self.toggle_unmarked();
        }
        let end = now() + seconds(120);
        while !self.is_settled() && now() < end {
            if self.members.is_empty() {
                self.start_member(0);
            }
            self.watch(5 * TICK);
        }
        let outcome = if self.is_settled() {
            self.check_commits()
        } else {
            let states = Vec::from_iter(self.members.values().map(|it| it.connector.state()));
            let finished = self.ledger.lock().finished.len();
            Err(format!(
                "end: {finished} of {:?} are finished: {states:?}",
                self.ends
            ))
        };
        self.members.values().for_each(|it| it.connector.shutdown());
        self.threads.into_iter().for_each(|it| it.join().unwrap());
        self.ledger.lock().failure.take().or(outcome.err())
    }

    fn is_settled(&self) -> bool {
        let present = self.registered.lock().last().unwrap().1;
        let owners = self.members.values().flat_map(|it| it.owned().threads());
        now() + AFTERMATH >= self.calm_from
            && self.ledger.lock().finished.len()
                == usize::try_from(self.ends.values().sum::<i64>()).unwrap()
            && present.assignment(self.history) == Some(owners.collect())
            && self
                .members
                .values()
                .all(|it| it.connector.stats().is_consuming)
            && !self.members.is_empty()
    }

    /// Lets an operator lower all offsets in ZooKeeper, and the members then commit a further message.
    fn check_commits(&mut self) -> Result<(), String> {
        if self.history.has_offsets_in_kafka {
            return Ok(());
        }
        for partition in 0..PARTITIONS {
            let path = offset_path(GROUP, TOPIC, partition);
            self.cluster.sessions.with(|it| it.put(&path, "-1"));
        }
        let overwritten = |group: &Self| -> u64 {
            group
                .members
                .values()
                .map(|it| it.connector.stats().offsets_overwritten)
                .sum()
        };
        let before = overwritten(self);
        self.apply(Step::Write);
        self.watch(seconds(3));
        for member in self.members.values() {
            let committed = member.connector.commit_offsets();
            committed.map_err(|error| format!("commit: {}", error.chain()))?;
        }
        match overwritten(self) - before {
            count if count == u64::try_from(PARTITIONS).unwrap() => Ok(()),
            count => Err(format!(
                "commit: the members notice {count} changed offsets"
            )),
        }
    }
}

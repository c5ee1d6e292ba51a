//! Runs the steps of a history.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::tests::group_checker::history::{History, Step};
use crate::tests::group_checker::process::Process;
use crate::tests::group_checker::rules::{Ledger, MAX_PARTITIONS, OWNERS, TOPIC};
use crate::tests::simulator::{explore, now, sleep};
use crate::zk::tests::in_memory::MemoryZooKeeper;

/// The time in which a group must settle after the last step.
const SETTLE_LIMIT: Duration = Duration::from_secs(15);

/// Runs a history in the order of threads that `seed` chooses. Fails with the first broken rule.
pub(super) fn run(history: &History, seed: u64) -> Result<Ledger, String> {
    let history = history.clone();
    let body = move || {
        // Puts deadlines from the real clock into the past, or a seed would not repeat its order.
        sleep(Duration::from_hours(1));
        let mut group = Group::new(history.clone());
        history.steps.iter().for_each(|step| group.apply(*step));
        group.finish()
    };
    let mut ledger = catch_unwind(AssertUnwindSafe(|| explore(seed, body)))
        .map_err(|_| "a thread has panicked")?;
    ledger.failure.take().map_or(Ok(ledger), Err)
}

struct Group {
    history: History,
    zookeeper: Arc<MemoryZooKeeper>,
    /// Never held across a point where the thread can change.
    ledger: Arc<Mutex<Ledger>>,
    /// All processes in the order of their start, which is also their number on the server.
    processes: Vec<Arc<Process>>,
    /// Sessions outside the group, with their ends.
    strangers: Vec<(i64, Instant)>,
}

impl Group {
    fn new(history: History) -> Self {
        let group = Self {
            history,
            zookeeper: MemoryZooKeeper::new(),
            ledger: Arc::default(),
            processes: Vec::new(),
            strangers: Vec::new(),
        };
        let ledger = Arc::clone(&group.ledger);
        group
            .zookeeper
            .observe(move |server| ledger.lock().check(server));
        group
            .zookeeper
            .with(|server| server.put("/brokers/ids/0", ""));
        group.set_partitions(group.history.partitions);
        group
    }

    fn apply(&mut self, step: Step) {
        let zookeeper = &self.zookeeper;
        match step {
            Step::Join(member) => self.join(member),
            Step::Leave(member) => self.with(member, Process::leave),
            Step::Crash(member) => self.with(member, Process::crash),
            Step::Consume(member) => self.with(member, Process::consume),
            Step::Commit(member) => self.with(member, Process::commit),
            Step::Seek(member) => self.with(member, Process::seek),
            Step::Reset(partition) => {
                zookeeper.with(|server| self.ledger.lock().reset(partition, server));
            }
            Step::Arm(member, trap) => {
                self.with(member, |it| {
                    zookeeper.with(|server| server.arm(it.number, trap))
                });
            }
            Step::Disconnect {
                member,
                silence,
                outage,
            } => self.with(member, |it| {
                zookeeper.with(|server| server.disconnect(it.number, silence, outage));
            }),
            Step::Occupy { partition, time } => {
                let session = zookeeper.with(|it| it.occupy(OWNERS[partition], "a stranger"));
                let end = now() + Duration::from_millis(time);
                self.strangers.extend(session.map(|it| (it, end)));
            }
            Step::AddPartition => {
                let partitions = self.ledger.lock().partitions;
                self.set_partitions(MAX_PARTITIONS.min(partitions + 1));
            }
            Step::Wait(time) => self.wait(Duration::from_millis(time)),
        }
    }

    /// Ends the faults, lets the group settle, and shuts it down.
    fn finish(mut self) -> Ledger {
        // The last steps may have caused requests that a fault waits for.
        self.wait(Duration::from_millis(1));
        let has_unused_faults = self.zookeeper.with(|server| server.disarm());
        self.ledger.lock().has_unused_faults = has_unused_faults;
        if !self.wait_until(Self::has_owners) {
            let states: Vec<_> = self.live().map(|it| it.describe()).collect();
            self.ledger
                .lock()
                .fail(format!("the group does not settle: {states:?}"));
        }
        self.live().for_each(Process::consume);
        let positions = Vec::from_iter(
            self.ledger
                .lock()
                .readers
                .iter()
                .map(|it| (it.partition, it.position)),
        );
        self.live().for_each(Process::leave);
        if !self.wait_until(|group| group.processes.iter().all(|it| it.is_over())) {
            self.ledger.lock().fail(String::from("a shutdown hangs"));
            self.processes.iter().for_each(Process::crash);
        }
        self.processes.iter().for_each(|it| it.join());
        let mut ledger = std::mem::take(&mut *self.ledger.lock());
        if !self.history.is_manual {
            ledger.check_last_commits(&positions);
        }
        ledger
    }

    /// Returns whether all members consume, and every partition has an owner. Starts a member if there is none.
    fn has_owners(&mut self) -> bool {
        if self.live().next().is_none() {
            self.join(0);
        }
        let is_calm = self.zookeeper.with(|server| {
            // A suspended member has not noticed the end of its session yet.
            let readers = &self.ledger.lock().readers;
            server.is_calm() && !readers.iter().any(|it| server.is_cut_short(it.session))
        });
        let is_calm = is_calm && self.strangers.is_empty();
        let is_settled = |it: &Arc<Process>| it.is_over() || it.is_consuming();
        is_calm && self.processes.iter().all(is_settled) && self.ledger.lock().is_all_delivered()
    }

    /// Returns `false` if `is_done` is not true within the limit.
    fn wait_until(&mut self, is_done: fn(&mut Self) -> bool) -> bool {
        let (end, mut pause) = (now() + SETTLE_LIMIT, Duration::from_millis(1));
        while now() < end {
            self.wait(pause);
            if is_done(self) {
                return true;
            }
            pause = Duration::from_millis(300).min(pause * 8);
        }
        false
    }

    fn wait(&mut self, time: Duration) {
        let end = now() + time;
        self.strangers.sort_by_key(|(_, end)| *end);
        while let Some(&(session, leaves)) = self.strangers.first().filter(|it| it.1 <= end) {
            self.zookeeper.run_for(leaves - now());
            self.zookeeper.with(|server| server.end_session(session));
            self.strangers.remove(0);
        }
        self.zookeeper.run_for(end - now());
    }

    fn join(&mut self, member: usize) {
        if self.live().any(|it| it.member == member) {
            return;
        }
        let number = self.processes.len();
        let process = Process::start(member, number, &self.history, &self.zookeeper, &self.ledger);
        self.processes.push(process);
    }

    fn with(&self, member: usize, action: impl Fn(&Arc<Process>)) {
        self.live()
            .filter(|it| it.member == member)
            .for_each(action);
    }

    fn live(&self) -> impl Iterator<Item = &Arc<Process>> {
        self.processes.iter().filter(|it| it.is_live())
    }

    fn set_partitions(&self, count: usize) {
        self.ledger.lock().partitions = count;
        for number in (0..count).filter(|_| self.history.is_manual) {
            // Without its node, a partition counts as added, and starts at its first message.
            let path = format!("/brokers/topics/{TOPIC}/partitions/{number}");
            self.zookeeper.with(|server| server.put(&path, ""));
        }
        let partitions = Vec::from_iter((0..count).map(|number| format!(r#""{number}":[0]"#)));
        let node = format!(r#"{{"partitions":{{{}}}}}"#, partitions.join(","));
        self.zookeeper
            .with(|server| server.put(&format!("/brokers/topics/{TOPIC}"), &node));
    }
}

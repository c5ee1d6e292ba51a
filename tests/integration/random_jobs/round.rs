//! Takes the steps of a plan, and observes the workers and the group between them.
//!
//! One thread does both, so the history has an exact order.

use std::time::Duration;
use std::{fmt, thread};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::random_jobs::Tick;
use crate::random_jobs::log::Log;
use crate::random_jobs::plan::{Plan, Setup, Step};
use crate::random_jobs::run::Run;
use crate::random_jobs::topics::Topics;
use crate::random_jobs::worker::Worker;

/// Pause between two observations. Waits count these, so a stall of the machine does not use them up.
const PAUSE: Duration = Duration::from_millis(25);

/// Observations after which a free worker has outlasted its timers: 20 s for those of 3 s, and 45 s for those of 30 s.
const END_LIMIT: usize = 800;
const PATIENT_END_LIMIT: usize = 1800;

/// The same in ZooKeeper, where no worker gives up within a minute after a rebalance: 80 s.
const ZOOKEEPER_END_LIMIT: usize = 3200;

/// Most observations of [`Step::Settle`], and those without a change that end it.
const SETTLE_LIMIT: usize = 30;
const QUIET: usize = 3;

pub(super) struct Round<'a> {
    setup: &'a Setup,
    workers: Vec<Worker>,
    topics: Topics,
    folder: TempDir,
    now: Tick,
}

pub(super) struct History {
    pub(super) steps: Vec<(Tick, Step)>,
    pub(super) logs: Vec<Log>,
    pub(super) runs: Vec<Run>,
}

impl<'a> Round<'a> {
    pub(super) fn play(plan: &'a Plan) -> History {
        let mut round = Self {
            setup: &plan.setup,
            workers: Vec::new(),
            topics: Topics::start(plan.setup.has_zookeeper),
            folder: tempfile::tempdir().unwrap(),
            now: 0,
        };
        let mut steps = Vec::new();
        for step in &plan.steps {
            round.now += 1;
            steps.push((round.now, step.clone()));
            round.take(step);
            round.observe();
        }
        History {
            steps,
            runs: round.workers.into_iter().map(|it| it.run).collect(),
            logs: round.topics.logs,
        }
    }

    fn take(&mut self, step: &Step) {
        let now = self.now;
        match *step {
            Step::Cluster(ref change) => self.topics.apply(change, now),
            Step::Start(ref options) => {
                let run = Run::new(self.workers.len(), options.clone(), now);
                let (address, folder) = (self.topics.address(), self.folder.path());
                let worker = Worker::start(run, self.setup, &address, folder);
                self.workers.push(worker);
            }
            Step::Signal(number, signal) => self.with(number, |it| it.signal(signal)),
            Step::ReadPage(number) => self.with(number, |it| it.stdout.read_page()),
            Step::ClosePipe(number) => self.with(number, |it| it.close_pipe(now)),
            Step::Release(number) => self.with(number, Worker::release),
            Step::Pause(count) => (0..count).for_each(|_| _ = self.wait()),
            Step::Settle => self.settle(),
            Step::AwaitEnds => self.await_ends(),
        }
    }

    fn with(&mut self, number: usize, act: impl FnOnce(&mut Worker)) {
        if self.workers[number].is_running() {
            act(&mut self.workers[number]);
        }
    }

    fn settle(&mut self) {
        let mut quiet = 0;
        for _ in 0..SETTLE_LIMIT {
            if quiet == QUIET || self.running().next().is_none() {
                return;
            }
            let is_busy = self.wait() || self.running().any(|it| it.is_joining());
            quiet = if is_busy { 0 } else { quiet + 1 };
        }
    }

    fn await_ends(&mut self) {
        let (mut count, has_zookeeper) = (0, self.setup.has_zookeeper);
        while self.running().any(|it| it.is_free()) {
            self.wait();
            count += 1;
            for worker in self.running().filter(|it| it.is_free()) {
                let limit = if has_zookeeper && worker.run.uses_group() {
                    ZOOKEEPER_END_LIMIT
                } else if worker.run.options.must_succeed {
                    PATIENT_END_LIMIT
                } else {
                    END_LIMIT
                };
                if count == limit {
                    worker.run.has_hung = true;
                    worker.signal(Signal::KILL);
                }
            }
        }
    }

    fn wait(&mut self) -> bool {
        thread::sleep(PAUSE);
        self.observe()
    }

    /// Returns whether anything has changed.
    ///
    /// Exits come first and outputs last. So all commits before an exit, and all writes before a commit, are seen.
    fn observe(&mut self) -> bool {
        self.now += 1;
        let now = self.now;
        let mut running = Vec::from_iter(self.workers.iter_mut().filter(|it| it.is_running()));
        running.iter_mut().for_each(|it| it.check_exit(now));
        let mut has_changed = self.topics.observe(now);
        for worker in running {
            has_changed |= worker.observe(now);
        }
        has_changed
    }

    fn running(&mut self) -> impl Iterator<Item = &mut Worker> {
        self.workers.iter_mut().filter(|it| it.is_running())
    }
}

/// Prints the steps, commits and exits in their order.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut events = Vec::new();
        for (tick, step) in &self.steps {
            let started = self.runs.iter().find(|it| it.started == *tick);
            let worker = started.map_or_else(String::new, |it| format!("worker {}: ", it.number));
            events.push((*tick, format!("{worker}{step:?}")));
        }
        for log in &self.logs {
            for (tick, start) in &log.starts {
                events.push((*tick, format!("  {log} starts at {start}")));
            }
            for (tick, offset) in &log.commits {
                events.push((*tick, format!("  {log} is committed at {offset:?}")));
            }
        }
        for run in &self.runs {
            let (number, status, count) = (run.number, run.status, run.lines.len());
            events.push((run.ready, format!("  worker {number} has its ends")));
            let mut text = format!("  worker {number} has printed {count} lines, {status}");
            let log = run.stderr.lines();
            let log = log.filter(|it| !it.starts_with("info: property"));
            text.extend(log.map(|it| format!("\n{:10}{it}", "")));
            events.push((run.ended, text));
        }
        events.sort_by_key(|it| it.0);
        let mut events = events.iter();
        events.try_for_each(|(tick, text)| writeln!(f, "{tick:5} {text}"))
    }
}

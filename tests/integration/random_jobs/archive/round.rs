//! Takes the steps of a plan, and observes the workers and the folder between them.
//!
//! One thread does both, so the history has an exact order.

use std::num::NonZeroU32;
use std::{fmt, thread};

use kafka_zk_consumer::embedded::BrokerVersion;
use rustix::process::Signal;

use crate::kit::quick_cluster;
use crate::random_jobs::Tick;
use crate::random_jobs::archive::folder::Folder;
use crate::random_jobs::archive::plan::{Plan, Setup, Step};
use crate::random_jobs::archive::worker::Worker;
use crate::random_jobs::topics::Topics;
use crate::support::POLL;

/// Bytes per second of a connection. Without a quota, most workers would end before their first fault.
const QUOTA: Option<NonZeroU32> = NonZeroU32::new(150_000);

/// Most observations of a wait. Waits count these, so a stall of the machine does not use them up.
const FILES_LIMIT: usize = 60;
const END_LIMIT: usize = 6000;

pub(super) struct Round<'a> {
    pub(super) setup: &'a Setup,
    pub(super) workers: Vec<Worker>,
    pub(super) topics: Topics,
    pub(super) folder: Folder,
    steps: Vec<(Tick, &'a Step)>,
    now: Tick,
}

impl<'a> Round<'a> {
    pub(super) fn play(plan: &'a Plan) -> Self {
        let version = plan.setup.version;
        let builder = quick_cluster().version(version).brokers(2);
        let cluster = builder.start().unwrap();
        (0..2).for_each(|broker| cluster.set_quota(broker, QUOTA).unwrap());
        let mut round = Self {
            setup: &plan.setup,
            workers: Vec::new(),
            topics: Topics::on(cluster, version != BrokerVersion::V4_4),
            folder: Folder::new(),
            steps: Vec::new(),
            now: 0,
        };
        for step in &plan.steps {
            round.now += 1;
            round.steps.push((round.now, step));
            round.take(step);
            round.observe();
        }
        round
    }

    fn take(&mut self, step: &Step) {
        let now = self.now;
        match *step {
            Step::Cluster(ref change) => self.topics.apply(change, now),
            Step::Start(ref options) => {
                let (address, folder) = (self.topics.address(), self.folder.path());
                let worker = Worker::start(self.setup, options, &address, folder, now);
                self.workers.push(worker);
            }
            Step::Signal(choice, signal) => {
                let mut running = Vec::from_iter(self.running());
                if let Some(index) = choice.checked_rem(running.len()) {
                    running[index].signal(signal);
                }
            }
            Step::MoveFiles(choice) => self.folder.move_files(choice),
            Step::AwaitFiles(count) => self.wait(self.folder.files.len() + count, FILES_LIMIT),
            Step::AwaitEnds => self.await_ends(),
            Step::Verify => {
                self.running().for_each(|it| it.signal(Signal::CONT));
                self.await_ends();
                self.folder.verify(self.now);
            }
        }
    }

    fn await_ends(&mut self) {
        self.wait(usize::MAX, END_LIMIT);
        assert!(!self.has_free_worker(), "a worker hangs\n{self}");
    }

    /// Waits until the folder has had this number of files, or no worker can write more.
    fn wait(&mut self, files: usize, limit: usize) {
        for _ in 0..limit {
            if self.folder.files.len() >= files || !self.has_free_worker() {
                return;
            }
            thread::sleep(POLL);
            self.observe();
        }
    }

    /// Exits come first, so all files of a worker are seen by the time of its end.
    fn observe(&mut self) {
        self.now += 1;
        let (now, files) = (self.now, self.folder.files.len());
        let running = self.workers.iter_mut().filter(|it| it.is_running());
        let mut running = Vec::from_iter(running);
        running.iter_mut().for_each(|it| it.check_exit(now));
        self.folder.observe(now);
        if let [only] = &mut running[..]
            && self.folder.files.len() > files
        {
            only.ready = only.ready.min(now);
        }
    }

    fn has_free_worker(&mut self) -> bool {
        let has_stopped = self.running().any(|it| it.is_stopped);
        self.running()
            .any(|it| !(it.is_stopped || (has_stopped && it.options.is_patient)))
    }

    fn running(&mut self) -> impl Iterator<Item = &mut Worker> {
        self.workers.iter_mut().filter(|it| it.is_running())
    }
}

/// Prints the steps, files and exits in their order.
impl fmt::Display for Round<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = self.steps.iter();
        let mut events = Vec::from_iter(steps.map(|(tick, it)| (*tick, format!("{it:?}"))));
        for log in &self.topics.logs {
            events.push((log.created, format!("  {log} begins")));
            let starts = log.starts.iter();
            events.extend(starts.map(|(tick, it)| (*tick, format!("  {log} starts at {it}"))));
        }
        for (name, file) in &self.folder.files {
            events.push((file.seen, format!("  {name}: {} lines", file.lines.len())));
        }
        for (number, it) in self.workers.iter().enumerate() {
            events.push((it.started, format!("  worker {number} starts")));
            let mut text = format!("  worker {number}: {}, {}", it.status, it.summary);
            text.extend(it.stderr.lines().map(|it| format!("\n{:10}{it}", "")));
            events.push((it.ended, text));
        }
        let reports = self.folder.reports.iter();
        events.extend(reports.map(|(tick, it)| (*tick, format!("  --verify: {it}"))));
        events.sort_by_key(|it| it.0);
        writeln!(f, "{:?}", self.setup)?;
        let mut events = events.iter();
        events.try_for_each(|(tick, text)| writeln!(f, "{tick:5} {text}"))
    }
}

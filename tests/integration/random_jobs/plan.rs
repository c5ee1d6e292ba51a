//! The steps of a round, which depend only on its seed.

use std::ops::Range;

use rustix::process::Signal;

use crate::kit::old_logs::{PRESENT, Past};
use crate::support::Random;

/// The time of the first message after the past of a log.
pub(super) const FIRST_TIME: i64 = PRESENT;

pub(super) struct Plan {
    pub(super) setup: Setup,
    pub(super) steps: Vec<Step>,
}

/// Settings that all workers of a round share.
#[derive(Debug)]
pub(super) struct Setup {
    pub(super) has_zookeeper: bool,
    /// The options that select the topics.
    pub(super) subscription: &'static [&'static str],
    pub(super) topics: &'static [&'static str],
    pub(super) strategy: &'static str,
    pub(super) reads_committed: bool,
    pub(super) starts_at_end: bool,
    pub(super) fails_on_loss: bool,
}

/// Workers are numbered in the order of their starts. A step for one that has ended does nothing.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Cluster(Change),
    Start(Options),
    Signal(usize, Signal),
    /// Reads a page from a blocked pipe.
    ReadPage(usize),
    ClosePipe(usize),
    /// Continues a stopped worker, and reads its pipe from here on.
    Release(usize),
    /// Waits this number of observations.
    Pause(usize),
    /// Waits until the workers have joined and nothing moves, but only for a moment.
    Settle,
    /// Waits for the end of all workers that are neither blocked nor stopped.
    AwaitEnds,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    /// With the number of partitions.
    Create(&'static str, i32),
    Delete(&'static str),
    AddPartition(&'static str),
    /// Gives a new log a past.
    Age(Place, Past),
    /// Appends a message for each of these times.
    Write(Place, Range<i64>),
    /// As `Write`, in the open transaction or a new one.
    WriteInTransaction(Place, Range<i64>),
    WriteFutureMessage(Place),
    CommitTransaction,
    AbortTransaction,
    /// Commits the end of the log for the group, in a second transaction.
    HoldOffset(Place),
    AbortHeldOffsets,
    /// Deletes this percentage of the log.
    MoveStart(Place, i64),
    /// Removes the messages of an earlier write, which the number chooses.
    Compact(Place, usize),
    /// Cuts the log before an earlier write, which the number chooses.
    Truncate(Place, usize),
    /// With the id of the broker.
    MoveLeader(Place, i32),
    PassDays(u32),
}

/// A topic and a partition.
pub(super) type Place = (&'static str, i32);

/// Settings of one worker.
#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) sink: Sink,
    pub(super) streams: usize,
    /// With a start time, the worker does not use the group.
    pub(super) from_time: Option<i64>,
    pub(super) until_time: Option<i64>,
    pub(super) writes_ranges: bool,
    pub(super) commit_interval_ms: u32,
    pub(super) drain_timeout_ms: u32,
    /// Whether the worker meets no fault, and gets timers that outlast a stall of the machine.
    pub(super) must_succeed: bool,
    /// Whether the run before it has read everything, and has reported every loss.
    pub(super) is_idle: bool,
}

/// The standard output of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sink {
    Pipe,
    /// A pipe with room for one page, until a step reads it.
    BlockedPipe,
    /// The file of the round, to which one worker of a job appends.
    File,
    /// The same file, on a disk that is nearly full.
    LimitedFile,
    /// A file of this worker that is open at its start, and not empty.
    RewoundFile,
    FullDevice,
    ReadOnly,
    /// Rust replaces it with `/dev/null`, so only the ranges show what the worker has discarded.
    Closed,
}

impl Plan {
    pub(super) fn of(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let subscriptions: [(&[&str], &[&str]); 5] = [
            (&["--topic", "a"], &["a"]),
            (&["--topic", "a"], &["a"]),
            (&["--topic", "a", "--topic", "b"], &["a", "b"]),
            (&["--whitelist", "[ab]"], &["a", "b"]),
            (&["--blacklist", "c"], &["a", "b"]),
        ];
        let (subscription, topics) = pick(&mut random, &subscriptions);
        let setup = Setup {
            has_zookeeper: seed.is_multiple_of(2),
            subscription,
            topics,
            strategy: pick(&mut random, &["range", "roundrobin"]),
            reads_committed: !random.is_one_in(3),
            starts_at_end: random.is_one_in(8),
            fails_on_loss: random.is_one_in(2),
        };
        let steps = Planner::new(&setup, random).round();
        Self { setup, steps }
    }
}

/// The kinds of changes. Each round uses only some, so that these meet more often.
#[derive(Clone, Copy)]
enum Theme {
    Growth,
    Retention,
    Deletion,
    Transactions,
    HeldOffsets,
    FutureMessages,
}

struct Planner<'a> {
    setup: &'a Setup,
    random: Random,
    themes: Vec<Theme>,
    has_windows: bool,
    has_pasts: bool,
    steps: Vec<Step>,
    /// The partitions that exist, except the quiet ones.
    places: Vec<Place>,
    /// The time of the next message.
    time: i64,
    /// The output of each worker.
    sinks: Vec<Sink>,
    /// The first worker of the current job.
    first: usize,
}

impl<'a> Planner<'a> {
    fn new(setup: &'a Setup, mut random: Random) -> Self {
        let has_windows = random.is_one_in(3);
        let mut themes = vec![Theme::Growth];
        for (theme, chances, applies) in [
            (Theme::Retention, 2, true),
            (Theme::Deletion, 2, true),
            (Theme::Transactions, if has_windows { 1 } else { 3 }, true),
            (Theme::HeldOffsets, 5, !setup.has_zookeeper),
            (Theme::FutureMessages, 3, has_windows),
        ] {
            if random.is_one_in(chances) && applies {
                themes.extend([theme; 2]);
            }
        }
        Self {
            setup,
            has_pasts: has_windows || random.is_one_in(3),
            random,
            themes,
            has_windows,
            steps: Vec::new(),
            places: Vec::new(),
            time: FIRST_TIME,
            sinks: Vec::new(),
            first: 0,
        }
    }

    fn round(mut self) -> Vec<Step> {
        self.create_missing();
        for _ in 0..2 + self.random.below(2) {
            self.between_jobs();
            self.job();
        }
        self.between_jobs();
        self.change(Change::CommitTransaction);
        self.change(Change::AbortHeldOffsets);
        self.create_missing();
        if self.has_windows {
            let [from_time, until_time] = self.window().map(Some);
            let options = Options {
                sink: Sink::Pipe,
                from_time,
                until_time,
                must_succeed: true,
                ..self.options()
            };
            self.steps.extend([Step::Start(options), Step::AwaitEnds]);
        }
        if self.setup.subscription[0] != "--topic" && self.random.is_one_in(2) {
            self.delete("b");
        }
        // The second run has nothing to do, and must keep the offsets alive all the same.
        for is_idle in [false, true] {
            let options = Options {
                sink: Sink::File,
                from_time: None,
                until_time: None,
                must_succeed: true,
                is_idle,
                ..self.options()
            };
            self.steps.extend([Step::Start(options), Step::AwaitEnds]);
            self.pass_days(4);
        }
        self.steps
    }

    fn between_jobs(&mut self) {
        if !self.random.is_one_in(4) {
            self.create_missing();
            self.fill(&self.places.clone());
        }
        for _ in 0..self.random.below(4) {
            self.disturb_cluster();
        }
        let days = pick(&mut self.random, &[1, 1, 4, 8]);
        self.pass_days(days);
    }

    fn job(&mut self) {
        self.first = self.sinks.len();
        self.start();
        for _ in 0..1 + self.random.below(6) {
            let wait = match self.random.below(4) {
                0 => Step::Pause(self.random.below(6)),
                _ => Step::Settle,
            };
            self.steps.push(wait);
            match self.random.below(3) {
                0 if self.sinks.len() < self.first + 3 => self.start(),
                1 => self.disturb_worker(),
                _ => self.disturb_cluster(),
            }
        }
        if self.random.is_one_in(2) {
            self.steps.push(Step::AwaitEnds);
        }
        for worker in self.first..self.sinks.len() {
            if self.sinks[worker] == Sink::BlockedPipe && self.random.is_one_in(3) {
                self.steps.extend([Step::Settle, Step::ClosePipe(worker)]);
            }
            self.steps.push(Step::Release(worker));
        }
        self.steps.push(Step::AwaitEnds);
    }

    fn start(&mut self) {
        let options = self.options();
        self.sinks.push(options.sink);
        self.steps.push(Step::Start(options));
    }

    fn options(&mut self) -> Options {
        let is_file = |it: &Sink| matches!(it, Sink::File | Sink::LimitedFile);
        let is_file_free = !self.sinks[self.first..].iter().any(is_file);
        // Only a blocked worker is still running when the next step comes.
        let is_first = self.sinks.len() == self.first;
        let sink = match self.random.below(if is_first { 24 } else { 16 }) {
            0 => Sink::FullDevice,
            1 => pick(&mut self.random, &[Sink::ReadOnly, Sink::Closed]),
            2 | 3 if is_file_free => Sink::LimitedFile,
            4 | 5 if is_file_free => Sink::File,
            6 => Sink::RewoundFile,
            2..10 => Sink::Pipe,
            _ => Sink::BlockedPipe,
        };
        let times = self.window();
        let kind = self.has_windows.then(|| self.random.below(6));
        Options {
            sink,
            streams: 1 + self.random.below(2),
            from_time: matches!(kind, Some(0..3)).then_some(times[0]),
            until_time: matches!(kind, Some(0..4)).then_some(times[1]),
            writes_ranges: self.random.is_one_in(2) || sink == Sink::Closed,
            commit_interval_ms: pick(&mut self.random, &[50, 60_000]),
            drain_timeout_ms: pick(&mut self.random, &[100, 100, 1500]),
            must_succeed: false,
            is_idle: false,
        }
    }

    fn window(&mut self) -> [i64; 2] {
        let span = self.time - FIRST_TIME + 20;
        let mut times = [0; 2].map(|_| FIRST_TIME + self.number(0..span));
        times.sort_unstable();
        times
    }

    fn disturb_worker(&mut self) {
        let worker = self.first + self.random.below(self.sinks.len() - self.first);
        self.steps.push(match self.random.below(10) {
            0 => Step::Signal(worker, Signal::TERM),
            1 => Step::Signal(worker, Signal::INT),
            2 | 3 => Step::Signal(worker, Signal::KILL),
            4 | 5 => Step::Signal(worker, Signal::STOP),
            6 => Step::ClosePipe(worker),
            7 => Step::Release(worker),
            _ => Step::ReadPage(worker),
        });
    }

    fn disturb_cluster(&mut self) {
        let Some(&place) = self.random.choice(&self.places) else {
            return self.create_missing();
        };
        match pick(&mut self.random, &self.themes) {
            Theme::Growth => self.fill(&[place]),
            Theme::Retention => {
                let percent = pick(&mut self.random, &[30, 60, 90, 100]);
                self.change(Change::MoveStart(place, percent));
            }
            Theme::Deletion => {
                self.delete(place.0);
                if !self.random.is_one_in(4) {
                    self.create_missing();
                }
            }
            Theme::Transactions => self.transact(place),
            Theme::HeldOffsets if self.random.is_one_in(2) => self.change(Change::AbortHeldOffsets),
            Theme::HeldOffsets => self.change(Change::HoldOffset(place)),
            Theme::FutureMessages => self.change(Change::WriteFutureMessage(place)),
        }
    }

    fn transact(&mut self, place: Place) {
        if !self.random.is_one_in(4) {
            let times = self.times(1..30);
            self.change(Change::WriteInTransaction(place, times));
        }
        match self.random.below(3) {
            0 => self.change(Change::CommitTransaction),
            1 => self.change(Change::AbortTransaction),
            _ => {}
        }
        if self.random.is_one_in(2) {
            self.fill(&[place]);
        }
    }

    fn delete(&mut self, topic: &'static str) {
        self.change(Change::Delete(topic));
        self.places.retain(|it| it.0 != topic);
    }

    fn create_missing(&mut self) {
        for &topic in self.setup.topics {
            if !self.places.contains(&(topic, 0)) {
                let partitions = pick(&mut self.random, &[1, 1, 2, 3]);
                self.change(Change::Create(topic, partitions));
                let mut places = Vec::from_iter((0..partitions).map(|it| (topic, it)));
                if self.has_pasts {
                    places.retain(|it| !self.age(*it).is_quiet());
                }
                self.fill(&places);
                self.places.extend(places);
            }
        }
    }

    /// The first partition of a topic is never quiet, and the others often are.
    fn age(&mut self, place: Place) -> Past {
        let is_quiet = place.1 > 0 && !self.random.is_one_in(3);
        let pasts = Vec::from_iter(Past::ALL.into_iter().filter(|it| it.is_quiet() == is_quiet));
        let past = pick(&mut self.random, &pasts);
        self.change(Change::Age(place, past));
        past
    }

    /// Leaves some partitions as they are.
    fn fill(&mut self, places: &[Place]) {
        for &place in places {
            if !self.random.is_one_in(6) {
                let times = self.times(1..120);
                self.change(Change::Write(place, times));
            }
        }
    }

    fn pass_days(&mut self, days: u32) {
        if !self.setup.has_zookeeper {
            self.change(Change::PassDays(days));
        }
    }

    fn change(&mut self, change: Change) {
        self.steps.push(Step::Cluster(change));
    }

    fn times(&mut self, counts: Range<i64>) -> Range<i64> {
        let first = self.time;
        self.time += self.number(counts);
        first..self.time
    }

    fn number(&mut self, range: Range<i64>) -> i64 {
        range.start + (self.random.number() % range.end.abs_diff(range.start)).cast_signed()
    }
}

pub(super) fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    *random.choice(from).unwrap()
}

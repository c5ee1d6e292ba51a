//! The steps of a round, which depend only on its seed.

use std::ops::Range;

use kafka_zk_consumer::embedded::BrokerVersion;
use rustix::process::Signal;

use crate::random_jobs::plan::{Change, FIRST_TIME, Place, pick};
use crate::support::Random;

const TOPICS: [&str; 2] = ["a", "b"];

pub(super) struct Plan {
    pub(super) setup: Setup,
    pub(super) steps: Vec<Step>,
}

/// Settings that all workers of a round share.
#[derive(Debug)]
pub(super) struct Setup {
    pub(super) version: BrokerVersion,
    pub(super) subscription: &'static str,
    pub(super) reads_committed: bool,
    pub(super) is_by_day: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Step {
    Cluster(Change),
    Start(Options),
    /// Signals one of the running workers, which the number chooses.
    Signal(usize, Signal),
    /// Moves some of the visible files away, which the bits of the number choose.
    MoveFiles(u64),
    /// Waits until this number of new files is visible, but only for a moment.
    AwaitFiles(usize),
    /// Waits for the end of all workers that are not stopped, and do not wait for a stopped one.
    AwaitEnds,
    /// Continues the stopped workers, waits for their ends, and runs `--verify`.
    Verify,
}

/// Settings of one worker.
#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) compression: &'static str,
    pub(super) max_file_bytes: u32,
    pub(super) streams: usize,
    /// The limit on the size of a file, in blocks of 512 bytes.
    pub(super) blocks: Option<usize>,
    /// Whether `stop.wait.ms` outlasts a stall of the machine. Otherwise the worker soon ignores a lock, and may fail.
    pub(super) is_patient: bool,
    pub(super) is_quiet: bool,
    /// Whether the run before it has archived everything.
    pub(super) is_idle: bool,
}

/// The kinds of changes. Each round uses only some, so that these meet more often.
#[derive(Clone, Copy)]
enum Theme {
    Growth,
    Partitions,
    Leaders,
    Retention,
    Compaction,
    Transactions,
    Truncation,
    Deletion,
}

impl Plan {
    pub(super) fn of(seed: u64) -> Self {
        use BrokerVersion::{V0_8_2, V2_3, V4_4};
        let mut random = Random::new(seed);
        let version = pick(&mut random, &[V0_8_2, V2_3, V4_4, V4_4]);
        let subscriptions = ["--topic a --topic b", "--whitelist [ab]", "--blacklist c"];
        let setup = Setup {
            version,
            subscription: pick(&mut random, &subscriptions),
            reads_committed: version != V0_8_2 && !random.is_one_in(3),
            is_by_day: random.is_one_in(3),
        };
        // Only the last archived message reveals a truncation between two runs, so it must stay readable.
        let truncates = random.is_one_in(4);
        let mut themes = vec![Theme::Growth];
        for (theme, chances, applies) in [
            (Theme::Partitions, 4, true),
            (Theme::Leaders, 3, true),
            (Theme::Retention, 2, !truncates),
            (Theme::Compaction, 3, !truncates),
            (Theme::Transactions, 2, !truncates && version != V0_8_2),
            (Theme::Truncation, 1, truncates),
            (Theme::Deletion, 5, true),
        ] {
            if random.is_one_in(chances) && applies {
                themes.extend([theme; 2]);
            }
        }
        let planner = Planner {
            random,
            themes,
            has_epochs: version != V0_8_2,
            steps: Vec::new(),
            places: Vec::new(),
            time: FIRST_TIME,
        };
        let steps = planner.round(!setup.subscription.starts_with("--topic"));
        Self { setup, steps }
    }
}

struct Planner {
    random: Random,
    themes: Vec<Theme>,
    has_epochs: bool,
    steps: Vec<Step>,
    /// The partitions that exist.
    places: Vec<Place>,
    /// The time of the next message.
    time: i64,
}

impl Planner {
    fn round(mut self, has_filter: bool) -> Vec<Step> {
        TOPICS.into_iter().for_each(|it| self.create(it));
        for _ in 0..2 + self.random.below(2) {
            self.job();
            if has_filter && self.random.is_one_in(3) {
                self.retire(TOPICS[1]);
                // Only the next run notices the deletion, and most workers of a job may fail.
                if !self.random.is_one_in(3) {
                    self.run_without_faults(false);
                }
            }
            self.fill(&self.places.clone());
            (0..self.random.below(4)).for_each(|_| self.disturb_cluster());
        }
        self.change(Change::CommitTransaction);
        self.run_without_faults(false);
        self.run_without_faults(true);
        self.steps.push(Step::Verify);
        self.steps
    }

    fn run_without_faults(&mut self, is_idle: bool) {
        let options = Options {
            blocks: None,
            is_patient: true,
            is_idle,
            ..self.options()
        };
        self.steps.extend([Step::Start(options), Step::AwaitEnds]);
    }

    fn job(&mut self) {
        let mut workers = 0;
        for _ in 0..2 + self.random.below(7) {
            let step = match if workers == 0 {
                0
            } else {
                self.random.below(8)
            } {
                0 | 1 if workers < 3 => {
                    workers += 1;
                    Step::Start(self.options())
                }
                2..5 => {
                    let (kill, stop) = (Signal::KILL, Signal::STOP);
                    let signals = [kill, kill, stop, stop, stop, Signal::CONT, Signal::TERM];
                    Step::Signal(self.random.below(6), pick(&mut self.random, &signals))
                }
                5 => Step::MoveFiles(self.random.number()),
                _ => {
                    self.disturb_cluster();
                    continue;
                }
            };
            let wait = Step::AwaitFiles(self.random.below(3));
            self.steps.extend([step, wait]);
        }
        if self.random.is_one_in(2) {
            self.steps.push(Step::AwaitEnds);
        }
        self.steps.push(Step::Verify);
    }

    fn options(&mut self) -> Options {
        let random = &mut self.random;
        Options {
            compression: pick(random, &["zstd", "gzip", "none"]),
            max_file_bytes: pick(random, &[2500, 2500, 6000, 1 << 28]),
            streams: 1 + random.below(3),
            blocks: random.is_one_in(6).then(|| pick(random, &[0, 1, 4])),
            is_patient: random.is_one_in(2),
            is_quiet: !random.is_one_in(3),
            is_idle: false,
        }
    }

    fn disturb_cluster(&mut self) {
        let place = pick(&mut self.random, &self.places);
        let choice = self.random.below(12);
        match pick(&mut self.random, &self.themes) {
            Theme::Growth => self.fill(&[place]),
            Theme::Partitions => {
                let last = self.places.iter().rfind(|it| it.0 == place.0).unwrap();
                let added = (place.0, last.1 + 1);
                self.change(Change::AddPartition(place.0));
                self.places.push(added);
                self.fill(&[added]);
            }
            Theme::Leaders => self.change(Change::MoveLeader(place, i32::from(choice < 6))),
            Theme::Retention => {
                let percent = pick(&mut self.random, &[30, 60, 90, 100]);
                self.change(Change::MoveStart(place, percent));
            }
            Theme::Compaction => self.change(Change::Compact(place, choice)),
            Theme::Transactions => {
                let times = self.times();
                self.change(Change::WriteInTransaction(place, times));
                match choice % 3 {
                    0 => self.change(Change::CommitTransaction),
                    1 => self.change(Change::AbortTransaction),
                    _ => self.fill(&[place]),
                }
            }
            Theme::Truncation => {
                // Without leader epochs, a running worker cannot notice it.
                self.steps
                    .extend((!self.has_epochs).then_some(Step::Verify));
                self.change(Change::Truncate(place, choice));
                self.fill(&[place, place]);
            }
            Theme::Deletion => {
                self.retire(place.0);
                self.create(place.0);
            }
        }
    }

    fn retire(&mut self, topic: &'static str) {
        if self.places.iter().any(|it| it.0 == topic) {
            self.change(Change::Delete(topic));
            self.places.retain(|it| it.0 != topic);
        }
    }

    fn create(&mut self, topic: &'static str) {
        let partitions = pick(&mut self.random, &[1, 1, 2]);
        self.change(Change::Create(topic, partitions));
        let places = Vec::from_iter((0..partitions).map(|it| (topic, it)));
        self.fill(&places);
        self.places.extend(places);
    }

    /// Leaves some partitions as they are.
    fn fill(&mut self, places: &[Place]) {
        for &place in places {
            if !self.random.is_one_in(6) {
                let times = self.times();
                self.change(Change::Write(place, times));
            }
        }
    }

    fn change(&mut self, change: Change) {
        self.steps.push(Step::Cluster(change));
    }

    /// Returns the times of up to 60 messages, in one of the next two days.
    fn times(&mut self) -> Range<i64> {
        let first = self.time + pick(&mut self.random, &[0, 86_400_000]);
        self.time = first + 1 + i64::try_from(self.random.below(60)).unwrap();
        first..self.time
    }
}

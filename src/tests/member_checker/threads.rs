//! Searches the orders of threads for a broken rule. The thread can change at each lock and each atomic operation.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::StreamError;
use crate::events::Event;
use crate::protocol::MessageFormat;
use crate::queue::HAND_OVERS;
use crate::stream::{BatchLimits, Message, MessageStream};
use crate::support::{Random, search_depth};
use crate::sync;
use crate::tests::member_checker::book::{Checked, Duty};
use crate::tests::member_checker::log::Content;
use crate::tests::member_checker::rig::{Rig, id, number, partition};
use crate::tests::member_checker::servers::{Reply, Servers};
use crate::tests::member_checker::setup::{LARGE_QUEUE, Settings, Setup};
#[cfg(feature = "async")]
use crate::tests::member_checker::task::Task;
use crate::tests::search::{seeds, shrink};
use crate::tests::simulator::{explore, interrupt_after, spawn, switch, wait_for};

#[test]
fn random_orders_of_threads_break_no_rule() {
    search(1_000, Scenario::random);
}

#[cfg(feature = "async")]
#[test]
fn polls_of_an_async_task_break_no_rule() {
    search(400, |random| Scenario {
        reading: Reading::Poll,
        ..Scenario::random(random)
    });
}

#[cfg(feature = "async")]
#[test]
fn batches_of_an_async_task_break_no_rule() {
    search(400, |random| Scenario {
        reading: Reading::PolledBatch {
            fill: !random.is_one_in(4),
            mixes: random.is_one_in(3),
        },
        ..Scenario::random(random)
    });
}

#[test]
fn failing_and_cancelled_handlers_break_no_rule() {
    search(400, |random| Scenario {
        reading: Reading::Process {
            fill: random.is_one_in(3),
            is_async: cfg!(feature = "async") && random.is_one_in(2),
            failures: random.number() & 0xff,
        },
        ..Scenario::random(random)
    });
}

#[test]
fn unpacking_ahead_breaks_no_rule() {
    search(400, |random| {
        let mut scenario = Scenario::random(random);
        let setup = &mut scenario.setup;
        (setup.is_compressed, setup.has_parts) = (true, false);
        setup.settings.bytes = LARGE_QUEUE;
        if random.is_one_in(2) {
            // Only such a run shows a batch that is ready too late, because nothing else repeats a fetch.
            (scenario.steps, scenario.has_bad) = (Vec::new(), false);
        }
        scenario
    });
    let hand_overs = u64::try_from(HAND_OVERS.get()).unwrap();
    assert!(hand_overs > search_depth(100), "{hand_overs} hand-overs");
}

#[test]
fn a_seek_is_not_undone_by_the_skip_of_a_bad_message() {
    search(200, |random| {
        let settings = Settings {
            on_bad: "skip",
            ..Settings::PLAIN
        };
        let setup = Setup {
            settings,
            has_large: random.is_one_in(2),
            ..Setup::PLAIN
        };
        Scenario {
            has_bad: true,
            ..Scenario::of(setup, &[Step::new(0, 2, Action::Rewind(0), random)])
        }
    });
}

#[test]
fn a_seek_does_not_fail_a_job_at_a_skipped_message() {
    let settings = Settings {
        consumed_on: "return",
        on_bad: "skip",
        chunks: 2,
        pending_acks: 3,
        stops_at_end: true,
        ..Settings::PLAIN
    };
    let step = Step {
        thread: 1,
        after: 3,
        delay: 19,
        action: Action::Rewind(0),
    };
    let scenario = Scenario {
        setup: Setup {
            settings,
            has_large: true,
            ..Setup::PLAIN
        },
        reading: Reading::Batch,
        has_bad: true,
        steps: vec![step],
    };
    // In this order, the seek and two fetches come within one check for the end.
    assert_eq!(run(&scenario, 20996), Ok(()));
}

#[test]
fn a_resume_or_a_seek_wakes_the_fetcher_at_any_moment() {
    search(100, |random| {
        let action = [Action::PauseAndResume(0), Action::Rewind(0)][random.below(2)];
        let settings = Settings {
            chunks: 1,
            ..Settings::PLAIN
        };
        let steps = [0, 1].map(|_| Step::new(0, random.below(3), action, random));
        Scenario::of(
            Setup {
                settings,
                ..Setup::PLAIN
            },
            &steps,
        )
    });
}

#[test]
fn a_change_waits_for_one_long_poll_at_most() {
    search(300, |random| {
        let mut scenario = Scenario::random(random);
        let setup = &mut scenario.setup;
        (setup.format, setup.has_parts) = (MessageFormat::V2, false);
        (setup.settings.polls_long, setup.settings.stops_at_end) = (true, false);
        if random.is_one_in(2) {
            // A later step could end the wait that the first one has missed.
            scenario.steps.truncate(1);
        }
        scenario
    });
}

/// Runs `count` scenarios, each in one order.
fn search(count: u64, scenario: impl Fn(&mut Random) -> Scenario) {
    let (began, seeds) = (Instant::now(), seeds(count));
    for seed in seeds.clone() {
        let scenario = scenario(&mut Random::new(!seed));
        let Err(mut broken) = run(&scenario, seed) else {
            continue;
        };
        let (time, mut order) = (began.elapsed(), seed);
        // The same seed chooses another order for fewer steps.
        let steps = shrink(scenario.steps.clone(), |steps| {
            let scenario = Scenario {
                steps: steps.to_vec(),
                ..scenario.clone()
            };
            let failure = (seed..seed + 200).find_map(|it| Some((it, run(&scenario, it).err()?)));
            failure.map(|failure| (order, broken) = failure).is_some()
        });
        let scenario = Scenario { steps, ..scenario };
        panic!(
            "seed {seed}, after {time:.1?}: {broken}\nin the order of seed {order}: {scenario:?}"
        );
    }
    println!(
        "{} orders of threads in {:.1?}",
        seeds.count(),
        began.elapsed()
    );
}

/// A member that reads short logs, while two more threads act.
#[derive(Clone, Debug)]
struct Scenario {
    setup: Setup,
    reading: Reading,
    /// Whether each log has a bad message before its last two.
    has_bad: bool,
    steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    Next,
    Peek,
    Batch,
    FullBatch,
    Visit,
    Process {
        fill: bool,
        is_async: bool,
        /// One bit for each of the first handlers, which is set if it fails.
        failures: u64,
    },
    #[cfg(feature = "async")]
    Poll,
    #[cfg(feature = "async")]
    PolledBatch {
        fill: bool,
        mixes: bool,
    },
}

impl Reading {
    fn fills(self) -> bool {
        match self {
            #[cfg(feature = "async")]
            Self::PolledBatch { fill, .. } => fill,
            Self::Process { fill, .. } => fill,
            _ => self == Self::FullBatch,
        }
    }

    /// Whether another call can follow a cancelled or failed batch, which is then fetched again.
    fn puts_back(self) -> bool {
        match self {
            #[cfg(feature = "async")]
            Self::PolledBatch { fill, mixes } => fill && mixes,
            Self::Process { failures, .. } => failures != 0,
            _ => false,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Step {
    /// 0 or 1. Only the first thread rebalances.
    thread: usize,
    /// The number of deliveries to wait for.
    after: usize,
    /// The number of steps that other threads take after that.
    delay: u64,
    action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// Seeks to offset 0, so that it excuses no gap.
    Rewind(usize),
    PauseAndResume(usize),
    Expire(usize),
    /// The leader finder moves the partition to a new leader.
    Move(usize),
    Commit,
    Rebalance,
    Lose,
    /// The last step of its thread.
    Shutdown,
}

impl Step {
    fn new(thread: usize, after: usize, action: Action, random: &mut Random) -> Self {
        let delay = random.number() % [1, 20, 40, 200][random.below(4)];
        Self {
            thread,
            after,
            delay,
            action,
        }
    }
}

impl Scenario {
    fn of(setup: Setup, steps: &[Step]) -> Self {
        Self {
            setup,
            reading: Reading::Next,
            has_bad: false,
            steps: steps.to_vec(),
        }
    }

    fn random(random: &mut Random) -> Self {
        use Action::*;
        let mut setup = Setup::random(random);
        (setup.settings.reset, setup.settings.on_bad) = ("smallest", "skip");
        if setup.has_parts {
            // Parts need many entries, and these have the fewest messages.
            (setup.format, setup.is_compressed) = (MessageFormat::V0, false);
        }
        let step = |_| {
            let (thread, p) = (random.below(2), random.below(setup.partitions));
            let all = [
                Rewind(p),
                PauseAndResume(p),
                Expire(p),
                Move(p),
                Commit,
                Rebalance,
                Rebalance,
                Lose,
            ];
            let action = all[random.below([8, 5][thread])];
            Step::new(thread, random.below(4), action, random)
        };
        let mut steps: Vec<Step> = (0..3).map(step).collect();
        if random.is_one_in(5) {
            steps.push(Step::new(0, random.below(4), Shutdown, random));
        }
        let readings = [
            Reading::Next,
            Reading::Peek,
            Reading::Batch,
            Reading::FullBatch,
            Reading::Visit,
        ];
        Self {
            setup,
            reading: readings[random.below(5)],
            has_bad: random.is_one_in(3),
            steps,
        }
    }

    /// Whether a rebalance or a shutdown waits for messages in flight.
    fn awaits_messages(&self) -> bool {
        self.setup.settings.consumed_on != "return"
            || matches!(self.reading, Reading::Process { .. })
    }

    fn has_seek(&self) -> bool {
        self.has(Action::Rewind(0)) || self.has(Action::Rewind(1))
    }

    /// Whether a seek can follow the end of its stream, so that the last stream of the job waits in vain.
    fn may_time_out(&self) -> bool {
        self.setup.settings.stops_at_end && self.setup.streams > 1 && self.has_seek()
    }

    fn has(&self, action: Action) -> bool {
        self.steps.iter().any(|step| step.action == action)
    }
}

/// The shortest timer of the member, and the default wait of a fetch.
const TIMER: Duration = Duration::from_millis(100);

fn run(scenario: &Scenario, seed: u64) -> Checked {
    let mut scenario = scenario.clone();
    scenario.setup.settings.waits = true;
    let body = move || {
        let (run, streams) = Run::new(scenario.clone());
        let (run, mut began) = (Arc::new(run), sync::now());
        let in_thread = |body: Box<dyn FnOnce(&Run) + Send>| {
            let run = Arc::clone(&run);
            spawn(move || body(&run))
        };
        run.rig.spawn_watcher();
        run.rig.start().unwrap();
        let readers = streams
            .into_iter()
            .map(|stream| in_thread(Box::new(|run| run.read(stream))));
        let mut others: Vec<_> = readers.collect();
        others.push(in_thread(Box::new(Run::acknowledge)));
        if scenario.setup.settings.polls_long {
            // The steps then come around the start of the next long poll.
            let servers = &run.rig.servers;
            let has_polled = wait_for(Some(began + 100 * TIMER), || *servers.long_polls.lock() > 0);
            servers.require(has_polled, "stall: an idle fetcher sends no long poll");
            began = sync::now();
        }
        let actors = [0, 1].map(|thread| in_thread(Box::new(move |run| run.act(thread))));
        actors.into_iter().for_each(|actor| actor.join().unwrap());
        if !scenario.has(Action::Shutdown) {
            run.await_end(began);
            run.check_versions();
            run.rig.shut_down();
        }
        run.seen.lock().is_over = true;
        others.into_iter().for_each(|thread| thread.join().unwrap());
        run.check_last_commit();
        run.rig.check_leaks();
        for event in run.rig.events.clone() {
            run.rig.servers.check(match event {
                Event::DrainTimedOut => Err(String::from("drain: it waited until its timeout")),
                Event::MessageAbandoned { .. } => Err(format!("abandon: {event}")),
                _ => Ok(()),
            });
        }
        run.rig.servers.broken.lock().take().map_or(Ok(()), Err)
    };
    let checked = catch_unwind(AssertUnwindSafe(|| explore(seed, body)));
    checked.unwrap_or_else(|_| Err(String::from("panic: see above")))
}

struct Run {
    rig: Rig,
    scenario: Scenario,
    seen: Mutex<Seen>,
}

/// What the application has received.
#[derive(Default)]
struct Seen {
    /// Each delivery and each report of a bad message, as partition and offset.
    offsets: Vec<(usize, i64)>,
    /// Where in `offsets` the last seek of each partition began. Everything must come again after it.
    rewound: [usize; 2],
    unacknowledged: Vec<Message>,
    ended_streams: usize,
    is_over: bool,
}

impl Run {
    fn new(scenario: Scenario) -> (Self, Vec<MessageStream>) {
        let (setup, servers) = (scenario.setup, Servers::new(scenario.setup));
        servers.faults.lock().reply = Reply::Entries(match setup {
            _ if setup.unpacks_ahead() => 6,
            _ if setup.has_parts => 4,
            _ => 1,
        });
        for book in &servers.books {
            let mut book = book.lock();
            (1..setup.appends()).for_each(|_| book.append(&setup, Content::Messages));
            if scenario.has_bad {
                book.append(&setup, Content::Bad);
            }
            book.append(&setup, Content::Messages);
            // A commit may cover these before the application sees them.
            let is_early = |content| content == Content::Bad || !scenario.awaits_messages();
            let early = book.lines.iter_mut().filter(|line| is_early(line.content));
            early.for_each(|line| line.duty = Duty::Done);
        }
        let (rig, streams) = Rig::new(servers, true);
        (
            Self {
                rig,
                scenario,
                seen: Mutex::default(),
            },
            streams,
        )
    }

    fn act(&self, thread: usize) {
        let (rig, servers) = (&self.rig, &self.rig.servers);
        for step in self
            .scenario
            .steps
            .iter()
            .filter(|step| step.thread == thread)
        {
            let deadline = Some(sync::now() + TIMER / 10);
            wait_for(deadline, || self.seen.lock().offsets.len() >= step.after);
            interrupt_after(step.delay);
            match step.action {
                Action::Rewind(p) => {
                    let before = self.seen.lock().offsets.len();
                    servers.books[p].lock().floor = None;
                    if rig.info(p).is_some_and(|info| info.seek(0)) {
                        let last = &mut self.seen.lock().rewound[p];
                        *last = before.max(*last);
                    }
                }
                Action::PauseAndResume(p) => {
                    // The pause fails while the member owns nothing.
                    let _ = rig.delivery.pause(&[partition(p)]);
                    rig.delivery.resume(&[partition(p)]);
                }
                Action::Expire(p) => servers.books[p].lock().log.expire(),
                Action::Move(p) => {
                    servers.books[p].lock().log.leader ^= 1;
                    if let Some((generation, info)) = rig.fetchers.generation().zip(rig.info(p)) {
                        generation.move_away(info);
                    }
                }
                Action::Commit => rig.commit(),
                Action::Shutdown => rig.shut_down(),
                Action::Rebalance => rig.delivery.revoke().and_then(|()| rig.start()).unwrap(),
                Action::Lose => {
                    rig.delivery.lose();
                    rig.start().unwrap();
                }
            }
        }
    }

    fn read(&self, mut stream: MessageStream) {
        let limits = BatchLimits {
            wait: Duration::from_secs(1),
            fill: self.scenario.reading.fills(),
            messages: Some(3),
            ..BatchLimits::default()
        };
        let handle = |message: &Message| self.handle(message);
        let next = |stream: &mut MessageStream| Ok(stream.next().transpose()?.as_ref().map(handle));
        match self.scenario.reading {
            Reading::Next => self.repeat(|| next(&mut stream)),
            Reading::Peek => {
                self.repeat(|| stream.peek().map(drop).and_then(|()| next(&mut stream)))
            }
            Reading::Visit => self.repeat(|| Ok(stream.visit_batch(limits, handle)?.map(drop))),
            #[cfg(feature = "async")]
            Reading::Process {
                is_async: true,
                mut failures,
                ..
            } => {
                let mut task = Task::new(stream, &self.rig.servers);
                self.repeat(|| task.process_batch(limits, |rows| self.store(rows, &mut failures)));
            }
            Reading::Process { mut failures, .. } => self.repeat(|| {
                match stream.process_batch(limits, |rows| self.store(rows, &mut failures)) {
                    // The commit fails after a shutdown.
                    Err(StreamError::Timeout) if failures & 1 == 1 => drop(stream.commit()),
                    Err(StreamError::Timeout) => {}
                    processed => return Ok(processed?.map(drop)),
                }
                Ok(Some(()))
            }),
            Reading::Batch | Reading::FullBatch => self.repeat(|| {
                let batch = stream.next_batch(limits)?;
                Ok(batch.map(|batch| batch.iter().for_each(handle)))
            }),
            #[cfg(feature = "async")]
            Reading::Poll => {
                let mut task = Task::new(stream, &self.rig.servers);
                self.repeat(|| Ok(task.next().transpose()?.as_ref().map(handle)));
            }
            #[cfg(feature = "async")]
            Reading::PolledBatch { mixes, .. } => {
                let mut task = Task::new(stream, &self.rig.servers);
                self.repeat(|| {
                    let batch = task.next_batch(limits, mixes)?;
                    Ok(batch.map(|batch| batch.iter().for_each(handle)))
                });
            }
        }
    }

    fn handle(&self, message: &Message) {
        self.see(number(message.topic_partition()), message.offset(), false);
        switch();
        if self.scenario.setup.settings.consumed_on != "ack" {
            return self.process(message);
        }
        // The thread can change within `clone`, so it must not hold the lock.
        let kept = message.clone();
        self.seen.lock().unacknowledged.push(kept);
    }

    /// Handles a batch of `process_batch`, unless the next bit of `failures` is set.
    fn store(&self, rows: &[Message], failures: &mut u64) -> Result<(), StreamError> {
        let fails = *failures & 1 == 1;
        *failures >>= 1;
        switch();
        if fails {
            return Err(StreamError::Timeout);
        }
        for message in rows {
            self.see(number(message.topic_partition()), message.offset(), false);
            self.process(message);
        }
        Ok(())
    }

    /// Repeats a `call` of a stream until that ends, and checks its errors.
    fn repeat(&self, mut call: impl FnMut() -> Result<Option<()>, StreamError>) {
        loop {
            match call() {
                Ok(Some(())) => {}
                Ok(None) => return self.end_stream(),
                Err(StreamError::Incomplete {
                    topic_partition, ..
                }) if self.scenario.has(Action::Shutdown)
                    || self.scenario.may_time_out()
                    || self.rig.servers.book(&topic_partition).has_loss() =>
                {
                    self.rig.servers.book(&topic_partition).is_incomplete = true;
                }
                Err(
                    StreamError::Corrupt {
                        topic_partition,
                        offset,
                        ..
                    }
                    | StreamError::TooLarge {
                        topic_partition,
                        offset,
                        ..
                    },
                ) => self.see(number(&topic_partition), offset, true),
                Err(error) => self.rig.servers.check(Err(format!("error: {error}"))),
            }
        }
    }

    /// Checks the stored offsets when the last stream of a job ends. A seek can lower them at any moment.
    fn end_stream(&self) {
        let (setup, servers) = (&self.scenario.setup, &self.rig.servers);
        self.seen.lock().ended_streams += 1;
        let is_last = self.seen.lock().ended_streams == setup.streams;
        if is_last && setup.settings.stops_at_end && !self.scenario.has_seek() {
            for book in &servers.books {
                servers.check(book.lock().check_committed());
            }
        }
    }

    /// Records a delivery or the report of a bad message.
    fn see(&self, p: usize, offset: i64, is_bad: bool) {
        let (scenario, servers) = (&self.scenario, &self.rig.servers);
        let (seen, book) = (&mut self.seen.lock().offsets, servers.books[p].lock());
        let may_repeat = is_bad
            || scenario.has(Action::Rewind(p))
            || scenario.has(Action::Lose)
            || (scenario.has(Action::Rebalance) && !scenario.awaits_messages());
        let content = book.lines[usize::try_from(offset).unwrap()].content;
        servers.check(
            if offset > book.log.start && !seen.contains(&(p, offset - 1)) {
                Err(format!("gap: {offset} came before {}", offset - 1))
            } else if !may_repeat && seen.contains(&(p, offset)) {
                Err(format!("repeat: {offset} came again without a cause"))
            } else if is_bad && content != Content::Bad {
                Err(format!("error: the valid message {offset} was reported"))
            } else {
                Ok(())
            },
        );
        seen.push((p, offset));
    }

    fn process(&self, message: &Message) {
        let mut book = self.rig.servers.book(message.topic_partition());
        book.process(message.offset(), id(message));
    }

    /// Acknowledges the newest message first.
    fn acknowledge(&self) {
        let has_work = |seen: &Seen| seen.is_over || !seen.unacknowledged.is_empty();
        while wait_for(None, || has_work(&self.seen.lock())) {
            let Some(message) = self.seen.lock().unacknowledged.pop() else {
                return;
            };
            self.process(&message);
            message.ack();
        }
    }

    /// Waits until all messages have come, and with `stop.at.end` until the streams have ended.
    fn await_end(&self, began: Instant) {
        let (Scenario { setup, reading, .. }, servers) = (&self.scenario, &self.rig.servers);
        let is_over = || match setup.settings.stops_at_end {
            true => self.seen.lock().ended_streams == setup.streams,
            false => self.missing().is_none(),
        };
        let may_time_out = self.scenario.may_time_out();
        let mut limit = TIMER * if may_time_out { 150 } else { 50 };
        if let Reading::Process { fill, failures, .. } = *reading {
            // After a commit, a failed batch is fetched again, and waits its second to become full.
            limit += TIMER * 10 * failures.count_ones() * u32::from(fill);
        }
        let rule = if wait_for(Some(began + limit), is_over) {
            "end"
        } else {
            "stall"
        };
        if let Some(missing) = self.missing() {
            let seen = &self.seen.lock().offsets;
            servers.check(Err(format!(
                "{rule}: {missing:?} never came after {seen:?}"
            )));
        }
        servers.require(is_over(), "stall: a stream never ends");
        // Turns between partitions, full batches and failed requests have timers of their own.
        let has_timers = setup.partitions > setup.streams || reading.fills();
        let is_failure = |step: &Step| matches!(step.action, Action::Expire(_) | Action::Move(_));
        let can_fail = self.scenario.steps.iter().any(is_failure);
        // A fetch then takes a timer, and each step can wait for one.
        let timers = if setup.settings.polls_long { 6 } else { 1 };
        let is_prompt = sync::now() - began < timers * TIMER;
        servers.require(
            is_prompt || has_timers || can_fail || may_time_out,
            "wake: a thread waited for its timer",
        );
    }

    /// Checks that no messages were fetched again without a cause. A stream hides the first wrong batch in that way.
    fn check_versions(&self) {
        let has_cause =
            |step: &Step| matches!(step.action, Action::Rewind(_) | Action::PauseAndResume(_));
        if self.scenario.has_bad
            || self.scenario.reading.puts_back()
            || self.scenario.steps.iter().any(has_cause)
        {
            return;
        }
        for info in self.rig.delivery.owned().infos() {
            let version = info.with_state(|state| state.ticket().position_version);
            self.rig
                .servers
                .require(version == 0, "refetch: valid messages were dropped");
        }
    }

    /// Checks that the shutdown has committed every message that the application has received.
    fn check_last_commit(&self) {
        let (scenario, servers) = (&self.scenario, &self.rig.servers);
        for &(p, offset) in &self.seen.lock().offsets {
            let may_repeat = scenario.has(Action::Rewind(p)) || scenario.has(Action::Lose);
            let book = servers.books[p].lock();
            let is_bad = book.lines[usize::try_from(offset).unwrap()].content == Content::Bad;
            let is_stored = book.stored > Some(offset);
            let holds = is_stored || is_bad || may_repeat || !scenario.awaits_messages();
            servers.require(holds, "drain: the last commit lacks a received message");
        }
    }

    /// Returns a message that has not come since the last seek.
    fn missing(&self) -> Option<(usize, i64)> {
        let (seen, scenario) = (self.seen.lock(), &self.scenario);
        // A seek is lost together with the partition, and after the end of the stream.
        let keeps_seeks = !scenario.has(Action::Lose) && !scenario.setup.settings.stops_at_end;
        (0..scenario.setup.partitions).find_map(|p| {
            let seen = &seen.offsets[if keeps_seeks { seen.rewound[p] } else { 0 }..];
            let book = self.rig.servers.books[p].lock();
            (book.log.start..book.log.end)
                .filter(|_| !(book.is_incomplete && book.has_shrunk()))
                .map(|offset| (p, offset))
                .find(|it| !seen.contains(it))
        })
    }
}

//! Searches programs that end with `stop` for a message after that call, and for a commit that is not exact.
//!
//! A program reads four partitions with up to three streams, and stores each message before it reads on. A reader,
//! another thread, a listener or a commit hook calls `stop`, often while another member joins or leaves.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::search::search;
use crate::tests::simulator::{interrupt_after, simulate_seed, sleep_until};
use crate::{Error, ListenerResult, Message, RebalanceListener};

const PARTITIONS: i32 = 4;

/// The number of messages in each partition.
const END: i32 = 60;

#[test]
fn random_programs_that_stop_commit_exactly_their_results() {
    search(300, Programs::random, |it| &mut it.0, failure);
}

/// Each program has its own cluster.
#[derive(Clone, Debug)]
struct Programs(Vec<Program>);

#[derive(Clone, Copy, Debug)]
struct Program {
    call: Call,
    streams: usize,
    is_job: bool,
    /// The maximum size of a batch, or the number of threads.
    size: usize,
    /// The time to store a message or a batch.
    work: Duration,
    caller: Caller,
    /// When another member joins. It leaves again after half a second.
    rebalance: Option<Duration>,
    /// The time of a commit hook. The shutdown waits for a running commit before it stops the fetchers.
    hook: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
enum Call {
    Next,
    NextBatch,
    ProcessBatch,
    ProcessConcurrently,
}

/// The code that calls `stop`. If its moment never comes, another thread does that after 30 seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    /// A loop or a handler, once the program has this many results.
    Reader(usize),
    /// Another thread, at this time.
    Thread(Duration),
    /// Another thread, this many steps after the member has released its partitions in a rebalance.
    AfterRelease(u64),
    /// The listener, in this call after the join.
    Listener(usize),
    /// The commit hook, once the program has this many results.
    Hook(usize),
}

impl Programs {
    fn random(random: &mut Random) -> Self {
        use Call::*;
        let steps = u64::try_from(random.below(400)).unwrap();
        let callers = [
            Caller::Reader(1 + random.below(100)),
            Caller::Thread(random.millis(0, 3000)),
            Caller::AfterRelease(steps),
            Caller::AfterRelease(steps),
            Caller::Listener(1 + random.below(4)),
            Caller::Hook(random.below(100)),
        ];
        let caller = pick(random, &callers);
        let needs_rebalance = matches!(caller, Caller::AfterRelease(_) | Caller::Listener(_));
        let needs_hook = matches!(caller, Caller::Hook(_));
        Self(vec![Program {
            call: pick(
                random,
                &[Next, NextBatch, ProcessBatch, ProcessConcurrently],
            ),
            streams: 1 + random.below(3),
            is_job: random.is_one_in(2),
            size: 1 + random.below(7),
            work: pick(random, &[millis(0), millis(30), millis(130), millis(400)]),
            caller,
            rebalance: (needs_rebalance || !random.is_one_in(3)).then(|| random.millis(0, 2000)),
            hook: (needs_hook || random.is_one_in(3)).then(|| random.millis(0, 90)),
        }])
    }
}

fn failure(programs: &Programs, seed: u64) -> Option<String> {
    programs.0.iter().find_map(|&program| {
        catch_unwind(AssertUnwindSafe(|| {
            simulate_seed(seed, move || broken_rule(program))
        }))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
    })
}

fn broken_rule(program: Program) -> Option<String> {
    let cluster = with_numbers(modern().version(BrokerVersion::V2_3), PARTITIONS, END);
    let config = config(&cluster)
        .auto_commit_interval(super::COMMIT_INTERVAL)
        .consumer_timeout(None)
        // The backoff of a fetcher at a full queue grows with the clock, which a round trip of 0 stops.
        .queued_max_message_chunks(10);
    let run = Arc::new(Run {
        program,
        connector: connect(config.clone().stop_at_end(program.is_job)),
        state: Mutex::default(),
    });
    run.set_callbacks();
    let streams = streams(&run.connector, TOPIC, program.streams);
    scope(|scope| {
        for stream in streams {
            scope.spawn(|| run.read(stream));
        }
        if let Some(delay) = program.rebalance {
            scope.spawn(move || {
                sleep(delay);
                let (connector, _unread) = join(config);
                sleep(millis(500));
                connector.shutdown();
            });
        }
        run.stop_in_thread();
    });
    run.connector.shutdown();
    let state = run.state.lock();
    let (broken, results) = (state.broken.clone(), state.results.clone());
    drop(state);
    broken.or_else(|| {
        (0..PARTITIONS).find_map(|partition| {
            let of_partition = results.iter().filter(|it| it.0 == partition);
            let mut offsets = Vec::from_iter(of_partition.map(|it| it.1));
            offsets.sort_unstable();
            let stored = stored(&cluster, partition).unwrap_or(0);
            let is_exact = offsets.iter().copied().eq(0..stored);
            (!is_exact)
                .then(|| format!("stop: {stored} of partition {partition} follows {offsets:?}"))
        })
    })
}

struct Run {
    program: Program,
    connector: ConsumerConnector,
    /// Never held across a point where the thread can change.
    state: Mutex<RunState>,
}

#[derive(Default)]
struct RunState {
    /// The partition and the offset of each stored message, with any repeats.
    results: Vec<(i32, i64)>,
    /// When the first call of `stop` has returned.
    stopped_at: Option<Instant>,
    listener_calls: usize,
    broken: Option<String>,
}

impl Run {
    fn set_callbacks(self: &Arc<Self>) {
        if matches!(self.program.caller, Caller::Listener(_)) {
            let listener = Listener(Arc::clone(self));
            self.connector.set_rebalance_listener(listener).unwrap();
        }
        if let Some(time) = self.program.hook {
            let run = Arc::clone(self);
            self.connector.set_commit_hook(move |_| {
                if matches!(run.program.caller, Caller::Hook(count) if run.has_results(count)) {
                    run.stop();
                }
                sleep(time);
                Ok(())
            });
        }
    }

    fn stop_in_thread(self: &Arc<Self>) {
        let deadline = now() + seconds(30);
        match self.program.caller {
            Caller::Thread(time) => sleep(time),
            Caller::AfterRelease(steps) => {
                let is_released = || {
                    !self
                        .connector
                        .core
                        .delivery
                        .owned()
                        .just_released
                        .is_empty()
                };
                crate::tests::simulator::wait_for(Some(deadline), is_released);
                interrupt_after(steps);
            }
            _ => {
                let run = Arc::clone(self);
                sleep_until(deadline, move || run.is_stopped());
            }
        }
        self.stop();
    }

    fn stop(&self) {
        let (result, took) = timed(|| self.connector.stop());
        result.unwrap();
        if took > millis(1) {
            self.fail(format!("the call takes {took:?}"));
        }
        self.state.lock().stopped_at.get_or_insert_with(now);
    }

    fn read(&self, mut stream: MessageStream) {
        loop {
            match self.read_once(&mut stream) {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => return self.fail(format!("a stream fails: {error}")),
            }
        }
    }

    /// Makes one call of the stream. Returns `false` at its end.
    fn read_once(&self, stream: &mut MessageStream) -> Result<bool, Error> {
        let size = self.program.size;
        let was_stopped = self.is_stopped();
        let store = |batch: &[Message]| -> Result<(), Error> {
            self.store(batch, was_stopped);
            Ok(())
        };
        let batch = match self.program.call {
            Call::Next => stream.next().transpose()?.map(|it| vec![it]),
            Call::NextBatch => stream.next_batch(size)?,
            Call::ProcessBatch => return Ok(stream.process_batch(size, store)?.is_some()),
            Call::ProcessConcurrently => {
                stream.process_concurrently(size, |it| store(std::slice::from_ref(it)))?;
                None
            }
        };
        Ok(batch.map(|it| store(&it)).is_some())
    }

    /// Stores the result of a call, which `was_stopped` if it began after `stop` had returned.
    fn store(&self, batch: &[Message], was_stopped: bool) {
        let Some(first) = batch.first() else {
            return;
        };
        // A call that runs during `stop` can still return messages, but only in that moment.
        let is_late = self
            .state
            .lock()
            .stopped_at
            .is_some_and(|it| now() > it + millis(1));
        if was_stopped || is_late {
            let (partition, offset) = (first.partition(), first.offset());
            self.fail(format!(
                "{offset} of partition {partition} follows the call"
            ));
        }
        sleep(self.program.work);
        let places = batch.iter().map(|it| (it.partition(), it.offset()));
        self.state.lock().results.extend(places);
        if matches!(self.program.caller, Caller::Reader(count) if self.has_results(count)) {
            self.stop();
        }
    }

    fn on_listener_call(&self) -> ListenerResult {
        let earlier = self.state.lock().listener_calls;
        self.state.lock().listener_calls += 1;
        if self.program.caller == Caller::Listener(earlier) {
            self.stop();
        }
        Ok(())
    }

    fn has_results(&self, count: usize) -> bool {
        self.state.lock().results.len() >= count
    }

    fn is_stopped(&self) -> bool {
        self.state.lock().stopped_at.is_some()
    }

    fn fail(&self, fault: String) {
        self.state
            .lock()
            .broken
            .get_or_insert(format!("stop: {fault}"));
    }
}

struct Listener(Arc<Run>);

impl RebalanceListener for Listener {
    fn on_assign(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.0.on_listener_call()
    }

    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.0.on_listener_call()
    }
}

impl fmt::Display for Programs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

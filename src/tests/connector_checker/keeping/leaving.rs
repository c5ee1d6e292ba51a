//! Searches programs that call `stop_before` and `try_give_up` for a lost, a repeated and an overtaken message.
//!
//! Two members read four partitions with up to three streams each. Some messages fail during an outage, and the program
//! retries them. The second member joins and leaves, the first one can lose its lease, and it ends at a cut-off or at a
//! shutdown. A job then reads the rest.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::slice;
use std::time::Instant;

use parking_lot::Mutex;

use crate::configuration::ConsumedOn;
use crate::protocol::NewMessage;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::search::search;
use crate::tests::simulator::simulate_seed;
use crate::{Message, StreamError};

const PARTITIONS: i32 = 4;

/// The number of messages in each partition.
const END: i64 = 24;

/// The keys take turns in each partition.
const KEYS: [&[u8]; 3] = [b"a", b"b", b"c"];

const RETRY_PAUSE: Duration = millis(200);

/// When the first member shuts down, unless it has met its cut-off.
const LIFETIME: Duration = seconds(12);

#[test]
fn random_programs_that_leave_messages_lose_none() {
    search(200, Programs::random, |it| &mut it.0, failure);
}

/// Each program has its own cluster.
#[derive(Clone, Debug)]
struct Programs(Vec<Program>);

#[derive(Clone, Copy, Debug)]
struct Program {
    group: Group,
    call: Call,
    streams: usize,
    is_job: bool,
    consumed_on: ConsumedOn,
    commits_manually: bool,
    /// The maximum size of a batch, or the number of handlers.
    size: usize,
    /// Whether a fetch returns only a few messages, so that a batch can return to a partition.
    has_small_fetches: bool,
    /// The time to store a message or a batch.
    work: Duration,
    /// The offset that fails during the outage, in each partition.
    failing: [Option<i64>; PARTITIONS as usize],
    outage: Duration,
    /// Whether a handler returns its error after it has given up, and a loop over batches calls `put_back`.
    admits_failure: bool,
    /// The first member calls `stop_before` at this offset of any partition.
    cut_off: Option<i64>,
    /// Whether it does so before it stores the earlier messages of the batch.
    stops_first: bool,
    /// The name of the second member, which decides the partitions that move, when it joins, and for how long.
    visit: Option<(&'static str, Duration, Duration)>,
    /// When the first member loses its connection to ZooKeeper for longer than its lease.
    disconnect: Option<Duration>,
}

/// Only a service with automatic commits has handovers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Group {
    ZooKeeper,
    WithListener,
    Brokers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Next,
    NextBatch,
    ProcessBatch,
    ProcessConcurrently,
    /// Without the feature `async`, these two use the blocking calls.
    AsyncBatches,
    AsyncConcurrently,
}

impl Program {
    fn is_pool(&self) -> bool {
        matches!(
            self.call,
            Call::ProcessConcurrently | Call::AsyncConcurrently
        )
    }

    /// Whether the last commit of each partition must cover all its results.
    fn is_exact(&self) -> bool {
        !self.is_pool() && self.disconnect.is_none()
    }
}

impl Programs {
    fn random(random: &mut Random) -> Self {
        use Call::*;
        use Group::*;
        let group = pick(
            random,
            &[ZooKeeper, ZooKeeper, ZooKeeper, WithListener, Brokers],
        );
        #[rustfmt::skip]
        let call = pick(random, &[Next, NextBatch, ProcessBatch, ProcessConcurrently, AsyncBatches, AsyncConcurrently]);
        let consumed_on = match call {
            Next | NextBatch => pick(random, &[ConsumedOn::Drop, ConsumedOn::Next]),
            _ => pick(
                random,
                &[
                    ConsumedOn::Drop,
                    ConsumedOn::Drop,
                    ConsumedOn::Ack,
                    ConsumedOn::Return,
                ],
            ),
        };
        let may_commit = matches!(call, Next | NextBatch | ProcessBatch)
            && matches!(consumed_on, ConsumedOn::Drop | ConsumedOn::Next);
        let offset = |random: &mut Random| i64::try_from(random.below(20)).unwrap();
        Self(vec![Program {
            group,
            call,
            streams: pick(random, &[1, 1, 2, 3]),
            is_job: random.is_one_in(4),
            consumed_on,
            commits_manually: may_commit && random.is_one_in(4),
            size: pick(random, &[2, 5, 11, 30, 60]),
            has_small_fetches: random.is_one_in(2),
            work: pick(random, &[millis(0), millis(30), millis(130)]),
            failing: [(); _].map(|()| random.is_one_in(2).then(|| offset(random))),
            outage: random.millis(0, 16_000),
            admits_failure: random.is_one_in(2),
            cut_off: random.is_one_in(2).then(|| offset(random)),
            stops_first: random.is_one_in(2),
            visit: (!random.is_one_in(5)).then(|| {
                let name = pick(random, &["a", "z"]);
                (name, random.millis(0, 2000), random.millis(0, 5000))
            }),
            disconnect: (group != Brokers && random.is_one_in(4)).then(|| random.millis(0, 3000)),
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
    let cluster = start_cluster(program);
    let run = Run {
        program,
        config: config(&cluster)
            .auto_commit_interval(super::COMMIT_INTERVAL)
            .consumer_timeout(None)
            // The backoff of a fetcher at a full queue grows with the clock, which a round trip of 0 stops.
            .queued_max_message_chunks(30),
        outage_end: now() + program.outage,
        results: Mutex::default(),
        broken: Mutex::default(),
    };
    let log = warnings_of(|| {
        scope(|scope| {
            let first = run.join("m", program.cut_off);
            scope.spawn(move || Member::run(first, LIFETIME));
            if let Some((name, delay, lifetime)) = program.visit {
                let run = &run;
                scope.spawn(move || {
                    sleep(delay);
                    Member::run(run.join(name, None), lifetime);
                });
            }
            if let Some(delay) = program.disconnect {
                sleep(delay);
                cluster.sessions.with(|it| it.disconnect(0, 0, 5000));
            }
        });
    });
    if let Some(line) = log
        .lines()
        .find(|it| it.contains("drain.timeout.ms") || it.contains("repeats"))
        && program.disconnect.is_none()
    {
        run.fail(format!("a right program gets the warning: {line}"));
    }
    for message in join(run.config.clone().stop_at_end(true)).1 {
        run.record(&[message.unwrap()]);
    }
    run.check_results();
    run.broken.lock().take()
}

fn start_cluster(program: Program) -> SimulatedCluster {
    let version = match program.group {
        Group::Brokers => BrokerVersion::V4_4,
        Group::ZooKeeper | Group::WithListener => BrokerVersion::V2_3,
    };
    let cluster = with_numbers(modern().version(version), PARTITIONS, 0);
    let set = KEYS.map(|key| NewMessage {
        key: Some(key),
        ..NewMessage::default()
    });
    for partition in 0..PARTITIONS {
        for _ in (0..END).step_by(KEYS.len()) {
            cluster.produce_messages(TOPIC, partition, set).unwrap();
        }
    }
    cluster
}

/// No lock is held across a point where the thread can change.
struct Run {
    program: Program,
    config: ConsumerConfigBuilder,
    outage_end: Instant,
    /// The partition and the offset of each stored message, in order, and with any repeats.
    results: Mutex<Vec<(i32, i64)>>,
    broken: Mutex<Option<String>>,
}

impl Run {
    fn join(&self, name: &str, cut_off: Option<i64>) -> (Member<'_>, Vec<MessageStream>) {
        let program = self.program;
        let config = named(self.config.clone(), name)
            .stop_at_end(program.is_job)
            .consumed_on(program.consumed_on)
            .auto_commit_enable(!program.commits_manually)
            .properties(
                program
                    .has_small_fetches
                    .then_some(("fetch.message.max.bytes", "200")),
            );
        let connector = match program.group {
            Group::WithListener => connect_with_listener(config),
            Group::ZooKeeper | Group::Brokers => connect(config),
        };
        let streams = streams(&connector, TOPIC, program.streams);
        let member = Member {
            run: self,
            connector,
            cut_off,
        };
        (member, streams)
    }

    /// Stores all messages or none.
    fn try_store(&self, batch: &[Message]) -> bool {
        let failing = |it: &Message| self.program.failing[usize::try_from(it.partition()).unwrap()];
        let fails =
            now() < self.outage_end && batch.iter().any(|it| failing(it) == Some(it.offset()));
        if !fails {
            self.record(batch);
        }
        !fails
    }

    fn record(&self, batch: &[Message]) {
        let places = batch.iter().map(|it| (it.partition(), it.offset()));
        self.results.lock().extend(places);
    }

    fn check_results(&self) {
        let results = self.results.lock().clone();
        let keys = i64::try_from(KEYS.len()).unwrap();
        for (partition, offset) in (0..PARTITIONS).flat_map(|p| (0..END).map(move |it| (p, it))) {
            let first = |offset| results.iter().position(|it| *it == (partition, offset));
            let count = results
                .iter()
                .filter(|it| **it == (partition, offset))
                .count();
            let fault = if count == 0 {
                "is lost"
            } else if count > 1 && self.program.is_exact() {
                "repeats"
            } else if first(offset - keys) > first(offset) {
                "overtakes an earlier message of its key"
            } else {
                continue;
            };
            self.fail(format!("{offset} of partition {partition} {fault}"));
        }
    }

    fn fail(&self, fault: String) {
        self.broken.lock().get_or_insert(format!("left: {fault}"));
    }
}

struct Member<'a> {
    run: &'a Run,
    connector: ConsumerConnector,
    cut_off: Option<i64>,
}

#[derive(Debug)]
enum Failure {
    GivenUp,
    Stream(StreamError),
}

impl Member<'_> {
    fn run((member, streams): (Self, Vec<MessageStream>), lifetime: Duration) {
        scope(|scope| {
            for stream in streams {
                scope.spawn(|| match member.read(stream) {
                    Ok(()) => {}
                    Err(Failure::Stream(StreamError::Incomplete { .. }))
                        if member.run.program.is_job => {}
                    Err(failure) => member.run.fail(format!("a call ends with {failure:?}")),
                });
            }
            sleep(lifetime);
            member.connector.shutdown();
        });
    }

    fn read(&self, mut stream: MessageStream) -> Result<(), Failure> {
        let program = self.run.program;
        #[cfg(feature = "async")]
        if matches!(program.call, Call::AsyncBatches | Call::AsyncConcurrently) {
            return self.read_async(stream.into());
        }
        if program.is_pool() {
            return stream
                .process_concurrently(program.size.min(6), |it| self.handle(slice::from_ref(it)));
        }
        while self.read_once(&mut stream)?.is_some() {
            if program.commits_manually {
                // The end of the lease fails this call, and the messages then repeat.
                let _ = stream.commit();
            }
        }
        Ok(())
    }

    /// Makes one call of the stream. Returns `None` at its end.
    fn read_once(&self, stream: &mut MessageStream) -> Result<Option<()>, Failure> {
        let program = self.run.program;
        let batch = match program.call {
            Call::Next => stream.next().transpose()?.map(|it| vec![it]),
            Call::NextBatch => stream.next_batch(program.size)?,
            _ => {
                return Ok(stream
                    .process_batch(program.size, |it| self.handle(it))?
                    .map(drop));
            }
        };
        let Some(batch) = batch else {
            return Ok(None);
        };
        if !batch.is_empty() && self.handle(&batch).is_err() && program.call == Call::NextBatch {
            stream.put_back(&batch);
        }
        Ok(Some(()))
    }

    #[cfg(feature = "async")]
    fn read_async(&self, mut stream: crate::AsyncMessageStream) -> Result<(), Failure> {
        let (program, executor) = (
            self.run.program,
            crate::tests::simulator::Executor::default(),
        );
        let handle = async |batch: &[Message]| {
            executor.sleep(program.work).await;
            loop {
                if let Some(result) = self.attempt(batch) {
                    return result;
                }
                executor.sleep(RETRY_PAUSE).await;
            }
        };
        let call = async {
            if program.is_pool() {
                let handler = async |it: &Message| handle(slice::from_ref(it)).await;
                return stream.process_concurrently(program.size, handler).await;
            }
            stream
                .process_batches(program.size, async |it| handle(it).await)
                .await
        };
        let result = executor.run_within(FOREVER, call).unwrap();
        // The drop of an async stream could move its shutdown to a thread outside the simulator.
        while self.connector.state() != crate::monitoring::ConnectorState::ShutDown {
            sleep(seconds(1));
        }
        result
    }

    fn handle(&self, batch: &[Message]) -> Result<(), Failure> {
        sleep(self.run.program.work);
        loop {
            if let Some(result) = self.attempt(batch) {
                return result;
            }
            sleep(RETRY_PAUSE);
        }
    }

    /// Tries to store the messages before the cut-off. Returns `None` if the caller must retry.
    fn attempt(&self, batch: &[Message]) -> Option<Result<(), Failure>> {
        let program = self.run.program;
        let is_early = |it: &&Message| self.cut_off.is_none_or(|end| it.offset() < end);
        let (early, rest) = batch.split_at(batch.iter().take_while(is_early).count());
        let stop = || {
            if let Some(first) = rest.first() {
                self.connector.stop_before(first).unwrap();
            }
        };
        if program.stops_first {
            stop();
        }
        if self.run.try_store(early) {
            stop();
            return Some(Ok(()));
        }
        // From the end, so that the message is not the first of its partition in the batch.
        if !batch.iter().rev().any(Message::try_give_up) {
            return None;
        }
        Some(if program.admits_failure {
            Err(Failure::GivenUp)
        } else {
            Ok(())
        })
    }
}

impl From<StreamError> for Failure {
    fn from(error: StreamError) -> Self {
        Self::Stream(error)
    }
}

impl fmt::Display for Programs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

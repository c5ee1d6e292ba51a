//! Ends the lease of a member during a slow handler, while its ZooKeeper session survives.
//!
//! All messages have the same key. A join, a shutdown or a second outage can follow at any time, even before the
//! brokers have sent the slow message again.
//!
//! | rule | what must hold |
//! |---|---|
//! | order | no handler starts while another handler of its partition runs, in any member |
//! | resume | if no partition moves and all streams are in `process_concurrently`, the member reads soon after the outage |
//! | wait | otherwise it reads nothing until the slow handler has ended |
//! | release | a member that joins gets its partitions soon after that |
//! | end | all messages are finished |

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::protocol::NewMessage;
use crate::runtime::JoinHandle;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::handover_checker::history::Call;
use crate::tests::handover_checker::program::Place;
use crate::tests::kit::*;
use crate::tests::search::search;
use crate::tests::simulator::simulate_seed;
use crate::{Message, StreamError};

const PARTITIONS: i32 = 4;

/// The messages of each partition. Their handlers keep the member busy until the slow one has ended.
const END: i64 = 60;
const WORK: Duration = millis(500);

/// Outlasts two outages. A shutdown after the first one waits for the rest.
const SLOW: Duration = seconds(22);

/// Ends the lease of 4.5 s, but not the session of 6 s.
const OUTAGE_MILLIS: u64 = 5000;

#[test]
fn random_recoveries_keep_the_rules() {
    search(60, History::random, |it| &mut it.steps, failure);
}

#[derive(Clone, Debug)]
struct History {
    /// The call of each stream.
    calls: Vec<Call>,
    is_async: bool,
    slow_partition: i32,
    /// The `consumer.id` of a member that joins during the outage. It decides which partitions move.
    early_joiner: Option<&'static str>,
    /// Whether the brokers are silent from the outage on, so that the slow message is not fetched again.
    has_silent_brokers: bool,
    /// Whether a commit hook makes each rebalance revoke all partitions.
    has_hook: bool,
    /// What follows the outage.
    steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Wait(Duration),
    Outage,
    Join(&'static str),
    Shutdown,
}

#[derive(Default)]
struct Handlers {
    running: BTreeSet<i32>,
    finished: BTreeSet<Place>,
    /// The message whose first handler is slow, until that handler starts.
    slow: Option<Place>,
    failure: Option<String>,
}

type Shared = Arc<Mutex<Handlers>>;

impl History {
    fn random(random: &mut Random) -> Self {
        use Call::*;
        let calls = [
            &[Concurrent][..],
            &[Concurrent; 2],
            &[Concurrent; 2],
            &[Concurrent, Batches],
            &[Loop, Concurrent],
        ];
        let calls = pick(random, &calls).to_vec();
        let joiner = pick(random, &["a", "z"]);
        let early_joiner = random.is_one_in(4).then_some(joiner);
        let mut steps = vec![Step::Wait(random.millis(0, 1000))];
        if early_joiner.is_none() {
            if random.is_one_in(3) {
                steps.push(Step::Outage);
            }
            // A shutdown waits only for the handlers of partitions that the member has recovered.
            if calls.iter().all(|it| *it == Concurrent) && random.is_one_in(3) {
                steps.push(Step::Shutdown);
            }
            steps.push(Step::Join(joiner));
        }
        Self {
            calls,
            is_async: cfg!(feature = "async") && random.is_one_in(3),
            // The first and the last partition move most often.
            slow_partition: pick(random, &[0, 0, 1, 3, 3]),
            early_joiner,
            has_silent_brokers: random.is_one_in(2),
            has_hook: random.is_one_in(3),
            steps,
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

fn failure(history: &History, seed: u64) -> Option<String> {
    let history = history.clone();
    simulate_seed(seed, move || broken_rule(&history))
}

fn broken_rule(history: &History) -> Option<String> {
    let cluster = cluster_with_one_key();
    // Without a round trip, the clock would not move while a fetcher waits for room in a queue.
    network(|it| it.round_trip = millis(2));
    let handlers = Shared::default();
    handlers.lock().slow = Some((history.slow_partition, 0));
    let config = |id| named(cluster.consumer_config(GROUP), id);
    let fail = |failure: &str| _ = handlers.lock().failure.get_or_insert(failure.to_owned());
    let member = connect(config("m"));
    if history.has_hook {
        member.set_commit_hook(|_| Ok(()));
    }
    let mut threads = vec![run(&member, &history.calls, history.is_async, &handlers)];
    let mut others = Vec::new();
    let mut join = |id| {
        let other = connect(config(id));
        threads.push(run(&other, &[Call::Concurrent], false, &handlers));
        others.push(other);
    };
    wait_until(LIMIT, "the slow handler", || handlers.lock().slow.is_none());
    let slow_end = now() + SLOW;
    let outage = || {
        cluster
            .sessions
            .with(|it| it.disconnect(0, 0, OUTAGE_MILLIS))
    };
    let await_recovery = || sleep(millis(OUTAGE_MILLIS + 500));

    outage();
    history.early_joiner.into_iter().for_each(&mut join);
    if history.has_silent_brokers {
        cluster
            .disturb(0, ConnectionFault::Delay(seconds(4)))
            .unwrap();
    }
    await_recovery();
    let may_resume =
        history.early_joiner.is_none() && history.calls.iter().all(|it| *it == Call::Concurrent);
    match (may_resume, member.owned_partitions().is_empty()) {
        (true, true) => fail("resume: the member waits for the slow handler"),
        (false, false) => fail("wait: the member reads during the slow handler"),
        _ => {}
    }

    let mut shutdown = None;
    for step in &history.steps {
        match *step {
            Step::Wait(time) => sleep(time),
            Step::Outage => {
                outage();
                await_recovery();
            }
            Step::Join(id) => join(id),
            Step::Shutdown => {
                let member = member.clone();
                shutdown = Some(spawn(move || member.shutdown()));
            }
        }
    }
    // The last step takes effect before the slow message can arrive again.
    sleep(millis(200));
    cluster.heal(0).unwrap();
    // After the slow message, a batch still has its other messages.
    sleep(slow_end - now() + 4 * WORK + seconds(2));
    if others.iter().any(|it| !it.stats().is_consuming) {
        fail("release: the other member still waits");
    }
    let total = usize::try_from(i64::from(PARTITIONS) * END).unwrap();
    let end = now() + seconds(200);
    while handlers.lock().finished.len() < total && now() < end {
        sleep(seconds(1));
    }
    if handlers.lock().finished.len() < total && (shutdown.is_none() || !others.is_empty()) {
        fail("end: messages are unfinished");
    }
    let failure = handlers.lock().failure.take();
    others
        .iter()
        .chain([&member])
        .for_each(ConsumerConnector::shutdown);
    threads
        .into_iter()
        .chain(shutdown)
        .for_each(|it| it.join().unwrap());
    failure
}

fn cluster_with_one_key() -> SimulatedCluster {
    let builder = modern().version(BrokerVersion::V2_3);
    let cluster = SimulatedCluster::start(builder.topic(TOPIC, PARTITIONS, 1));
    for partition in 0..PARTITIONS {
        let messages = (0..END).map(|_| NewMessage {
            key: Some(b"key"),
            value: Some(b"order"),
            ..NewMessage::default()
        });
        cluster
            .produce_messages(TOPIC, partition, messages)
            .unwrap();
    }
    cluster
}

/// Joins the group in another thread, and handles messages until the shutdown.
fn run(
    connector: &ConsumerConnector,
    calls: &[Call],
    is_async: bool,
    handlers: &Shared,
) -> JoinHandle<()> {
    let (connector, calls, handlers) = (connector.clone(), calls.to_vec(), Arc::clone(handlers));
    spawn(move || {
        let Ok(streams) = connector.create_message_streams([(TOPIC, calls.len())]) else {
            return;
        };
        let readers = streams
            .into_values()
            .flatten()
            .zip(calls)
            .map(|(stream, call)| {
                let handlers = Arc::clone(&handlers);
                spawn(move || read(stream, call, is_async, &handlers).unwrap())
            });
        Vec::from_iter(readers)
            .into_iter()
            .for_each(|it| it.join().unwrap());
    })
}

#[cfg_attr(not(feature = "async"), allow(unused_variables))]
fn read(
    mut stream: MessageStream,
    call: Call,
    is_async: bool,
    handlers: &Shared,
) -> Result<(), StreamError> {
    let handle = |message: &Message| {
        let time = handlers.lock().begin(message);
        sleep(time);
        handlers.lock().finish(message)
    };
    match call {
        Call::Loop => stream.try_for_each(|it| handle(&it?)),
        Call::Batches | Call::Batch => {
            stream.process_batches(4, |batch| batch.iter().try_for_each(handle))
        }
        #[cfg(feature = "async")]
        Call::Concurrent if is_async => {
            let executor = crate::tests::simulator::Executor::default();
            let mut stream = crate::AsyncMessageStream::from(stream);
            let call = stream.process_concurrently(8, async |message: &Message| {
                let time = handlers.lock().begin(message);
                executor.sleep(time).await;
                handlers.lock().finish(message)
            });
            let outcome = executor.run_within(FOREVER, call).unwrap();
            // The drop of an async stream could move its shutdown to a thread outside the simulator.
            stream.connector().shutdown();
            outcome
        }
        Call::Concurrent => stream.process_concurrently(8, handle),
    }
}

impl Handlers {
    /// Records the start of a handler, and returns its time.
    fn begin(&mut self, message: &Message) -> Duration {
        let place = (message.partition(), message.offset());
        if !self.running.insert(place.0) {
            self.failure
                .get_or_insert(format!("order: {place:?} starts during another handler"));
        }
        self.slow.take_if(|it| *it == place).map_or(WORK, |_| SLOW)
    }

    fn finish(&mut self, message: &Message) -> Result<(), StreamError> {
        self.running.remove(&message.partition());
        self.finished
            .insert((message.partition(), message.offset()));
        Ok(())
    }
}

//! How long partitions are stopped in a rolling deploy of a service with slow handlers.
//!
//! Three replicas read 12 partitions of an embedded cluster with ZooKeeper, each in `process_concurrently(16)`. One after
//! the other shuts down, and its successor starts; the next one follows when all replicas are consuming. A partition
//! is *stopped* while it has a new message, and starts no handler. Beside each deploy runs the same one with an empty
//! listener, whose rebalances revoke all partitions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use kafka_zk_consumer::{ConsumerConnector, Message, RebalanceListener, StreamError};

use crate::arguments::Arguments;
use crate::report::Report;
use crate::support::{Random, wait_until};

pub(crate) const NAME: &str = "deploy";

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 12;
const KEYS: usize = 100_000;
const INTERVAL: Duration = Duration::from_millis(10);
const WORK: Duration = Duration::from_millis(10);
const SLOW_ONE_IN: usize = 200;
const LIMIT: Duration = Duration::from_mins(5);

/// Shorter pauses do not count for the time that a partition is stopped.
const NOTICEABLE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
struct Deploy {
    /// Whether a replica keeps its `consumer.id`, as in a StatefulSet.
    has_fixed_ids: bool,
    /// The time of one message in [`SLOW_ONE_IN`].
    slow: Duration,
    /// Chooses the keys and the slow messages.
    seed: u64,
}

struct Outcome {
    mean_stop: f64,
    longest_pause: f64,
    repeats: usize,
}

/// When each message was written, and when each of its handlers has started, by partition and offset.
type Times = Mutex<BTreeMap<(i32, i64), Vec<Instant>>>;

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let slow = arguments.seconds(20);
    let kinds = [
        ("fixed ids", true, slow),
        ("default ids", false, slow),
        ("fast handlers", true, WORK),
    ];
    for seed in 0..arguments.rounds as u64 {
        // The handlers only sleep, so the deploys of a round do not disturb each other.
        let runs = kinds.map(|(kind, has_fixed_ids, slow)| {
            let deploy = Deploy {
                has_fixed_ids,
                slow,
                seed,
            };
            (
                kind,
                [false, true].map(|it| thread::spawn(move || deploy.run(it))),
            )
        });
        for (kind, runs) in runs {
            let name = format!("{NAME}: {kind}");
            let [handover, whole] = runs.map(|it| it.join().unwrap());
            for (suffix, outcome) in [("", &handover), (", with a listener", &whole)] {
                report.add(
                    &name,
                    &format!("a partition is stopped, s{suffix}"),
                    outcome.mean_stop,
                );
                report.add(
                    &name,
                    &format!("longest pause, s{suffix}"),
                    outcome.longest_pause,
                );
                report.add(&name, &format!("repeats{suffix}"), outcome.repeats as f64);
            }
            if whole.mean_stop > 0.0 {
                report.add(
                    &name,
                    "stopped / with a listener",
                    handover.mean_stop / whole.mean_stop,
                );
            }
        }
    }
}

impl Deploy {
    fn run(self, has_listener: bool) -> Outcome {
        let builder = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
        let cluster = builder.topic(TOPIC, PARTITIONS, 1).start().unwrap();
        let (times, is_over) = (Arc::new(Times::default()), AtomicBool::new(false));
        let start = |number| Replica::start(self, &cluster, number, has_listener, &times);
        let mut replicas = Vec::from_iter((0..3).map(start));
        wait_for_group(&replicas);
        thread::scope(|scope| {
            scope.spawn(|| self.produce(&cluster, &times, &is_over));
            // By then, the number of slow handlers has reached its usual level.
            thread::sleep(self.slow.max(NOTICEABLE));
            for number in 0..3 {
                replicas.remove(0).finish();
                replicas.push(start(number));
                wait_for_group(&replicas);
            }
            is_over.store(true, Ordering::Relaxed);
        });
        let has_started_all = || times.lock().unwrap().values().all(|it| it.len() > 1);
        wait_until(LIMIT, "a handler of each message", has_started_all);
        let outcome = summarize(&times.lock().unwrap());
        thread::scope(|scope| {
            for replica in replicas {
                scope.spawn(move || replica.finish());
            }
        });
        outcome
    }

    fn produce(self, cluster: &EmbeddedCluster, times: &Times, is_over: &AtomicBool) {
        let (mut random, began) = (Random::new(self.seed), Instant::now());
        for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            thread::sleep((began + INTERVAL * number).saturating_duration_since(Instant::now()));
            let (partition, offset) = (
                number.cast_signed() % PARTITIONS,
                number.cast_signed() / PARTITIONS,
            );
            let key = random.below(KEYS).to_string();
            let value: &[u8] = if random.below(SLOW_ONE_IN) == 0 {
                b"slow"
            } else {
                b"fast"
            };
            let message = NewMessage {
                key: Some(key.as_bytes()),
                value: Some(value),
                ..NewMessage::default()
            };
            times
                .lock()
                .unwrap()
                .insert((partition, offset.into()), vec![Instant::now()]);
            cluster
                .produce_messages(TOPIC, partition, [message])
                .unwrap();
        }
    }
}

struct EmptyListener;

impl RebalanceListener for EmptyListener {}

struct Replica {
    connector: ConsumerConnector,
    call: JoinHandle<Result<(), StreamError>>,
}

impl Replica {
    /// Returns when the replica has joined the group.
    fn start(
        deploy: Deploy,
        cluster: &EmbeddedCluster,
        number: usize,
        has_listener: bool,
        times: &Arc<Times>,
    ) -> Self {
        let mut config = cluster.consumer_config("service");
        if deploy.has_fixed_ids {
            config = config.consumer_id(format!("replica{number}"));
        }
        let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
        if has_listener {
            connector.set_rebalance_listener(EmptyListener).unwrap();
        }
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        let times = Arc::clone(times);
        let handle = move |message: &Message| {
            let place = (message.partition(), message.offset());
            times
                .lock()
                .unwrap()
                .entry(place)
                .or_default()
                .push(Instant::now());
            thread::sleep(if message.value() == Some(b"slow") {
                deploy.slow
            } else {
                WORK
            });
            Ok(())
        };
        let call = thread::spawn(move || stream.process_concurrently(16, handle));
        Self { connector, call }
    }

    fn finish(self) {
        self.connector.shutdown();
        self.call.join().unwrap().unwrap();
    }
}

fn wait_for_group(replicas: &[Replica]) {
    wait_until(LIMIT, "the end of the rebalance", || {
        let stats = Vec::from_iter(replicas.iter().map(|it| it.connector.stats()));
        stats
            .iter()
            .all(|it| it.is_consuming && it.partitions.len() == 4)
    });
}

fn summarize(times: &BTreeMap<(i32, i64), Vec<Instant>>) -> Outcome {
    let mut pauses = Vec::new();
    for partition in 0..PARTITIONS {
        let messages = times.range((partition, 0)..(partition + 1, 0));
        let mut starts = Vec::from_iter(messages.map(|(_, it)| (it[1], it[0])));
        starts.sort_unstable();
        let mut previous = None;
        for (started, written) in starts {
            pauses.push(started - previous.map_or(written, |it| written.max(it)));
            previous = Some(started);
        }
    }
    let stopped: Duration = pauses.iter().filter(|it| **it >= NOTICEABLE).sum();
    Outcome {
        mean_stop: stopped.as_secs_f64() / f64::from(PARTITIONS),
        longest_pause: pauses.iter().max().unwrap().as_secs_f64(),
        repeats: times.values().map(|it| it.len() - 2).sum(),
    }
}

//! How long partitions are stopped in a rolling deploy of a service with slow handlers.
//!
//! Three replicas read 12 partitions of an embedded cluster, each in its own process with `process_concurrently(16)`.
//! The deploy replaces one after the other. It stops the old replica with SIGTERM and waits for its exit, and it starts
//! the new one and waits until its stream exists. A *form* chooses the order of these two steps, and the kind of group.
//!
//! A partition is *stopped* while it has a new message, and starts no handler. Each round has its own seed, so the
//! report has medians over the seeds, and the worst pause is the highest value of "longest pause".
//!
//! The filter `deploy:TEXT` selects the forms whose names contain the text, such as `deploy:ZooKeeper`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;

use crate::arguments::Arguments;
use crate::replica::{INCREMENTAL, LISTENER, Replica, TOPIC};
use crate::report::Report;
use crate::support::{Random, wait_until};

pub(crate) const NAME: &str = "deploy";

const REPLICAS: usize = 3;
const PARTITIONS: i32 = 12;
const KEYS: usize = 100_000;
const INTERVAL: Duration = Duration::from_millis(10);
const WORK: Duration = Duration::from_millis(10);
const SLOW_ONE_IN: usize = 200;
const LIMIT: Duration = Duration::from_mins(5);

/// The time in which a group without slow handlers completes its rebalances. A broker group needs several heartbeats.
const SETTLING: Duration = Duration::from_secs(10);

/// Shorter pauses do not count for the time that a partition is stopped.
const NOTICEABLE: Duration = Duration::from_millis(500);

const FORMS: [Form; 13] = [
    Form(Group::Handover, Rollout::FixedIds),
    Form(Group::Listener, Rollout::FixedIds),
    Form(Group::Handover, Rollout::OldStopsFirst),
    Form(Group::Listener, Rollout::OldStopsFirst),
    Form(Group::Handover, Rollout::NewStartsFirst),
    Form(Group::Listener, Rollout::NewStartsFirst),
    Form(Group::FastHandlers, Rollout::OldStopsFirst),
    Form(Group::Cooperative, Rollout::OldStopsFirst),
    Form(Group::Incremental, Rollout::OldStopsFirst),
    Form(Group::Range, Rollout::OldStopsFirst),
    Form(Group::Cooperative, Rollout::NewStartsFirst),
    Form(Group::Incremental, Rollout::NewStartsFirst),
    Form(Group::Range, Rollout::NewStartsFirst),
];

#[derive(Clone, Copy, PartialEq)]
struct Form(Group, Rollout);

#[derive(Clone, Copy, PartialEq)]
enum Group {
    /// A ZooKeeper group with the default settings.
    Handover,
    /// The same with an empty listener, whose rebalances revoke all partitions.
    Listener,
    /// As `Handover`, without slow messages.
    FastHandlers,
    /// A broker group with `cooperative-sticky`.
    Cooperative,
    /// The same with an empty incremental listener.
    Incremental,
    /// A broker group with the default settings.
    Range,
}

#[derive(Clone, Copy, PartialEq)]
enum Rollout {
    /// As `OldStopsFirst`, and the new replica gets the `consumer.id` of the old one, as in a StatefulSet.
    FixedIds,
    OldStopsFirst,
    NewStartsFirst,
}

/// One run of a form, on its own cluster.
struct Deploy {
    form: Form,
    cluster: EmbeddedCluster,
    /// The time of one message in [`SLOW_ONE_IN`].
    slow: Duration,
    times: Arc<Times>,
}

struct Outcome {
    mean_stop: f64,
    longest_pause: f64,
    repeats: usize,
}

/// When each message was written, and when each of its handlers has started, by partition and offset.
type Times = Mutex<BTreeMap<(i32, i64), Vec<Instant>>>;

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let is_selected = |form: &Form| arguments.selects_part(NAME, &form.name());
    let forms = Vec::from_iter(FORMS.into_iter().filter(is_selected));
    let slow = arguments.seconds(20);
    for seed in 0..arguments.rounds as u64 {
        // The handlers only sleep, so the deploys of a round run together. Without optimisation each takes nearly half
        // a core, so select only a few then. On an overloaded machine, even the form with fast handlers has long stops.
        let outcomes = thread::scope(|scope| {
            let start = |&form| scope.spawn(move || Deploy::new(form, slow).run(seed));
            let runs = Vec::from_iter(forms.iter().map(start));
            Vec::from_iter(runs.into_iter().map(|it| it.join().unwrap()))
        });
        for (form, outcome) in forms.iter().zip(&outcomes) {
            let name = format!("{NAME}: {}", form.name());
            let (stop, pause) = (outcome.mean_stop, outcome.longest_pause);
            eprintln!("seed {seed}, {name}: stopped for {stop:.1} s, longest pause {pause:.1} s");
            report.add(&name, "a partition is stopped, s", stop);
            report.add(&name, "longest pause, s", pause);
            report.add(&name, "repeats", outcome.repeats as f64);
            if let Some((figure, baseline)) = form.baseline()
                && let Some(index) = forms.iter().position(|it| *it == baseline)
                && outcomes[index].mean_stop > 0.0
            {
                report.add(&name, figure, stop / outcomes[index].mean_stop);
            }
        }
    }
}

impl Form {
    fn name(self) -> String {
        let group = match self.0 {
            Group::Handover => "ZooKeeper, handover",
            Group::Listener => "ZooKeeper, listener",
            Group::FastHandlers => "ZooKeeper, fast handlers",
            Group::Cooperative => "brokers, cooperative-sticky",
            Group::Incremental => "brokers, cooperative-sticky, incremental listener",
            Group::Range => "brokers, range",
        };
        let rollout = match self.1 {
            Rollout::FixedIds => "fixed ids",
            Rollout::OldStopsFirst => "old stops first",
            Rollout::NewStartsFirst => "new starts first",
        };
        format!("{group}, {rollout}")
    }

    /// Returns the same deploy in the group to compare with, and the name of the ratio between the two.
    fn baseline(self) -> Option<(&'static str, Self)> {
        match self.0 {
            Group::Handover => Some(("stopped / with a listener", Self(Group::Listener, self.1))),
            Group::Cooperative => Some(("stopped / with range", Self(Group::Range, self.1))),
            Group::Incremental => Some((
                "stopped / without a listener",
                Self(Group::Cooperative, self.1),
            )),
            Group::Listener | Group::FastHandlers | Group::Range => None,
        }
    }

    fn is_broker_group(self) -> bool {
        self.is_cooperative() || self.0 == Group::Range
    }

    fn is_cooperative(self) -> bool {
        matches!(self.0, Group::Cooperative | Group::Incremental)
    }
}

impl Deploy {
    fn new(form: Form, slow: Duration) -> Self {
        let version = if form.is_broker_group() {
            BrokerVersion::V4_4
        } else {
            BrokerVersion::V2_3
        };
        let builder = EmbeddedCluster::builder().version(version);
        Self {
            form,
            cluster: builder.topic(TOPIC, PARTITIONS, 1).start().unwrap(),
            slow: if form.0 == Group::FastHandlers {
                WORK
            } else {
                slow
            },
            times: Arc::default(),
        }
    }

    /// `seed` chooses the keys and the slow messages.
    fn run(&self, seed: u64) -> Outcome {
        let mut old = Vec::from_iter((0..REPLICAS).map(|it| self.start_replica(it)));
        old.iter_mut().for_each(wait_until_ready);
        thread::sleep(SETTLING);
        let mut new = thread::scope(|scope| {
            let rollout = scope.spawn(|| self.replace(old));
            self.produce(seed, || rollout.is_finished());
            rollout.join().unwrap()
        });
        wait_until(LIMIT, "a handler of each message", || {
            new.iter_mut().all(Replica::is_ready)
                && self.times.lock().unwrap().values().all(|it| it.len() > 1)
        });
        summarize(&self.times.lock().unwrap())
    }

    /// Replaces the `old` replicas one by one, and returns the new ones.
    fn replace(&self, old: Vec<Replica>) -> Vec<Replica> {
        // By then, the number of slow handlers has reached its usual level.
        thread::sleep(self.slow.max(NOTICEABLE));
        let mut new = Vec::new();
        for (number, replica) in old.into_iter().enumerate() {
            let mut start_new = || wait_until_ready(new.push_mut(self.start_replica(number)));
            if self.form.1 == Rollout::NewStartsFirst {
                start_new();
                replica.stop();
            } else {
                replica.stop();
                start_new();
            }
        }
        // Partitions can still be moving, and a stop counts only while messages arrive.
        thread::sleep(self.slow + SETTLING);
        new
    }

    fn start_replica(&self, number: usize) -> Replica {
        let mut arguments = vec![if self.form.is_broker_group() {
            format!("bootstrap.servers={}", self.cluster.bootstrap()[0])
        } else {
            format!("zookeeper.connect={}", self.cluster.connect_string())
        }];
        if self.form.0 == Group::Listener {
            arguments.push(LISTENER.into());
        }
        if self.form.0 == Group::Incremental {
            arguments.extend([LISTENER.into(), INCREMENTAL.into()]);
        }
        if self.form.is_cooperative() {
            arguments.push("partition.assignment.strategy=cooperative-sticky".into());
        }
        if self.form.1 == Rollout::FixedIds {
            arguments.push(format!("consumer.id=replica{number}"));
        }
        let times = Arc::clone(&self.times);
        Replica::start(&arguments, move |partition, offset| {
            let mut times = times.lock().unwrap();
            let of_message = times.get_mut(&(partition, offset)).unwrap();
            of_message.push(Instant::now());
        })
    }

    fn produce(&self, seed: u64, is_over: impl Fn() -> bool) {
        let (mut random, began) = (Random::new(seed), Instant::now());
        for number in (0..).take_while(|_| !is_over()) {
            thread::sleep((began + INTERVAL * number).saturating_duration_since(Instant::now()));
            let partition = number.cast_signed() % PARTITIONS;
            let offset = number.cast_signed() / PARTITIONS;
            let key = random.below(KEYS).to_string();
            let is_slow = random.below(SLOW_ONE_IN) == 0;
            let work = if is_slow { self.slow } else { WORK };
            let value = work.as_millis().to_string();
            let message = NewMessage {
                key: Some(key.as_bytes()),
                value: Some(value.as_bytes()),
                ..NewMessage::default()
            };
            self.times
                .lock()
                .unwrap()
                .insert((partition, offset.into()), vec![Instant::now()]);
            self.cluster
                .produce_messages(TOPIC, partition, [message])
                .unwrap();
        }
    }
}

fn wait_until_ready(replica: &mut Replica) {
    wait_until(LIMIT, "the stream of a replica", || replica.is_ready());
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

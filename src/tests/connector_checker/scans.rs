//! Searches for a wrong result of a `TopicScan`, while brokers or the whole cluster restart, leaders move, and logs grow and expire.
//!
//! All timers have their defaults, and all outages end within `stop.wait.ms`.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, TryRecvError};

use crate::embedded::{BrokerVersion, EmbeddedCluster};
use crate::monitoring::IncompleteReason;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::old_logs::{PRESENT, system_time, timed_message};
use crate::tests::kit::{GROUP, TOPIC};
use crate::tests::search::search;
use crate::tests::simulator::{
    SimulatedCluster, network, now, simulate_seed, sleep, spawn, wait_for,
};
use crate::{ConsumerConfigBuilder, Error, StreamError, TopicScan};

/// Also the brokers.
const PARTITIONS: [i32; 3] = [0, 1, 2];

/// The length of each log at the start. A timestamp is [`PRESENT`] plus the offset of its message.
const MESSAGES: i64 = 8;

/// The time of a power cut, and of each phase after it. A topic that is missing for so long counts as deleted.
const PHASE: Duration = Duration::from_millis(4500);

#[test]
fn random_scans_keep_the_rules() {
    search(80, ScanHistory::random, |it| &mut it.steps, failure);
}

#[derive(Clone, Debug)]
struct ScanHistory {
    version: BrokerVersion,
    replicas: usize,
    /// The offsets of the two times.
    since: Option<i64>,
    until: Option<i64>,
    /// The time from the first step to the call of `open`.
    delay: Duration,
    /// The time that the application needs for each message.
    work: Duration,
    /// Each step, and the time after it.
    steps: Vec<(ScanStep, Duration)>,
}

/// A step has no effect if the cluster refuses it.
#[derive(Clone, Copy, Debug)]
enum ScanStep {
    /// This broker stops, and the previous one restarts.
    Stop(i32),
    /// Once the scan is open, all brokers fail, and this one starts first.
    PowerCut(i32),
    MoveLeader {
        partition: i32,
        broker: i32,
    },
    /// This partition gets a message after all windows.
    Write(i32),
    Expire {
        partition: i32,
        start: i64,
    },
}

/// A new start of a log.
struct LogExpiry {
    partition: i32,
    start: i64,
    time: Instant,
}

struct ScanResult {
    opened: Instant,
    /// The partition and the offset of each message.
    delivered: Vec<(i32, i64)>,
    errors: Vec<StreamError>,
}

fn failure(history: &ScanHistory, seed: u64) -> Option<String> {
    let history = history.clone();
    let body = move || history.run().err().map(|it| format!("scan: {it}"));
    catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, body)))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
}

impl ScanHistory {
    fn random(random: &mut Random) -> Self {
        // Two power cuts could outlast `stop.wait.ms`.
        let power_cut = random.below(12);
        let step = |index| {
            let partition = pick(random, &PARTITIONS);
            let broker = pick(random, &PARTITIONS);
            let start = pick(random, &[1, 2, 5]);
            let steps = [
                ScanStep::Stop(broker),
                ScanStep::MoveLeader { partition, broker },
                ScanStep::Write(partition),
                ScanStep::Expire { partition, start },
            ];
            let longest = pick(random, &[100, 400, 3000]);
            let step = if index == power_cut {
                ScanStep::PowerCut(broker)
            } else {
                pick(random, &steps)
            };
            (step, random.millis(0, longest))
        };
        Self {
            steps: (0..6).map(step).collect(),
            version: pick(random, &[BrokerVersion::V2_3, BrokerVersion::V4_4]),
            replicas: pick(random, &[1, 1, 3]),
            since: pick(random, &[None, Some(0), Some(3), Some(4)]),
            until: pick(random, &[None, Some(6), Some(MESSAGES)]),
            delay: random.millis(0, 400),
            work: Duration::from_millis(pick(random, &[0, 300])),
        }
    }

    fn run(&self) -> Result<(), String> {
        let builder = EmbeddedCluster::builder().version(self.version).brokers(3);
        let cluster = SimulatedCluster::start(builder.topic(TOPIC, 3, self.replicas));
        for partition in PARTITIONS {
            for offset in 0..MESSAGES {
                write(&cluster, partition, offset).unwrap();
            }
        }
        network(|it| it.round_trip = Duration::from_millis(20));
        // With one message in each response, the steps meet unfetched messages.
        let config = cluster.consumer_config(GROUP).set("fetch.max.bytes", "1");
        let history = self.clone();
        let (opening, opened) = crossbeam_channel::bounded(0);
        let reader = spawn(move || history.read(config, opening));
        let expiries = self.apply_steps(&cluster, &opened);
        let result = reader.join().unwrap().map_err(|it| it.chain())?;
        let mut partitions = PARTITIONS.into_iter();
        partitions.try_for_each(|it| self.check(it, &result, &expiries))
    }

    /// Drops `opening` when the scan is open.
    fn read(
        &self,
        config: ConsumerConfigBuilder,
        opening: Sender<()>,
    ) -> Result<ScanResult, Error> {
        let mut scan = TopicScan::new(TOPIC);
        if let Some(offset) = self.since {
            scan = scan.since(system_time(PRESENT + offset));
        }
        if let Some(offset) = self.until {
            scan = scan.until(system_time(PRESENT + offset));
        }
        sleep(self.delay);
        let stream = scan.open(config)?;
        drop(opening);
        let mut result = ScanResult {
            opened: now(),
            delivered: Vec::new(),
            errors: Vec::new(),
        };
        for item in stream {
            match item {
                Ok(it) => result.delivered.push((it.partition(), it.offset())),
                Err(error) => result.errors.push(error),
            }
            sleep(self.work);
        }
        Ok(result)
    }

    fn apply_steps(&self, cluster: &SimulatedCluster, opened: &Receiver<()>) -> Vec<LogExpiry> {
        let mut expiries = Vec::new();
        let mut stopped = None;
        for (step, pause) in &self.steps {
            match *step {
                ScanStep::Stop(broker) => {
                    if let Some(previous) = stopped.replace(broker) {
                        cluster.restart(previous).unwrap();
                    }
                    cluster.stop(broker).unwrap();
                }
                ScanStep::PowerCut(first) => {
                    if let Some(previous) = stopped.take() {
                        cluster.restart(previous).unwrap();
                    }
                    wait_for(None, || {
                        opened.try_recv() == Err(TryRecvError::Disconnected)
                    });
                    cluster.cut_power();
                    sleep(PHASE);
                    cluster.start_slowly(first, PHASE);
                }
                ScanStep::MoveLeader { partition, broker } => {
                    let _ = cluster.move_leader(TOPIC, partition, broker);
                }
                ScanStep::Write(partition) => _ = write(cluster, partition, MESSAGES),
                ScanStep::Expire { partition, start } => {
                    if cluster.set_log_start(TOPIC, partition, start).is_ok() {
                        let time = now();
                        expiries.push(LogExpiry {
                            partition,
                            start,
                            time,
                        });
                    }
                }
            }
            sleep(*pause);
        }
        if let Some(broker) = stopped {
            cluster.restart(broker).unwrap();
        }
        expiries
    }

    fn check(
        &self,
        partition: i32,
        result: &ScanResult,
        expiries: &[LogExpiry],
    ) -> Result<(), String> {
        let delivered = result.delivered.iter().filter(|it| it.0 == partition);
        let delivered = Vec::from_iter(delivered.map(|it| it.1));
        let window = self.since.unwrap_or(0)..self.until.unwrap_or(i64::MAX);
        if !delivered.is_sorted_by(|a, b| a < b) || !delivered.iter().all(|it| window.contains(it))
        {
            return Err(format!("partition {partition} delivers {delivered:?}"));
        }
        let start_at = |time| {
            let earlier = expiries
                .iter()
                .filter(|it| it.partition == partition && it.time <= time);
            earlier.map(|it| it.start).max().unwrap_or(0)
        };
        if let Some(error) = result.errors.iter().find(|it| concerns(it, partition)) {
            let is_loss = error.incomplete_reason() == Some(IncompleteReason::MissingMessages);
            if is_loss && start_at(now()) > window.start {
                return Ok(());
            }
            return Err(format!("an error has no cause: {error}"));
        }
        let changes_leaders = |it: &ScanStep| {
            matches!(
                it,
                ScanStep::Stop(_) | ScanStep::PowerCut(_) | ScanStep::MoveLeader { .. }
            )
        };
        let first = match self.since {
            Some(since) => since,
            // A job notes the start of a log only when it reaches the leader, which can be after `open`.
            None if self.steps.iter().any(|it| changes_leaders(&it.0)) => start_at(now()),
            None => start_at(result.opened),
        };
        if (first..window.end.min(MESSAGES)).all(|it| delivered.contains(&it)) {
            return Ok(());
        }
        Err(format!(
            "partition {partition} succeeds with only {delivered:?}"
        ))
    }
}

fn write(cluster: &EmbeddedCluster, partition: i32, offset: i64) -> Result<i64, Error> {
    cluster.produce_messages(TOPIC, partition, [timed_message("order", PRESENT + offset)])
}

fn concerns(error: &StreamError, partition: i32) -> bool {
    match error {
        StreamError::Incomplete {
            topic_partition, ..
        } => topic_partition.partition() == partition,
        _ => true,
    }
}

impl fmt::Display for ScanHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

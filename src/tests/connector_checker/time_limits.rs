//! Searches series of jobs with `stop_after` for a success that hides an obstacle, or that the next run does not continue.
//!
//! All timers have their defaults. Broker 0 coordinates the group, and never fails.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crate::ConsumerConnector;
use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::{AccessRight, BrokerVersion, EmbeddedCluster};
use crate::monitoring::IncompleteReason;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::{GROUP, TOPIC, connect, timed};
use crate::tests::search::search;
use crate::tests::simulator::{SimulatedCluster, simulate_seed, sleep};

/// The time after its limit in which a run finishes its message and leaves.
const SHUTDOWN_TIME: Duration = Duration::from_secs(3);

#[test]
fn random_series_of_limited_runs_keep_the_rules() {
    search(40, RunSeries::random, |it| &mut it.runs, failure);
}

#[derive(Clone, Debug)]
struct RunSeries {
    version: BrokerVersion,
    runs: Vec<LimitedRun>,
}

#[derive(Clone, Copy, Debug)]
struct LimitedRun {
    limit: Duration,
    /// The time that the application needs for each message.
    work: Duration,
    obstacle: Option<RunObstacle>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunObstacle {
    /// The application drops its first message without an acknowledgement.
    DroppedMessage,
    DeniedTopic,
    /// The leader of partition 1 is down during the whole run.
    DeadLeader,
    /// Automatic commits are off, so no run continues.
    NoCommits,
    /// The application shuts the connector down after its first message.
    OwnShutdown,
}

struct SeriesWorld {
    cluster: SimulatedCluster,
    /// The end of both logs.
    end: i64,
    /// The offsets at which the next run must begin.
    stored: [i64; 2],
}

impl RunSeries {
    fn random(random: &mut Random) -> Self {
        use BrokerVersion::{V2_3, V4_4};
        use RunObstacle::*;
        let obstacles = [
            DroppedMessage,
            DeniedTopic,
            DeadLeader,
            NoCommits,
            OwnShutdown,
        ];
        let run = |_| LimitedRun {
            limit: random.millis(2000, 6000),
            work: random.millis(0, 900),
            obstacle: random.is_one_in(2).then(|| pick(random, &obstacles)),
        };
        Self {
            runs: (0..5).map(run).collect(),
            version: pick(random, &[V2_3, V4_4]),
        }
    }
}

fn failure(series: &RunSeries, seed: u64) -> Option<String> {
    let series = series.clone();
    let body = move || {
        let mut world = SeriesWorld::new(series.version);
        let failure = series.runs.iter().find_map(|run| world.check(*run).err());
        failure.map(|it| format!("obstacle: {it}"))
    };
    catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, body)))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
}

impl SeriesWorld {
    fn new(version: BrokerVersion) -> Self {
        let builder = EmbeddedCluster::builder().version(version).brokers(2);
        Self {
            cluster: SimulatedCluster::start(builder.topic(TOPIC, 2, 1).topic(OFFSETS_TOPIC, 1, 1)),
            end: 0,
            stored: [0; 2],
        }
    }

    fn check(&mut self, run: LimitedRun) -> Result<(), String> {
        for partition in 0..2 {
            self.cluster
                .produce(TOPIC, partition, ["order"; 6])
                .unwrap();
        }
        self.end += 6;
        self.set_obstacle(run, true);
        let commits = run.obstacle != Some(RunObstacle::NoCommits);
        let config = self.cluster.consumer_config(GROUP).stop_at_end(true);
        let connector = connect(config.auto_commit_enable(commits).set("consumed.on", "ack"));
        let (result, took) = timed(|| self.read(&connector, run));
        connector.shutdown();
        self.set_obstacle(run, false);
        let (consumed, reasons) = result?;
        if commits {
            self.stored = consumed;
        }

        let is_done = consumed == [self.end; 2];
        let right = match run.obstacle {
            None => None,
            Some(RunObstacle::DroppedMessage) => Some(IncompleteReason::Abandoned),
            Some(RunObstacle::DeniedTopic) => Some(IncompleteReason::Denied),
            Some(RunObstacle::DeadLeader) => Some(IncompleteReason::Stalled),
            Some(RunObstacle::NoCommits) if is_done => None,
            Some(RunObstacle::NoCommits | RunObstacle::OwnShutdown) => {
                Some(IncompleteReason::ShutDown)
            }
        };
        if reasons != right.as_slice() {
            return Err(format!("{run:?} ends with {reasons:?}, not {right:?}"));
        }
        let is_early = right.is_none() && !is_done && took < run.limit;
        if is_early || took > run.limit + SHUTDOWN_TIME {
            return Err(format!("{run:?} takes {took:?}"));
        }
        Ok(())
    }

    /// Returns the first unacknowledged offset of each partition, and the reasons of the errors.
    fn read(
        &self,
        connector: &ConsumerConnector,
        run: LimitedRun,
    ) -> Result<([i64; 2], Vec<IncompleteReason>), String> {
        connector.stop_after(run.limit).unwrap();
        let stream = connector.create_message_stream(TOPIC).unwrap();
        let mut next = self.stored;
        let mut consumed = self.stored;
        let mut reasons = Vec::new();
        for (count, item) in stream.enumerate() {
            let message = match item {
                Ok(message) => message,
                Err(error) => {
                    reasons.push(error.incomplete_reason().unwrap());
                    continue;
                }
            };
            let partition = usize::try_from(message.partition()).unwrap();
            if message.offset() != next[partition] {
                return Err(format!("{run:?} is at {next:?}, but gets {message:?}"));
            }
            next[partition] += 1;
            if count == 0 && run.obstacle == Some(RunObstacle::DroppedMessage) {
                continue;
            }
            sleep(run.work);
            if consumed[partition] == message.offset() {
                consumed[partition] += 1;
            }
            message.ack();
            if run.obstacle == Some(RunObstacle::OwnShutdown) {
                connector.shutdown();
            }
        }
        reasons.dedup();
        Ok((consumed, reasons))
    }

    fn set_obstacle(&self, run: LimitedRun, is_present: bool) {
        let cluster = &self.cluster;
        match run.obstacle {
            Some(RunObstacle::DeniedTopic) => {
                cluster.set_denied(AccessRight::ReadTopic, TOPIC, is_present)
            }
            Some(RunObstacle::DeadLeader) if is_present => cluster.stop(1).unwrap(),
            Some(RunObstacle::DeadLeader) => cluster.restart(1).unwrap(),
            _ => {}
        }
    }
}

impl fmt::Display for RunSeries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

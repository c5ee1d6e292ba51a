//! Searches for a wrong lag of a service that reads, hangs and pauses, while its leaders move and fail.
//!
//! Broker 0 coordinates the group and never fails, so that the member keeps its partitions.

use std::fmt;
use std::num::NonZeroU32;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::{BrokerVersion, ConnectionFault, EmbeddedCluster};
use crate::support::Random;
use crate::tests::connector_checker::layout::Layout;
use crate::tests::group_checker::pick;
use crate::tests::kit::{GROUP, TOPIC, connect, orders, timed};
use crate::tests::search::search;
use crate::tests::simulator::{SimulatedCluster, network, set_host, simulate_seed, sleep};
use crate::{ConsumerConfigBuilder, ConsumerConnector, MessageStream, StreamError};

/// Each partition has a replica on each of the three brokers, and begins at the broker with the same number.
const PARTITIONS: [i32; 3] = [0, 1, 2];

/// The documented age of the lag.
const FRESH: Duration = Duration::from_secs(15);

/// The time in which the member finds new leaders, or ends a rebalance, even if a broker hangs.
const RECOVERY: Duration = Duration::from_secs(20);

#[test]
fn random_lags_keep_the_rules() {
    search(20, LagHistory::random, |it| &mut it.steps, failure);
}

#[derive(Clone, Debug)]
struct LagHistory {
    version: BrokerVersion,
    /// Only its protocol, distance and limit on connections apply.
    layout: Layout,
    /// Bytes per second.
    quota: Option<NonZeroU32>,
    /// Each step, and the time after it.
    steps: Vec<(LagStep, Duration)>,
}

#[derive(Clone, Copy, Debug)]
enum LagStep {
    Write(i32),
    /// The application processes one batch. It hangs during all other steps.
    Read,
    Pause(i32),
    Resume(i32),
    Replay(i32),
    MoveLeader {
        partition: i32,
        broker: i32,
    },
    /// Replaces the previous fault.
    Disturb(i32, ConnectionFault),
    Heal,
    /// Another member joins and leaves.
    Visit,
    Check,
}

struct LagWorld {
    stream: MessageStream,
    connector: ConsumerConnector,
    config: ConsumerConfigBuilder,
    cluster: SimulatedCluster,
    ends: [i64; 3],
    leaders: [i32; 3],
    failed_broker: Option<i32>,
    /// Whether a leader or the group has changed since the last check.
    needs_recovery: bool,
}

impl LagHistory {
    fn random(random: &mut Random) -> Self {
        use BrokerVersion::*;
        let step = |random: &mut Random| (LagStep::random(random), random.millis(0, 4000));
        Self {
            version: pick(random, &[V0_8_2, V0_10_2, V2_3, V4_4]),
            layout: Layout::far(random),
            quota: NonZeroU32::new(pick(random, &[0, 0, 100])),
            steps: (0..14).map(|_| step(random)).collect(),
        }
    }
}

impl fmt::Display for LagHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl LagStep {
    fn random(random: &mut Random) -> Self {
        let (partition, broker) = (pick(random, &PARTITIONS), pick(random, &[0, 1, 2]));
        let fault = pick(random, &[ConnectionFault::Silence, ConnectionFault::Refuse]);
        let all = [
            Self::Write(partition),
            Self::Write(partition),
            Self::Read,
            Self::Pause(partition),
            Self::Resume(partition),
            Self::Replay(partition),
            Self::MoveLeader { partition, broker },
            Self::Disturb(broker.max(1), fault),
            Self::Heal,
            Self::Visit,
            Self::Check,
        ];
        pick(random, &all)
    }
}

impl LagWorld {
    fn start(history: &LagHistory) -> Self {
        let builder = EmbeddedCluster::builder().version(history.version);
        #[cfg(feature = "security")]
        let builder = match history.version {
            BrokerVersion::V0_8_2 => builder,
            _ => builder
                .listener(history.layout.protocol)
                .user("alice", "secret"),
        };
        let cluster = SimulatedCluster::start(builder.brokers(3));
        let replicas = [vec![0, 1, 2], vec![1, 2, 0], vec![2, 0, 1]];
        cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
        cluster
            .create_assigned_topic(OFFSETS_TOPIC, &[vec![0]])
            .unwrap();
        for broker in 0..3 {
            cluster.set_quota(broker, history.quota).unwrap();
        }
        network(|it| {
            it.round_trip = Duration::from_micros(history.layout.round_trip);
            it.limit = history.layout.limit;
        });
        // Each empty fetch costs CPU time.
        let config = cluster
            .consumer_config(GROUP)
            .fetch_wait_max(Duration::from_millis(500));
        let connector = connect(config.clone());
        // A partition without an offset has no lag.
        connector
            .commit_offsets_for(PARTITIONS.map(|it| (orders(it), 0)))
            .unwrap();
        Self {
            stream: connector.create_message_stream(TOPIC).unwrap(),
            connector,
            config,
            cluster,
            ends: [0; 3],
            leaders: PARTITIONS,
            failed_broker: None,
            needs_recovery: false,
        }
    }

    fn run(&mut self, step: LagStep) {
        match step {
            LagStep::Write(partition) => self.write(partition),
            LagStep::Read => {
                self.stream
                    .process_batch(Duration::ZERO, |_| Ok::<_, StreamError>(()))
                    .unwrap();
            }
            // The member refuses these three during a rebalance.
            LagStep::Pause(partition) => _ = self.connector.pause(&[orders(partition)]),
            LagStep::Resume(partition) => _ = self.connector.resume(&[orders(partition)]),
            LagStep::Replay(partition) => _ = self.connector.seek(&orders(partition), 0),
            LagStep::MoveLeader { partition, broker } => {
                self.cluster.move_leader(TOPIC, partition, broker).unwrap();
                self.leaders[index(partition)] = broker;
                self.needs_recovery = true;
            }
            LagStep::Disturb(broker, fault) => {
                self.heal();
                self.cluster.disturb(broker, fault).unwrap();
                self.failed_broker = Some(broker);
            }
            LagStep::Heal => self.heal(),
            LagStep::Visit => self.visit(),
            LagStep::Check => self.check(),
        }
    }

    fn write(&mut self, partition: i32) {
        self.cluster.produce(TOPIC, partition, ["tea"]).unwrap();
        self.ends[index(partition)] += 1;
    }

    fn heal(&mut self) {
        if let Some(broker) = self.failed_broker.take() {
            self.cluster.heal(broker).unwrap();
            self.needs_recovery = true;
        }
    }

    fn visit(&mut self) {
        // The limit on connections applies to each host.
        set_host(1);
        let other = connect(self.config.clone());
        let _stream = other.create_message_stream(TOPIC).unwrap();
        other.shutdown();
        set_host(0);
        self.needs_recovery = true;
    }

    /// Writes to each log, and requires the true lag of each partition whose leader responds.
    fn check(&mut self) {
        if self.needs_recovery {
            sleep(RECOVERY);
            self.needs_recovery = false;
        }
        PARTITIONS.into_iter().for_each(|it| self.write(it));
        sleep(FRESH);
        let stats = self.connector.stats();
        assert_eq!((stats.partitions.len(), stats.sessions_lost), (3, 0));
        for (number, partition) in stats.partitions.iter().enumerate() {
            if Some(self.leaders[number]) != self.failed_broker {
                let lag = self.ends[number].abs_diff(partition.consumed.unwrap());
                assert_eq!(partition.current_lag(), Some(lag), "{partition:?}");
            }
        }
    }
}

fn index(partition: i32) -> usize {
    partition.try_into().unwrap()
}

fn failure(history: &LagHistory, seed: u64) -> Option<String> {
    let history = history.clone();
    let run = move || {
        let mut world = LagWorld::start(&history);
        for (step, time) in &history.steps {
            world.run(*step);
            sleep(*time);
        }
        world.check();
        // At a hung broker, a lookup is under way for half of the time.
        let ((), took) = timed(|| world.connector.shutdown());
        let limit = Duration::from_millis(200) + 5 * network(|it| it.round_trip);
        assert!(took < limit, "the shutdown took {took:?}");
    };
    let outcome = catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, run)));
    outcome
        .err()
        .map(|_| String::from("lag: see the panic above"))
}

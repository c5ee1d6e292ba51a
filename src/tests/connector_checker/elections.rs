//! Searches elections and rebalances during outages of the brokers, for a member whose offsets are in ZooKeeper.
//!
//! The member keeps partition 0, and each log grows past its position again, so only leader epochs show a truncation.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crate::config::{GroupCoordination, OffsetsStorage};
use crate::embedded::{BrokerVersion, ConnectionFault, EmbeddedCluster};
use crate::monitoring::Event;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::{GROUP, TOPIC, connect, events_so_far, orders, take};
use crate::tests::search::search;
use crate::tests::simulator::{SimulatedCluster, simulate_seed, sleep};
use crate::{ConsumerConfigBuilder, ConsumerConnector, MessageStream};

/// The messages after each election, and so the most that the next one loses.
const WRITTEN: i64 = 4;

/// Long enough for a rebalance with a retry.
const REBALANCE: Duration = Duration::from_secs(5);

#[test]
fn random_elections_keep_the_rules() {
    search(40, Elections::random, |it| &mut it.outages, failure);
}

#[derive(Clone, Debug)]
struct Elections {
    /// The metadata of Kafka 4.4 has the epoch of the leader, and that of 2.3 does not.
    version: BrokerVersion,
    commits_automatically: bool,
    outages: Vec<BrokerOutage>,
}

#[derive(Clone, Debug)]
struct BrokerOutage {
    /// The number of messages that the new leader lacks.
    lost: i64,
    /// Whether the next messages are written only after the outage.
    is_quiet: bool,
    incidents: Vec<Incident>,
}

#[derive(Clone, Copy, Debug)]
enum Incident {
    AddPartition,
    /// Another member joins, takes the other partitions, and leaves.
    Visit,
    /// The member cannot reach ZooKeeper for these milliseconds. Its lease ends after 4,500, its session after 6,000.
    Disconnect(u64),
    /// Retention deletes all messages that the member has read.
    Expire,
    /// Compaction removes the last of them.
    Compact,
}

struct ElectionWorld {
    stream: MessageStream,
    connector: ConsumerConnector,
    config: ConsumerConfigBuilder,
    cluster: SimulatedCluster,
    partitions: i32,
    elections: i32,
    /// The end of the log of partition 0.
    end: i64,
}

impl Elections {
    fn random(random: &mut Random) -> Self {
        Self {
            version: pick(random, &[BrokerVersion::V2_3, BrokerVersion::V4_4]),
            commits_automatically: random.is_one_in(2),
            outages: (0..3).map(|_| BrokerOutage::random(random)).collect(),
        }
    }
}

impl fmt::Display for Elections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:#?}")
    }
}

impl BrokerOutage {
    fn random(random: &mut Random) -> Self {
        use Incident::*;
        let all = [
            AddPartition,
            Visit,
            Disconnect(5000),
            Disconnect(9000),
            Expire,
            Compact,
        ];
        let lost = pick(random, &[0, 0, 1, 2, WRITTEN]);
        Self {
            lost,
            is_quiet: lost == 0 && random.is_one_in(2),
            incidents: (0..random.below(4)).map(|_| pick(random, &all)).collect(),
        }
    }
}

impl ElectionWorld {
    fn start(history: &Elections) -> Self {
        let builder = EmbeddedCluster::builder().version(history.version);
        let cluster = SimulatedCluster::start(builder.brokers(2).topic(TOPIC, 2, 2));
        let config = cluster
            .consumer_config(GROUP)
            .zookeeper_connect(cluster.connect_string())
            .group_coordination(GroupCoordination::ZooKeeper)
            .offsets_storage(OffsetsStorage::ZooKeeper)
            .auto_commit_enable(history.commits_automatically)
            .consumer_timeout(Some(Duration::from_mins(1)));
        let connector = connect(config.clone().consumer_id("a"));
        let mut world = Self {
            stream: connector.create_message_stream(TOPIC).unwrap(),
            connector,
            config,
            cluster,
            partitions: 2,
            elections: 0,
            end: 0,
        };
        let written = world.write(WRITTEN);
        world.read(&written);
        world
    }

    fn run(&mut self, outage: &BrokerOutage) {
        let (from, to) = (self.end, self.end - outage.lost);
        for broker in 0..2 {
            self.cluster
                .disturb(broker, ConnectionFault::Refuse)
                .unwrap();
        }
        self.elections += 1;
        self.end = to;
        let leader = self.elections % 2;
        self.cluster.elect_uncleanly(TOPIC, 0, leader, to).unwrap();
        outage.incidents.iter().for_each(|it| self.cause(*it));
        if outage.is_quiet {
            self.heal();
            sleep(REBALANCE);
        }
        let written = self.write(WRITTEN.max(outage.lost + 1));
        self.heal();
        self.read(&written);

        let truncation = Event::LogTruncated {
            topic_partition: orders(0),
            from,
            to,
        };
        let reported = Vec::from_iter(events_so_far(&self.connector).filter(is_about_log));
        assert_eq!(reported, Vec::from_iter((to < from).then_some(truncation)));
    }

    fn cause(&mut self, incident: Incident) {
        let (cluster, end) = (&self.cluster, self.end);
        match incident {
            Incident::AddPartition => {
                self.partitions += 1;
                cluster.add_partitions(TOPIC, self.partitions).unwrap();
            }
            Incident::Visit => {
                let other = connect(self.config.clone().consumer_id("b"));
                let _stream = other.create_message_stream(TOPIC).unwrap();
                other.shutdown();
            }
            Incident::Disconnect(millis) => {
                cluster.sessions.with(|it| it.disconnect(0, 0, millis));
                sleep(Duration::from_millis(millis));
            }
            Incident::Expire => return cluster.set_log_start(TOPIC, 0, end).unwrap(),
            Incident::Compact => return cluster.compact(TOPIC, 0, end - 1..end).unwrap(),
        }
        sleep(REBALANCE);
    }

    fn heal(&self) {
        (0..2).for_each(|broker| self.cluster.heal(broker).unwrap());
    }

    /// Appends messages, each in its own batch, and returns their values.
    fn write(&mut self, count: i64) -> Vec<String> {
        let values = Vec::from_iter((0..count).map(|it| format!("{}/{it}", self.elections)));
        for value in &values {
            self.cluster.produce(TOPIC, 0, [value]).unwrap();
        }
        self.end += count;
        values
    }

    fn read(&mut self, written: &[String]) {
        assert_eq!(take(&mut self.stream, written.len()), written);
        self.stream.commit().unwrap();
    }
}

fn is_about_log(event: &Event) -> bool {
    matches!(
        event,
        Event::LogTruncated { .. } | Event::OffsetReset { .. } | Event::StoredEpochMissing { .. }
    )
}

fn failure(history: &Elections, seed: u64) -> Option<String> {
    let history = history.clone();
    let run = move || {
        let mut world = ElectionWorld::start(&history);
        history.outages.iter().for_each(|it| world.run(it));
    };
    let outcome = catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, run)));
    outcome
        .err()
        .map(|_| String::from("epoch: see the panic above"))
}

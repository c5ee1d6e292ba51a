//! Searches elections that the former leader misses, on two brokers whose metadata has no leader epochs.

use std::error::Error;
use std::fmt;
use std::panic::catch_unwind;
use std::time::Duration;

use crate::embedded::{BrokerVersion, EmbeddedCluster};
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::{GROUP, TOPIC, connect, take};
use crate::tests::search::search;
use crate::tests::simulator::{NetworkFault, SimulatedCluster, network, simulate_seed, sleep};
use crate::{ConsumerConfigBuilder, TopicScan};

const PAUSE: Duration = Duration::from_secs(20);

#[test]
fn random_ties_keep_the_rules() {
    search(20, Ties::random, |it| &mut it.steps, failure);
}

#[derive(Clone, Debug)]
struct Ties {
    version: BrokerVersion,
    steps: Vec<TieStep>,
}

#[derive(Clone, Copy, Debug)]
enum TieStep {
    Elect { is_missed: bool },
    PauseLeader,
    SlowZooKeeper,
    Idle,
}

impl Ties {
    fn random(random: &mut Random) -> Self {
        use TieStep::*;
        let [missed, clean] = [true, false].map(|is_missed| Elect { is_missed });
        let all = [missed, missed, clean, PauseLeader, SlowZooKeeper, Idle];
        Self {
            steps: (0..6).map(|_| pick(random, &all)).collect(),
            version: pick(random, &[BrokerVersion::V0_8_2, BrokerVersion::V2_3]),
        }
    }

    /// After each step, writes a message, which a new job and the member must read.
    ///
    /// A scan without ZooKeeper must read it too, but may fail while a broker misses the controller.
    fn run(&self) {
        let builder = EmbeddedCluster::builder().version(self.version);
        let cluster = SimulatedCluster::start(builder.brokers(2));
        cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
        let config = cluster.consumer_config(GROUP);
        let config = config.consumer_timeout(Some(3 * PAUSE));
        let member = connect(config.clone());
        let mut stream = member.create_message_stream(TOPIC).unwrap();
        let slow = Duration::from_millis(600);
        let mut leader = 0;
        let mut is_tied = false;
        for (count, step) in (1..).zip(&self.steps) {
            let route = cluster.route_to(leader);
            match *step {
                TieStep::Elect { is_missed } => {
                    cluster.set_misses_controller(leader, is_missed);
                    is_tied = is_missed;
                    leader = 1 - leader;
                    cluster.set_misses_controller(leader, false);
                    cluster.move_leader(TOPIC, 0, leader).unwrap();
                }
                TieStep::PauseLeader => {
                    network(|it| it.disturb(route, NetworkFault::Silence, PAUSE))
                }
                TieStep::SlowZooKeeper => cluster.sessions.with(|it| it.round_trip = slow),
                TieStep::Idle => sleep(2 * PAUSE),
            }
            let value = format!("{count}");
            cluster.produce(TOPIC, 0, [&value]).unwrap();
            let job = connect(config.clone().group_id(value.as_str()).stop_at_end(true));
            let read = job.create_message_stream(TOPIC).unwrap();
            assert_eq!(read.map(Result::unwrap).count(), count);
            assert_eq!(take(&mut stream, 1), [value]);
            if self.version == BrokerVersion::V2_3 {
                match scan_without_zookeeper(&cluster) {
                    Ok(scanned) => assert_eq!(scanned, count),
                    Err(error) => assert!(is_tied, "{error}"),
                }
            }
        }
    }
}

fn scan_without_zookeeper(cluster: &EmbeddedCluster) -> Result<usize, Box<dyn Error>> {
    let config = ConsumerConfigBuilder::default()
        .set("bootstrap.servers", cluster.bootstrap()[0].to_string())
        .stop_wait(PAUSE / 2);
    let messages: Result<Vec<_>, _> = TopicScan::new(TOPIC).open(config)?.collect();
    Ok(messages?.len())
}

impl fmt::Display for Ties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:#?}")
    }
}

fn failure(history: &Ties, seed: u64) -> Option<String> {
    let history = history.clone();
    let panic = catch_unwind(|| simulate_seed(seed, move || history.run())).err();
    panic.map(|_| String::from("tie: see the panic above"))
}

//! Searches elections that the former leader misses, on two brokers whose metadata has no leader epochs.

use std::fmt;
use std::panic::catch_unwind;
use std::time::Duration;

use crate::embedded::EmbeddedCluster;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::{GROUP, TOPIC, connect, take};
use crate::tests::search::search;
use crate::tests::simulator::{NetworkFault, SimulatedCluster, network, simulate_seed, sleep};

const PAUSE: Duration = Duration::from_secs(20);

#[test]
fn random_ties_keep_the_rules() {
    search(20, Ties::random, |it| &mut it.0, failure);
}

#[derive(Clone)]
struct Ties(Vec<TieStep>);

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
        Self((0..6).map(|_| pick(random, &all)).collect())
    }

    /// After each step, writes a message, which a new job and the member must read.
    fn run(&self) {
        let cluster = SimulatedCluster::start(EmbeddedCluster::builder().brokers(2));
        cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
        let config = cluster.consumer_config(GROUP);
        let config = config.consumer_timeout(Some(3 * PAUSE));
        let member = connect(config.clone());
        let mut stream = member.create_message_stream(TOPIC).unwrap();
        let slow = Duration::from_millis(600);
        let mut leader = 0;
        for (count, step) in (1..).zip(&self.0) {
            let route = cluster.route_to(leader);
            match *step {
                TieStep::Elect { is_missed } => {
                    cluster.set_misses_controller(leader, is_missed);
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
        }
    }
}

impl fmt::Display for Ties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#?}", self.0)
    }
}

fn failure(history: &Ties, seed: u64) -> Option<String> {
    let history = history.clone();
    let panic = catch_unwind(|| simulate_seed(seed, move || history.run())).err();
    panic.map(|_| String::from("tie: see the panic above"))
}

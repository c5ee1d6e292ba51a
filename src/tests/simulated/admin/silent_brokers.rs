//! Calls for many groups while one of three brokers does not respond.

use crate::Error;
use crate::admin::{GroupAdmin, ResetTarget};
use crate::cluster::OFFSETS_TOPIC;
use crate::config::GroupCoordination::{self, Kafka, ZooKeeper};
use crate::embedded::ConnectionFault;
use crate::tests::kit::*;
use crate::tests::simulated::admin::harness::{admin_of, import, reset};

const SILENT: i32 = 1;

/// Enough groups that one timeout for each would exceed [`LIMIT`], even in 32 threads.
const GROUPS: usize = 400;

/// Five minutes, or ten times `socket.timeout.ms`.
const LIMIT: std::time::Duration = std::time::Duration::from_mins(5);

#[test]
fn a_silent_leader_delays_only_the_first_plans() {
    for coordination in [ZooKeeper, Kafka] {
        println!("{coordination:?}");
        simulate(move || {
            let (_cluster, admin) = with_silent_broker(coordination, &[vec![0]]);
            // Every tenth group reads the partition of a broker that responds.
            let partition = |number: usize| if number % 10 == 9 { 0 } else { SILENT };
            let targets = Vec::from_iter((0..GROUPS).map(|it| target(it, partition(it))));
            let (plans, took) = timed(|| Vec::from_iter(admin.plan_resets(&targets, &[], false)));
            for (number, plan) in plans.into_iter().enumerate() {
                match (partition(number), plan) {
                    (SILENT, Err(Error::Broker { .. })) => {}
                    (0, Ok(plan)) => admin.reset(&plan).unwrap(),
                    (_, plan) => panic!("{number}: {plan:?}"),
                }
            }
            assert!(took < LIMIT, "{took:?}");
        });
    }
}

#[test]
fn a_silent_coordinator_delays_only_the_first_plans() {
    for coordination in [ZooKeeper, Kafka] {
        println!("{coordination:?}");
        simulate(move || {
            let (_cluster, admin) = with_silent_broker(coordination, &[vec![0], vec![SILENT]]);
            let targets = Vec::from_iter((0..GROUPS).map(|it| target(it, 0)));
            let (plans, took) = timed(|| Vec::from_iter(admin.plan_resets(&targets, &[], false)));
            assert_eq!(plans.iter().flatten().count(), GROUPS / 2);
            assert!(took < LIMIT, "{took:?}");
        });
    }
}

#[test]
fn a_broker_that_responds_again_serves_all_groups() {
    for (label, coordinator, partition) in [("leader", 0, SILENT), ("coordinator", SILENT, 0)] {
        println!("{label}");
        simulate(move || {
            let (cluster, admin) = with_silent_broker(Kafka, &[vec![coordinator]]);
            let (_, target) = target(0, partition);
            assert!(reset(&admin, "first", &target).is_err());
            let (result, took) = timed(|| reset(&admin, "later", &target));
            assert!(result.is_err_and(|it| it.is_retriable()));
            assert!(took < seconds(1), "{took:?}");
            cluster.heal(SILENT).unwrap();
            import(&admin, "first", &[partition], 0);
            import(&admin, "later", &[partition], 0);
        });
    }
}

/// Each broker leads the partition of `orders` with its id. `coordinators` has the replicas of the offsets topic.
fn with_silent_broker(
    coordination: GroupCoordination,
    coordinators: &[Vec<i32>],
) -> (SimulatedCluster, GroupAdmin) {
    let cluster = SimulatedCluster::start(modern().brokers(3));
    let leaders = [vec![0], vec![1], vec![2]];
    cluster.create_assigned_topic(TOPIC, &leaders).unwrap();
    cluster
        .create_assigned_topic(OFFSETS_TOPIC, coordinators)
        .unwrap();
    let admin = admin_of(&cluster, coordination);
    cluster.disturb(SILENT, ConnectionFault::Silence).unwrap();
    (cluster, admin)
}

fn target(number: usize, partition: i32) -> (String, ResetTarget) {
    let offsets = [(orders(partition), 0)].into();
    (format!("g{number:03}"), ResetTarget::Offsets(offsets))
}

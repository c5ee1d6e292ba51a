//! Two registered brokers that name different leaders, because one misses the requests of the controller.

use std::assert_matches;

use super::starting_clusters::{count, without_zookeeper};
use crate::admin::{GroupAdmin, ResetTarget};
use crate::config::{GroupCoordination, OffsetsStorage};
use crate::tests::kit::two_brokers::{ROUNDS, run_job, write};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{Error, TopicPartition, TopicScan};

const STATE: &str = "/brokers/topics/orders/partitions/0/state";

#[test]
fn jobs_read_the_new_leader_also_with_a_slow_zookeeper() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        for round_trip in [0, 600] {
            println!("{version}, {round_trip} ms");
            simulate(move || {
                let cluster = healthy(version);
                cause_tie(&cluster);
                cluster
                    .sessions
                    .with(|it| it.round_trip = millis(round_trip));
                assert_jobs_read(&cluster, 5);
            });
        }
    }
}

#[test]
fn jobs_find_a_leader_whose_start_the_old_one_has_missed() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        cluster.stop(1).unwrap();
        cluster.set_misses_controller(0, true);
        cluster.restart(1).unwrap();
        cluster.move_leader(TOPIC, 0, 1).unwrap();
        write(&cluster, 2..5);
        assert_jobs_read(&cluster, 5);
    });
}

#[test]
fn a_member_repeats_nothing_while_the_new_leader_is_away() {
    for (label, fault, stored) in [
        ("paused", ConnectionFault::Silence, r#"{"leader":1}"#),
        ("dead", ConnectionFault::Refuse, r#"{"leader":-1}"#),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = healthy(BrokerVersion::V0_8_2);
            let (_connector, mut stream) = join(config(&cluster));
            take(&mut stream, 2);
            cause_tie(&cluster);
            let (read, time) = timed(|| take(&mut stream, 3));
            assert_eq!(read, values(0, 2..5));
            assert!(time < seconds(30), "{time:?}");
            sleep(seconds(60));

            cluster.disturb(1, fault).unwrap();
            cluster.sessions.with(|it| it.put(STATE, stored));
            sleep(seconds(20));
            assert_silent(&mut stream);
            cluster.heal(1).unwrap();
            cluster.sessions.with(|it| it.put(STATE, r#"{"leader":1}"#));
            write(&cluster, 5..6);
            assert_eq!(take(&mut stream, 1), values(0, 5..6));
        });
    }
}

#[test]
fn a_new_member_keeps_its_offset_while_the_leader_is_dead() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        cause_tie(&cluster);
        assert_eq!(run_job(config(&cluster)).0, values(0, 0..5));
        cluster.disturb(1, ConnectionFault::Refuse).unwrap();
        cluster
            .sessions
            .with(|it| it.put(STATE, r#"{"leader":-1}"#));

        let (_connector, mut stream) = join(config(&cluster));
        sleep(seconds(20));
        assert_silent(&mut stream);
        cluster.heal(1).unwrap();
        cluster.sessions.with(|it| it.put(STATE, r#"{"leader":1}"#));
        write(&cluster, 5..6);
        assert_eq!(take(&mut stream, 1), values(0, 5..6));
    });
}

#[test]
fn a_job_waits_for_a_new_leader_that_pauses() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        cause_tie(&cluster);
        let route = cluster.route_to(1);
        network(|it| it.disturb(route, NetworkFault::Silence, seconds(20)));
        assert_jobs_read(&cluster, 5);
    });
}

#[test]
fn a_reset_plans_the_end_of_the_new_leader() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        run_job(config(&cluster));
        cause_tie(&cluster);
        for _ in 0..ROUNDS {
            assert_eq!(planned_offset(&cluster, &ResetTarget::Latest).unwrap(), 5);
        }
    });
}

#[test]
fn a_reset_reads_no_state_node_of_other_partitions() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        cluster.create_topic("other", 100, 2).unwrap();
        run_job(config(&cluster));
        let requests_of_plan = || {
            let before = cluster.sessions.with(|it| it.requests);
            assert_eq!(planned_offset(&cluster, &ResetTarget::Latest).unwrap(), 2);
            cluster.sessions.with(|it| it.requests) - before
        };
        let usual = requests_of_plan();
        cluster.stop(1).unwrap();
        let with_one_broker = requests_of_plan();
        assert!(
            with_one_broker <= usual + 1,
            "{with_one_broker} requests instead of {usual}"
        );
    });
}

#[test]
fn resets_of_several_groups_read_a_state_node_once() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        let requests_of_plans = || {
            let before = cluster.sessions.with(|it| it.requests);
            assert_eq!(planned_imports(&cluster, 2, &[TOPIC; 10]), [Some(2); 10]);
            cluster.sessions.with(|it| it.requests) - before
        };
        let usual = requests_of_plans();
        cluster.stop(1).unwrap();
        let with_one_broker = requests_of_plans();
        assert!(
            with_one_broker <= usual + 1,
            "{with_one_broker} requests instead of {usual}"
        );
    });
}

#[test]
fn the_plan_of_one_group_proves_no_leader_of_another() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        cluster.create_assigned_topic("other", &[vec![0]]).unwrap();
        cause_tie(&cluster);
        cluster.disturb(1, ConnectionFault::Refuse).unwrap();
        let planned = planned_imports(&cluster, 4, &["other", TOPIC, TOPIC, "other"]);
        assert_eq!(planned, [Some(0), None, None, Some(0)]);
    });
}

#[test]
fn a_reset_fails_if_only_the_former_leader_responds() {
    for stored in [r#"{"leader":1}"#, r#"{"leader":-1}"#] {
        println!("{stored}");
        simulate(move || {
            let cluster = healthy(BrokerVersion::V0_8_2);
            run_job(config(&cluster));
            cause_tie(&cluster);
            cluster.disturb(1, ConnectionFault::Refuse).unwrap();
            cluster.sessions.with(|it| it.put(STATE, stored));
            for target in [ResetTarget::Latest, ResetTarget::Offset(4)] {
                let planned = planned_offset(&cluster, &target);
                assert!(planned.is_err(), "{target:?}: {planned:?}");
            }
        });
    }
}

#[test]
fn a_job_ends_after_the_new_leader_learns_of_its_election() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V0_8_2);
        cluster.set_misses_controller(1, true);
        cluster.move_leader(TOPIC, 0, 1).unwrap();
        crate::runtime::scope(|scope| {
            scope.spawn(|| assert_jobs_read(&cluster, 2));
            sleep(seconds(2));
            cluster.set_misses_controller(1, false);
        });
    });
}

#[test]
fn jobs_with_a_silent_follower_need_no_state_node() {
    type Change = fn(&SimulatedCluster);
    let changes: [(&str, Change); 4] = [
        ("readable", |_| ()),
        ("protected", |cluster| {
            cluster.sessions.with(|it| it.denied = Some(STATE))
        }),
        ("invalid", |cluster| {
            cluster.sessions.with(|it| it.put(STATE, "{"))
        }),
        ("missing", |cluster| {
            cluster
                .zookeeper()
                .local_session()
                .delete(STATE, None)
                .unwrap();
        }),
    ];
    for (label, change) in changes {
        println!("{label}");
        simulate(move || {
            let cluster = healthy(BrokerVersion::V0_8_2);
            change(&cluster);
            cluster.disturb(1, ConnectionFault::Silence).unwrap();
            assert_eq!(run_job(config(&cluster)).0, values(0, 0..2));
        });
    }
}

#[test]
fn brokers_with_epochs_decide_without_the_state_node() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V4_4);
        cause_tie(&cluster);
        cluster.sessions.with(|it| it.put(STATE, r#"{"leader":0}"#));
        assert_jobs_read(&cluster, 5);
    });
}

#[test]
fn a_scan_without_zookeeper_reads_the_rest_and_fails() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = healthy(BrokerVersion::V2_3);
            cluster.create_assigned_topic("other", &[vec![1]]).unwrap();
            cluster.produce("other", 0, ["other"]).unwrap();
            cause_tie(&cluster);
            for _ in 0..ROUNDS {
                let config = without_zookeeper(&cluster).stop_wait(seconds(10));
                let mut scan = TopicScan::new([TOPIC, "other"]).open(config).unwrap();
                assert_eq!(take(&mut scan, 1), ["other"]);
                let errors = Vec::from_iter(scan.map(|it| it.unwrap_err().to_string()));
                assert_matches!(&errors[..], [it] if it.contains("no leader of orders/0"));
            }
        });
    });
    assert!(
        log.contains("two brokers name different leaders of orders/0"),
        "{log}"
    );
}

#[test]
fn a_scan_without_zookeeper_outlasts_a_short_tie() {
    type Fix = fn(&SimulatedCluster);
    let fixes: [(&str, Fix); 2] = [
        ("the controller reaches the broker", |it| {
            it.set_misses_controller(0, false)
        }),
        ("the former leader stops", |it| it.stop(0).unwrap()),
    ];
    for (label, advice) in fixes {
        println!("{label}");
        simulate(move || {
            let cluster = healthy(BrokerVersion::V2_3);
            cause_tie(&cluster);
            let readers = [0; ROUNDS].map(|_| {
                let config = without_zookeeper(&cluster);
                spawn(move || count(TopicScan::new(TOPIC).open(config).unwrap()))
            });
            sleep(seconds(20));
            advice(&cluster);
            assert_eq!(readers.map(|it| it.join().unwrap()), [5; ROUNDS]);
        });
    }
}

#[test]
fn a_service_without_zookeeper_reads_during_a_tie() {
    simulate(|| {
        let cluster = healthy(BrokerVersion::V2_3);
        cause_tie(&cluster);
        let config = without_zookeeper(&cluster).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(config).unwrap();
        let mut streams = connector
            .create_message_streams_for([orders(0)], 1)
            .unwrap();
        assert_eq!(take(&mut streams[0], 2), values(0, 0..2));
    });
}

/// Starts two brokers. Broker 0 leads the only partition, which has two messages.
fn healthy(version: BrokerVersion) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(EmbeddedCluster::builder().version(version).brokers(2));
    cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
    write(&cluster, 0..2);
    cluster
}

/// Elects broker 1, which gets three more messages. Broker 0 misses that.
fn cause_tie(cluster: &SimulatedCluster) {
    cluster.set_misses_controller(0, true);
    cluster.move_leader(TOPIC, 0, 1).unwrap();
    write(cluster, 2..5);
}

fn planned_offset(cluster: &SimulatedCluster, target: &ResetTarget) -> Result<i64, Error> {
    let admin = GroupAdmin::connect(&config(cluster).build().unwrap()).unwrap();
    let plan = admin.plan_reset(GROUP, &[], target, false)?;
    Ok(plan.changes[&orders(0)].new)
}

/// Plans `offset` in partition 0 of each topic, each for another group. A failed plan yields `None`.
fn planned_imports(cluster: &SimulatedCluster, offset: i64, topics: &[&str]) -> Vec<Option<i64>> {
    let mut targets = Vec::new();
    for (number, topic) in topics.iter().enumerate() {
        let offsets = [(TopicPartition::new(*topic, 0), offset)];
        targets.push((format!("g{number}"), ResetTarget::Offsets(offsets.into())));
    }
    let admin = GroupAdmin::connect(&config(cluster).build().unwrap()).unwrap();
    admin
        .plan_resets(&targets, &[], false)
        .map(|plan| plan.ok()?.changes.into_values().next().map(|it| it.new))
        .collect()
}

#[track_caller]
fn assert_jobs_read(cluster: &SimulatedCluster, count: i32) {
    for round in 0..ROUNDS {
        let config = config(cluster)
            .group_id(format!("job{round}"))
            .zookeeper_connect(cluster.connect_string())
            .group_coordination(GroupCoordination::ZooKeeper)
            .offsets_storage(OffsetsStorage::ZooKeeper);
        assert_eq!(run_job(config).0, values(0, 0..count), "job {round}");
    }
}

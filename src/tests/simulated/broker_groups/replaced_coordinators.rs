//! Coordinators that do not know of their replacement.

use std::time::{Duration, Instant};

use crate::ConsumerConfigBuilder;
use crate::embedded::{Api, ClusterBuilder, ConnectionFault, EmbeddedCluster, ResponseFault};
use crate::monitoring::Event;
use crate::protocol::ErrorCode;
use crate::tests::kit::one_coordinator::*;
use crate::tests::kit::*;
use crate::tests::simulator::network;

const SESSION: Duration = seconds(10);

#[test]
fn idle_member_leaves_an_isolated_coordinator() {
    simulate(|| {
        let cluster = SimulatedCluster::start(two_brokers());
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let config = |id| {
            group
                .config(id)
                .auto_commit_enable(false)
                .session_timeout(2 * SESSION)
        };
        let first = group.join_with("a", connect(config("a")));
        let since = now();
        cluster.set_isolated(0, true).unwrap();
        let second = group.join_with("b", connect(config("b")));
        let ownership = watch_ownership([&first, &second]);
        wait_for_broker_1(&first, since);
        group.wait_for_owners(&[&first, &second]);
        ownership.finish();
        assert_eq!(first.connector.stats().sessions_lost, 0);
        group.finish([first, second]);
    });
}

#[test]
fn timed_out_commit_moves_both_channels() {
    // No confirmation is due during the test.
    simulate(|| {
        let long = seconds(1800);
        let cluster = SimulatedCluster::start(two_brokers());
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let config = group
            .config("a")
            .session_timeout(long)
            .rebalance_timeout(long);
        let member = group.join_with("a", connect(config));
        group.wait_for_commits();
        let since = now();
        cluster.set_isolated(0, true).unwrap();
        wait_for_broker_1(&member, since);
        group.wait_for_commits();
        assert_eq!(member.rebalances(), 1);
        group.finish([member]).assert_without_repeats();
    });
}

#[test]
fn rejected_commit_makes_the_member_rejoin() {
    simulate(|| {
        // Otherwise the loss and the next generation would have the same time.
        network(|it| it.round_trip = millis(2));
        for code in [ErrorCode::IllegalGeneration, ErrorCode::UnknownMemberId] {
            let cluster = SimulatedCluster::start(kafka_4());
            let group = BrokerGroup::start(&*cluster, TOPIC);
            let member = group.join_with("a", connect(group.config("a").session_timeout(SESSION)));
            group.wait_for_commits();
            let since = now();
            let fault = ResponseFault::Error(code);
            cluster.spoil_response(0, Api::OffsetCommit, fault).unwrap();
            let lost = member.wait_for_event(since, "the loss", |it| {
            matches!(it, Event::MembershipLost { reason } if reason.contains(&code.to_string()))
        });
            member.wait_for_event(lost, "the next generation", |it| {
                matches!(it, Event::RebalanceFinished { .. })
            });
            assert_eq!(member.connector.stats().sessions_lost, 1);
            group.finish([member]);
        }
    });
}

#[test]
fn member_that_reaches_only_the_old_coordinator_stops() {
    simulate(|| {
        let cluster = SimulatedCluster::start(two_brokers());
        let member = Member::join(idle_config(&cluster), &Journal::default());
        let since = now();
        cluster.disturb(1, ConnectionFault::Silence).unwrap();
        cluster.set_isolated(0, true).unwrap();
        let ended =
            member.wait_for_event(since, "the end of the lease", |it| *it == Event::LeaseEnded);
        assert!(ended - since < SESSION, "{:?}", ended - since);
        member.wait_for_event(since, "the reason", |it| {
            it.to_string().contains("cannot confirm broker")
        });
        assert_eq!(member.partitions(), [0; 0]);
        cluster.heal(1).unwrap();
        wait_until(LIMIT, "the partition", || consumes(&member, 1));
        member.leave();
    });
}

#[test]
fn join_does_not_wait_for_a_frozen_coordinator() {
    // The timeout of JoinGroup is longer than `LIMIT`.
    simulate(|| {
        let builder = two_brokers().group_initial_rebalance_delay(seconds(3));
        let cluster = SimulatedCluster::start(builder);
        let (config, since) = (idle_config(&cluster), now());
        let joining = spawn(|| Member::join(config, &Journal::default()));
        wait_for_requests(&cluster, GROUP, Api::JoinGroup, 2);
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        cluster.set_isolated(0, true).unwrap();
        wait_until(LIMIT, "the end of the join", || joining.is_finished());
        assert!(now() - since < SESSION + seconds(1), "{:?}", now() - since);
        let member = joining.join().unwrap();
        wait_for_broker_1(&member, since);
        member.leave();
    });
}

#[test]
fn working_coordinator_causes_no_rebalance() {
    simulate(|| {
        type Fault = fn(&EmbeddedCluster);
        let faults: [(ClusterBuilder, Fault); 5] = [
            (kafka_4(), |_| ()),
            (two_brokers(), |_| ()),
            (two_brokers(), |it| {
                it.disturb(1, ConnectionFault::Refuse).unwrap()
            }),
            (kafka_4().brokers(3), |it| {
                it.disturb(1, ConnectionFault::Silence).unwrap()
            }),
            // Broker 0 still names itself, but the new coordinator does not list it.
            (two_brokers(), |it| it.set_isolated(0, true).unwrap()),
        ];
        for (builder, fault) in faults {
            let cluster = SimulatedCluster::start(builder);
            let member = Member::join(idle_config(&cluster), &Journal::default());
            fault(&cluster);
            // These take longer than a session.
            wait_for_requests(&cluster, GROUP, Api::Heartbeat, 150);
            assert_eq!(member.rebalances(), 1);
            member.leave();
        }
    });
}

/// Broker 0 coordinates all groups, and broker 1 can replace it.
fn two_brokers() -> ClusterBuilder {
    kafka_4().brokers(2).offsets_topic(1, 2)
}

/// Creates the topic, and returns the configuration of a member that never commits.
fn idle_config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    cluster.create(TOPIC, 1);
    broker_config(&cluster.servers(), GROUP)
        .auto_commit_enable(false)
        .session_timeout(SESSION)
}

#[track_caller]
fn wait_for_broker_1(member: &Member, since: Instant) {
    let is_found = |it: &Event| matches!(it, Event::CoordinatorFound { broker } if broker.id == 1);
    member.wait_for_event(since, "broker 1 as the coordinator", is_found);
}

//! Failures of the coordinator and of the network.

use std::time::Duration;

use crate::embedded::{Api, ConnectionFault};
use crate::monitoring::Event;
use crate::tests::kit::one_coordinator::*;
use crate::tests::kit::*;
use crate::tests::simulator::{FOREVER, NetworkFault, Route, network};

const SESSION: Duration = seconds(10);

#[test]
fn recovers_from_each_fault_of_join_group() {
    for_each_fault(|code| recover(Api::JoinGroup, code, true, code == 25));
}

#[test]
fn recovers_from_each_fault_of_sync_group() {
    for_each_fault(|code| recover(Api::SyncGroup, code, true, code == 25));
}

#[test]
fn recovers_from_each_fault_of_heartbeat() {
    for_each_fault(|code| recover(Api::Heartbeat, code, code >= 22, matches!(code, 25 | 79)));
}

#[test]
fn recovers_from_each_fault_of_leave_group() {
    for_each_fault(|code| {
        let cluster = SimulatedCluster::start(kafka_4());
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let staying = group.join("a");

        let config = group.config("b").session_timeout(SESSION / 2);
        let leaving = group.join_with("b", connect(config));
        group.wait_for_owners(&[&staying, &leaving]);
        cluster
            .spoil_response(0, Api::LeaveGroup, fault(code))
            .unwrap();
        leaving.leave();
        let count = requests_of(&cluster, "b", &[Api::LeaveGroup]).len();
        group.wait_for_owners(&[&staying]);
        let is_retriable = code <= 16;
        assert!(count > usize::from(is_retriable), "{count}");
        group.finish([staying]);
    });
}

#[test]
fn follows_a_moved_coordinator_without_rebalance() {
    simulate(|| {
        let builder = kafka_4().brokers(2).offsets_topic(1, 2);
        let cluster = SimulatedCluster::start(builder.offsets_load_time(millis(500)));
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let member = group.join_with(
            "a",
            connect(group.config("a").bootstrap_servers(cluster.address(0))),
        );
        group.wait_for_commits();
        let since = now();
        cluster.move_leader("__consumer_offsets", 0, 1).unwrap();
        member.wait_for_event(
            since,
            "broker 1",
            |it| matches!(it, Event::CoordinatorFound { broker } if broker.id == 1),
        );
        group.wait_for_commits();
        assert_eq!(member.rebalances(), 1);
        group.finish([member]).assert_without_repeats();
    });
}

#[test]
fn isolated_member_stops_and_its_late_commit_is_rejected() {
    // The member still reaches broker 1, which leads the partitions.
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4().brokers(2));
        let group = BrokerGroup::start(&*cluster, TOPIC);
        let address = network(|it| it.add_name("coordinator", 1)[0]);
        network(|it| it.has_proxy = true);
        let route = Route::ToAddress(address);
        let map = format!(
            "{}={address}:{}",
            cluster.address(0),
            cluster.bootstrap()[0].port
        );
        let manual = |id| group.config(id).auto_commit_enable(false);
        let config = manual("a")
            .session_timeout(SESSION)
            .set("broker.address.map", map);
        let isolated = group.join_with("a", connect(config));
        group.wait_for_owners(&[&isolated]);
        isolated.connector.commit_offsets().unwrap();
        // A commit without a changed offset would send no request.
        group.journal.wait_for_flow(4);

        let since = now();
        network(|it| it.disturb(route, NetworkFault::Silence, FOREVER));
        let connector = isolated.connector.clone();
        let late_commit = spawn(move || connector.commit_offsets());
        group.journal.wait_for_flow(4);
        let next = group.join_with("b", connect(manual("b")));
        group.wait_for_owners(&[&next]);
        let ended =
            isolated.wait_for_event(since, "the end of the lease", |it| *it == Event::LeaseEnded);
        assert!(ended - since < SESSION, "{:?}", ended - since);
        assert!(group.journal.deliveries().is_sorted_by_key(|it| &it.member));
        assert!(late_commit.join().unwrap().is_err());

        next.connector.commit_offsets().unwrap();
        let committed = group.offsets();
        cluster.take_requests();
        network(|it| it.heal(route));
        wait_for_requests(&cluster, "a", Api::OffsetCommit, 1);
        group.wait_for_owners(&[&isolated, &next]);
        assert_eq!(group.offsets(), committed);
        group.finish([isolated, next]);
    });
}

#[test]
fn briefly_unknown_topic_causes_no_rebalance() {
    // A 2.8.2 broker lists itself before its topics when it starts.
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4().topic(TOPIC, 1, 1));
        let config = broker_config(&cluster.servers(), GROUP).rebalance_backoff(LIMIT);
        let member = Member::join(config.metadata_max_age(Duration::ZERO), &Journal::default());
        cluster.delete(TOPIC);
        cluster.take_requests();
        wait_for_requests(&cluster, GROUP, Api::Metadata, 20);
        assert_eq!(member.connector.stats().rebalances, 1);
        cluster.create(TOPIC, 1);
        member.leave();
    });
}

#[test]
fn shutdown_does_not_wait_for_a_silent_coordinator() {
    simulate(|| {
        let cluster = SimulatedCluster::start(kafka_4().topic(TOPIC, 1, 1));
        produce_first(cluster.servers(), TOPIC, 0);
        let config = broker_config(&cluster.servers(), GROUP).offsets_channel_socket_timeout(LIMIT);
        let (connector, reader) = join_reading(config, &[TOPIC]);
        reader.until_count(TOPIC, 1);
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        let ((), took) = timed(|| connector.shutdown());
        // The last commit gets 3 s, and LeaveGroup 1.5 s.
        assert!(took <= millis(4600), "{took:?}");
        assert!(events_so_far(&connector).any(|it| matches!(it, Event::ShutdownIncomplete { .. })));
    });
}

/// Simulates `test` for each error code. Code 0 means a lost connection.
fn for_each_fault(test: fn(i16)) {
    for code in [0, 14, 15, 16, 22, 25, 27, 79] {
        println!("code {code}");
        simulate(move || test(code));
    }
}

fn recover(api: Api, code: i16, rejoins: bool, drops_id: bool) {
    let cluster = SimulatedCluster::start(kafka_4());
    let group = BrokerGroup::start(&*cluster, TOPIC);
    // The coordinator waits for the session of a dropped id.
    let session = if drops_id { SESSION } else { 2 * LIMIT };
    let member = group.join_with("a", connect(group.config("a").session_timeout(session)));
    group.wait_for_commits();
    cluster.spoil_response(0, api, fault(code)).unwrap();
    if api != Api::Heartbeat {
        cluster
            .spoil_response(0, Api::Heartbeat, fault(27))
            .unwrap();
    }
    let count = |fits: fn(&Event) -> bool| member.events().iter().filter(|it| fits(&it.1)).count();
    let rebalances = 1 + usize::from(rejoins);
    wait_until(LIMIT, "the fault and the rebalance", || {
        cluster.responses_to_spoil(0).unwrap() == 0
            && count(|it| matches!(it, Event::RebalanceFinished { .. })) == rebalances
    });
    group.wait_for_commits();
    assert_eq!(member.rebalances(), rebalances);
    assert_eq!(
        count(|it| matches!(it, Event::Registered { .. })),
        1 + usize::from(drops_id)
    );
    let is_lost = api == Api::Heartbeat && rejoins && code != 27;
    assert_eq!(
        count(|it| matches!(it, Event::MembershipLost { .. })),
        usize::from(is_lost)
    );
    let journal = group.finish([member]);
    if !is_lost {
        journal.assert_without_repeats();
    }
}

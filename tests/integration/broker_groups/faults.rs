//! Failures of the coordinator and of the network.

use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{Api, ConnectionFault, ResponseFault};
use kafka_zk_consumer::{ErrorCode, Event};

use super::{kafka_4, requests, wait_for_requests};
use crate::members::*;
use crate::support::*;

const SESSION: Duration = Duration::from_secs(10);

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
        let cluster = kafka_4().start().unwrap();
        let group = BrokerGroup::start(&cluster, TOPIC);
        let staying = group.join("a");
        // A member stops retrying after 1.5 s, which can pass before its first retry on a busy machine.
        wait_until(LIMIT, "a repeated LeaveGroup", || {
            let config = group.config("b").session_timeout(SESSION / 2);
            let leaving = group.join_with("b", connect(config));
            group.wait_for_owners(&[&staying, &leaving]);
            cluster
                .spoil_response(0, Api::LeaveGroup, fault(code))
                .unwrap();
            leaving.leave();
            let count = requests(&cluster, "b", &[Api::LeaveGroup]).len();
            group.wait_for_owners(&[&staying]);
            let is_retriable = code <= 16;
            count > usize::from(is_retriable)
        });
        group.finish([staying]);
    });
}

#[test]
fn follows_a_moved_coordinator_without_rebalance() {
    let builder = kafka_4().brokers(2).offsets_topic(1, 2);
    let cluster = builder
        .offsets_load_time(Duration::from_millis(500))
        .start()
        .unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
    let member = group.join_with(
        "a",
        connect(group.config("a").bootstrap_servers(cluster.address(0))),
    );
    group.wait_for_commits();
    let since = Instant::now();
    cluster.move_leader("__consumer_offsets", 0, 1).unwrap();
    member.wait_for_event(
        since,
        "broker 1",
        |it| matches!(it, Event::CoordinatorFound { broker } if broker.id == 1),
    );
    group.wait_for_commits();
    assert_eq!(member.rebalances(), 1);
    group.finish([member]).assert_without_repeats();
}

#[test]
fn isolated_member_stops_and_its_late_commit_is_rejected() {
    // The member still reaches broker 1, which leads the partitions.
    let cluster = kafka_4().brokers(2).start().unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
    let relay = Relay::start(cluster.bootstrap()[0].port);
    let map = format!("{}={}", cluster.address(0), relay.connect_string());
    let manual = |id| group.config(id).auto_commit_enable(false);
    let config = manual("a")
        .session_timeout(SESSION)
        .set("broker.address.map", map);
    let isolated = group.join_with("a", connect(config));
    group.wait_for_owners(&[&isolated]);
    isolated.connector.commit_offsets().unwrap();

    let since = Instant::now();
    relay.stall(true);
    let connector = isolated.connector.clone();
    let late_commit = thread::spawn(move || connector.commit_offsets());
    group.journal.wait_for_flow(4);
    let next = group.join_with("b", connect(manual("b")));
    group.wait_for_owners(&[&next]);
    isolated.wait_for_event(since, "the end of the lease", |it| *it == Event::LeaseEnded);
    assert!(group.journal.deliveries().is_sorted_by_key(|it| &it.member));
    assert!(late_commit.join().unwrap().is_err());

    next.connector.commit_offsets().unwrap();
    let committed = group.offsets();
    cluster.take_requests();
    relay.stall(false);
    wait_for_requests(&cluster, "a", Api::OffsetCommit, 1);
    group.wait_for_owners(&[&isolated, &next]);
    assert_eq!(group.offsets(), committed);
    group.finish([isolated, next]);
}

#[test]
fn briefly_unknown_topic_causes_no_rebalance() {
    // A 2.8.2 broker lists itself before its topics when it starts.
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    let config = broker_config(&cluster.servers(), GROUP).rebalance_backoff(LIMIT);
    let member = Member::join(config.metadata_max_age(Duration::ZERO), &Journal::default());
    cluster.delete(TOPIC);
    cluster.take_requests();
    wait_for_requests(&cluster, GROUP, Api::Metadata, 20);
    assert_eq!(member.connector.stats().rebalances, 1);
    cluster.create(TOPIC, 1);
    member.leave();
}

#[test]
fn denied_topic_is_not_reported_as_missing() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    for _ in 0..1000 {
        cluster.spoil_response(0, Api::Metadata, fault(29)).unwrap();
    }
    let kzc = Operator::of_brokers(&cluster.servers());
    for words in [
        "consume --topic orders --exit-at-end",
        "consume --topic orders --partition 0",
        "groups reset-offsets g --topic orders --to-latest",
        "topics orders",
    ] {
        let (_, stderr) = kzc.run(words, "", 1);
        let reason = "deny access to topic orders; grant READ";
        assert!(stderr.contains(reason), "{words}: {stderr}");
    }
    let connector = connect(broker_config(&cluster.servers(), GROUP));
    let _stream = only_stream(&connector, TOPIC);
    assert!(events_so_far(&connector).any(|it| matches!(it, Event::TopicDenied { .. })));
}

#[test]
fn shutdown_does_not_wait_for_a_silent_coordinator() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    produce_first(cluster.servers(), TOPIC, 0);
    let config = broker_config(&cluster.servers(), GROUP).offsets_channel_socket_timeout(LIMIT);
    let (connector, reader) = join(config, &[TOPIC]);
    reader.until_count(TOPIC, 1);
    cluster.disturb(0, ConnectionFault::Silence).unwrap();
    assert!(timed(|| connector.shutdown()).1 < LIMIT / 4);
    assert!(events_so_far(&connector).any(|it| matches!(it, Event::ShutdownIncomplete { .. })));
}

/// Runs `test` for each error code in parallel. Code 0 means a lost connection.
fn for_each_fault(test: impl Fn(i16) + Copy + Send) {
    // More than eight clusters at a time would delay other tests.
    static TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _turn = TURN.lock();
    thread::scope(|scope| {
        for code in [0, 14, 15, 16, 22, 25, 27, 79] {
            let thread = thread::Builder::new().name(format!("code {code}"));
            thread.spawn_scoped(scope, move || test(code)).unwrap();
        }
    });
}

fn fault(code: i16) -> ResponseFault {
    ErrorCode::from_wire(code).map_or(ResponseFault::NoResponse, ResponseFault::Error)
}

fn recover(api: Api, code: i16, rejoins: bool, drops_id: bool) {
    let cluster = kafka_4().start().unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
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

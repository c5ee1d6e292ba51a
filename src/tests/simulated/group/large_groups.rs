//! The requests that members send to ZooKeeper, and the warnings while a group grows.

use crate::TopicFilter;
use crate::monitoring::ConnectorState;
use crate::tests::kit::*;
use crate::tests::simulator::{simulate_seed, spawn};
use crate::zk::tests::in_memory::{Fault, Target, Trap};

const OWNER: &str = "/consumers/g/owners/orders/1";
const HINT: &str = "partition.assignment.strategy";

#[test]
fn a_join_and_an_idle_member_need_few_requests() {
    // One order is enough, and 32 members are slow to simulate.
    simulate_seed(0, || {
        let cluster = start(EmbeddedCluster::builder(), 300);
        let mut members = start_together(&cluster, 30, Duration::ZERO);
        // Each member checks its registration once in a session timeout.
        assert!(zookeeper_requests(&cluster, || sleep(seconds(12))) <= 2 * 30);
        // With the first id, all other members get new partitions. Kafka 0.8.2.2 needs over 2,000 requests with either.
        for (id, most) in [("z", 1200), ("a", 2000)] {
            let count = zookeeper_requests(&cluster, || {
                members.push(join(member(&cluster, id)));
                sleep(seconds(3));
            });
            assert!(count < most, "{count}");
            assert_settled(&members, 300);
        }
    });
}

#[test]
fn the_requests_of_an_idle_member_do_not_grow_with_topics() {
    simulate(|| {
        let topics = (0..100).map(|it| format!("t{it}"));
        let cluster = start(
            topics.fold(EmbeddedCluster::builder(), |all, it| all.topic(it, 1, 1)),
            1,
        );
        let config = member(&cluster, "a").auto_commit_interval(seconds(1));
        let connector = connect(config.metadata_max_age(seconds(10)));
        let filter = TopicFilter::whitelist("t.*").unwrap();
        let _streams = connector
            .create_message_streams_by_filter(&filter, 1)
            .unwrap();
        sleep(seconds(3));
        let count = zookeeper_requests(&cluster, || sleep(seconds(60)));
        assert!(count < 60, "{count}");
    });
}

#[test]
fn a_deleted_or_changed_node_is_repaired_in_a_session_timeout() {
    for (path, is_deleted) in [
        (OWNER, true),
        (OWNER, false),
        ("/consumers/g/ids/g_a", false),
    ] {
        simulate(move || {
            let cluster = start(EmbeddedCluster::builder(), 2);
            let (connector, _stream) = join(member(&cluster, "a"));
            let other = cluster.zookeeper().local_session();
            for _ in 0..2 {
                sleep(seconds(7));
                match is_deleted {
                    true => other.delete(path, None).unwrap(),
                    false => _ = other.set(path, b"g_b-0", None).unwrap(),
                }
                sleep(millis(6001));
                assert_eq!(
                    warnings(&connector),
                    [Event::NodesLost { path: path.into() }]
                );
                let node = cluster.sessions.with(|it| it.node(path));
                assert_ne!(node.unwrap().0, "g_b-0");
            }
        });
    }
}

#[test]
fn a_check_does_not_delay_the_report_of_a_lost_connection() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 2);
        let (connector, _stream) = join(member(&cluster, "a"));
        sleep(seconds(5));
        let fault = Fault::Break {
            applied: 0,
            silence: 0,
            outage: 2500,
        };
        let (target, skip) = (Target::Get, 0);
        cluster.sessions.with(|it| {
            it.arm(
                0,
                Trap {
                    target,
                    skip,
                    fault,
                },
            )
        });
        sleep(seconds(2));
        assert_eq!(connector.state(), ConnectorState::Disconnected);
    });
}

#[test]
fn a_member_that_returns_with_other_topics_is_read_again() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 2);
        let (connector, _stream) = join(member(&cluster, "a"));
        let mut session = None;
        for (topic, owned) in [(TOPIC, 1), ("bills", 2), (TOPIC, 1)] {
            let registration = format!(r#"{{"subscription":{{"{topic}":1}},"pattern":"static"}}"#);
            session = cluster.sessions.with(|server| {
                session.inspect(|it| server.end_session(*it));
                server.occupy("/consumers/g/ids/g_b", &registration)
            });
            sleep(seconds(1));
            assert_eq!(connector.owned_partitions().len(), owned);
        }
    });
}

#[test]
fn members_that_start_one_after_the_other_do_not_warn() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 40);
        assert_settled(&start_together(&cluster, 20, millis(60)), 40);
    });
}

#[test]
fn a_group_that_changes_in_each_attempt_is_awaited() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 2);
        let running = join(member(&cluster, "a"));
        cluster.sessions.with(|it| it.round_trip = millis(300));
        let config = member(&cluster, "b");
        let joining = spawn(move || join(config));
        for number in 0..100 {
            let path = format!("/consumers/g/ids/g_m{number}");
            let registration = r#"{"subscription":{"bills":1},"pattern":"static"}"#;
            cluster.sessions.with(|it| it.occupy(&path, registration));
            sleep(millis(200));
        }
        let members = [running, joining.join().unwrap()];
        sleep(seconds(10));
        assert_settled(&members, 2);
    });
}

#[test]
fn only_a_live_member_can_have_another_strategy() {
    for (owner, has_hint) in [("g_b-0", true), ("g_stranger-0", false)] {
        simulate(move || {
            let cluster = start(EmbeddedCluster::builder(), 2);
            let (connector, _stream) = join(member(&cluster, "a"));
            cluster
                .zookeeper()
                .local_session()
                .delete(OWNER, None)
                .unwrap();
            cluster.sessions.with(|server| {
                server.occupy(OWNER, owner);
                server.occupy(
                    "/consumers/g/ids/g_b",
                    r#"{"subscription":{"bills":1},"pattern":"static"}"#,
                )
            });
            let hints = |time| {
                sleep(time);
                Vec::from_iter(
                    warnings(&connector)
                        .iter()
                        .map(|it| it.to_string().contains(HINT)),
                )
            };
            assert!(hints(seconds(5)).is_empty());
            // The owner may have crashed, and its session can last for 9 s.
            assert_eq!(hints(seconds(3)), [false]);
            assert_eq!(hints(seconds(20)), has_hint.then_some(true).as_slice());
        });
    }
}

type Joined = (ConsumerConnector, MessageStream);

fn member(cluster: &EmbeddedCluster, id: &str) -> ConsumerConfigBuilder {
    config(cluster).consumer_id(id).fetch_wait_max(seconds(1))
}

/// Starts `count` members with a `pause` between them, and lets the group settle.
fn start_together(cluster: &SimulatedCluster, count: usize, pause: Duration) -> Vec<Joined> {
    cluster.sessions.with(|it| it.round_trip = millis(2));
    let joining = Vec::from_iter((0..count).map(|number| {
        let config = member(cluster, &format!("m{:02}", count - number));
        if !pause.is_zero() {
            sleep(pause);
        }
        spawn(move || join(config))
    }));
    let members = joining.into_iter().map(|it| it.join().unwrap()).collect();
    sleep(seconds(3));
    members
}

#[track_caller]
fn assert_settled(members: &[Joined], expected: usize) {
    let owned = members.iter().map(|(connector, _)| {
        assert_no_warning(connector);
        match connector.state() {
            ConnectorState::Consuming { partitions, .. } => partitions,
            other => panic!("{other}"),
        }
    });
    assert_eq!(owned.sum::<usize>(), expected);
}

fn zookeeper_requests(cluster: &SimulatedCluster, during: impl FnOnce()) -> usize {
    let before = cluster.sessions.with(|it| it.requests);
    during();
    cluster.sessions.with(|it| it.requests) - before
}

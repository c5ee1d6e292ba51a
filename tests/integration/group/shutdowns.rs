//! A shutdown takes less than five seconds, ends the streams and leaves no thread.
//! Each test runs in a separate process, whose threads it counts on Linux.

use std::assert_matches;
use std::time::{Duration, Instant};
use std::{fs, thread};

use kafka_zk_consumer::embedded::{BrokerVersion, CreateMode, EmbeddedCluster};
use kafka_zk_consumer::monitoring::{ConnectorState, Event};
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, Error};

use crate::kit::*;
use crate::support::*;

const PARTITIONS: i32 = 4;
const HAS_PROC: bool = cfg!(target_os = "linux");

#[test]
fn while_messages_arrive() {
    assert_quick_after("while_messages_arrive", |_| true);
}

#[test]
fn between_two_rebalance_attempts() {
    // KAFKA-989: a shutdown waited for all attempts of a rebalance.
    assert_quick_after("between_two_rebalance_attempts", |running| {
        let since = Instant::now();
        let stranger = running.cluster.zookeeper().local_session();
        let mode = CreateMode::Ephemeral;
        stranger.delete(&owner_path(1), None).unwrap();
        stranger
            .create(&owner_path(1), b"stranger-0", mode)
            .unwrap();
        let is_failure = |event: &Event| matches!(event, Event::RebalanceAttemptFailed { .. });
        let member = &running.member;
        member.wait_for_event(since, "a failed attempt", is_failure);
        true
    });
}

#[test]
fn during_the_first_rebalance() {
    alone("during_the_first_rebalance", || {
        // One start waits for an owner, the other for its own id.
        for taken in [owner_path(1), id_path("a")] {
            let cluster = cluster();
            let stranger = cluster.zookeeper().local_session();
            let mode = CreateMode::Ephemeral;
            stranger.create_with_parents(&taken, b"{}", mode).unwrap();
            let connector = connect(config(&cluster));
            thread::scope(|scope| {
                let start = || connector.create_message_streams([(TOPIC, 1)]).map(drop);
                let starting = scope.spawn(start);
                wait_until(LIMIT, "the first attempt", || {
                    matches!(connector.state(), ConnectorState::Rebalancing { .. })
                });
                assert_quick(&connector);
                let started = starting.join().unwrap();
                assert_matches!(started, Err(Error::Closed));
            });
            let is_registered = cluster.shell().exists(&id_path("a"));
            assert_eq!(is_registered, taken == id_path("a"));
        }
    });
}

#[test]
fn after_a_crash_of_zookeeper() {
    // Kafka 0.8.2.2: a failed last commit left the session open.
    assert_quick_after("after_a_crash_of_zookeeper", |running| {
        running.cluster.kill_zookeeper();
        false
    });
}

#[test]
fn during_a_long_zookeeper_outage() {
    assert_quick_after("during_a_long_zookeeper_outage", |running| {
        let since = Instant::now();
        running.cluster.kill_zookeeper();
        let is_end = |event: &Event| *event == Event::LeaseEnded;
        let member = &running.member;
        member.wait_for_event(since, "the lease to end", is_end);
        false
    });
}

/// The second call returned before the last commit, so a process that ended then lost the commit.
#[test]
fn from_two_threads() {
    assert_quick_after("from_two_threads", |running| {
        let since = Instant::now();
        running.cluster.kill_zookeeper();
        let is_away = |event: &Event| *event == Event::ZooKeeperDisconnected;
        let member = &running.member;
        member.wait_for_event(since, "a lost connection", is_away);
        thread::scope(|scope| {
            scope.spawn(|| member.connector.shutdown());
            wait_until(LIMIT, "the first call to begin", || {
                let again = member.connector.create_message_streams([(TOPIC, 1)]);
                matches!(again, Err(Error::Closed))
            });
            member.connector.shutdown();
            assert_eq!(member.connector.state(), ConnectorState::ShutDown);
        });
        false
    });
}

#[test]
fn while_zookeeper_hangs() {
    // Kafka 0.8.2.2: calls never returned while ZooKeeper was unreachable.
    assert_quick_after("while_zookeeper_hangs", |running| {
        running.cluster.pause_zookeeper();
        // A commit of unchanged offsets succeeds without a request.
        let connector = &running.member.connector;
        let consumed = || connector.stats().partitions.first().map(|it| it.consumed);
        let before = consumed();
        wait_until(LIMIT, "an uncommitted message", || consumed() != before);
        let (committed, took) = timed(|| connector.commit_offsets());
        assert_eq!(committed.unwrap_or_default(), []);
        assert!(took < Duration::from_secs(30), "{took:?}");
        false
    });
}

#[test]
fn while_all_brokers_are_down() {
    assert_quick_after("while_all_brokers_are_down", |running| {
        running.producer.take().map(NumberedProducer::stop);
        let since = Instant::now();
        (0..2).for_each(|broker| running.cluster.kill_broker(broker));
        let is_failure = |event: &Event| matches!(event, Event::LeaderLookupFailed { .. });
        let member = &running.member;
        member.wait_for_event(since, "a failed lookup", is_failure);
        true
    });
}

#[test]
fn while_all_brokers_hang() {
    // KAFKA-4319: fetchers were stopped one after another.
    // KAFKA-1041: sockets leaked, and a stop waited for the socket timeout.
    assert_quick_after("while_all_brokers_hang", |running| {
        running.producer.take().map(NumberedProducer::stop);
        (0..2).for_each(|broker| running.cluster.pause_broker(broker));
        let requests = || running.member.connector.stats().fetch_requests;
        wait_until_constant("every fetcher to wait for a response", requests);
        true
    });
}

#[test]
fn with_unread_streams() {
    alone("with_unread_streams", || {
        let cluster = cluster();
        produce(&cluster, TOPIC, PARTITIONS, 0, 1_000);
        let small = config(&cluster).queued_max_message_chunks(1);
        let connector = connect(small.fetch_message_max_bytes(1_000));
        let mut streams = streams(&connector, TOPIC, 2);
        wait_until(LIMIT, "a message", || connector.stats().chunks > 0);
        wait_until_constant("full queues", || connector.stats().fetch_requests);
        assert_quick(&connector);
        for stream in &mut streams {
            assert!(stream.next().is_none(), "a message after the shutdown");
        }
    });
}

/// Waits until a number has not changed in 50 checks, which take half a second.
fn wait_until_constant(what: &str, number: impl Fn() -> u64) {
    let (mut last, mut checks) = (number(), 0);
    wait_until(LIMIT, what, || {
        let now = number();
        checks = if now == last { checks + 1 } else { 0 };
        last = now;
        checks > 50
    });
}

/// Runs a test of this file in a separate process.
#[track_caller]
fn alone(name: &str, body: impl FnOnce()) {
    let (_, module) = module_path!().split_once("::").unwrap();
    in_own_process(&format!("{module}::{name}"), body);
}

/// Names of the connectors' threads.
fn threads() -> Vec<String> {
    let tasks = fs::read_dir("/proc/self/task").unwrap();
    let names = tasks.filter_map(|task| {
        let name = fs::read_to_string(task.ok()?.path().join("comm")).ok()?;
        Some(name.trim_end().to_owned())
    });
    let is_ours = |name: &String| {
        ["zk-session", "rebalance", "leader-finder", "auto-commit"].contains(&name.as_str())
            || name.starts_with("fetcher-")
    };
    names.filter(is_ours).collect()
}

#[track_caller]
fn assert_quick(connector: &ConsumerConnector) {
    let is_running = connector.state() != ConnectorState::ShutDown;
    // `/proc` can still list a thread that was just joined.
    if HAS_PROC && is_running {
        assert!(threads().contains(&"zk-session".to_owned()));
    }
    shut_down(connector);
    if HAS_PROC {
        wait_until(LIMIT, "the end of all threads", || threads().is_empty());
    }
    assert_eq!(connector.state(), ConnectorState::ShutDown);
    assert_matches!(connector.commit_offsets(), Err(Error::Closed));
    shut_down(connector);
}

/// With a session timeout longer than a shutdown, and a long pause between attempts.
fn config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    member_config(&cluster.connect_string(), "a", SHORT_SESSION)
        .rebalance_backoff(Duration::from_secs(30))
}

fn cluster() -> EmbeddedCluster {
    let cluster = BrokerVersion::V0_8_2.start(2);
    Cluster::create_topic(&cluster, TOPIC, PARTITIONS, 1);
    cluster
}

/// A member that receives messages.
struct ActiveMember {
    cluster: EmbeddedCluster,
    member: Member,
    /// `None` for tests without brokers.
    producer: Option<NumberedProducer>,
}

/// Shuts a member down after `disturb`, which returns whether ZooKeeper still responds.
fn assert_quick_after(name: &str, disturb: impl FnOnce(&mut ActiveMember) -> bool) {
    alone(name, || {
        let cluster = cluster();
        let journal = Journal::default();
        let pace = Duration::from_millis(10);
        let mut running = ActiveMember {
            member: Member::join(config(&cluster), &journal),
            producer: Some(NumberedProducer::start(&cluster, TOPIC, PARTITIONS, pace)),
            cluster,
        };
        journal.wait_for_flow(PARTITIONS);
        if HAS_PROC {
            assert!(threads().contains(&"rebalance".to_owned()));
            assert!(threads().iter().any(|name| name.starts_with("fetcher-")));
        }

        let responds = disturb(&mut running);
        assert_quick(&running.member.connector);
        running.member.leave();
        running.producer.map(NumberedProducer::stop);
        if !responds {
            running.cluster.resume_zookeeper();
            running.cluster.restart_zookeeper();
        }
        let shell = running.cluster.shell();
        let is_gone = || {
            let owners = owners(&shell, GROUP, TOPIC).into_values();
            !shell.exists(&id_path("a")) && owners.filter(|it| it.starts_with(GROUP)).count() == 0
        };
        assert!(!responds || is_gone(), "the nodes of the member remain");
        wait_until(LIMIT, "the session of the member to expire", is_gone);
    });
}

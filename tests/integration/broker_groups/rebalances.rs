//! The steps of a rebalance.

use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::Api;
use kafka_zk_consumer::{
    ConsumerConfig, ConsumerConfigBuilder, ConsumerConnector, Error, Event, GroupAdmin,
    ListenerResult, RebalanceListener, StreamError, TopicPartition,
};

use super::{kafka_4, requests, wait_for_requests};
use crate::members::*;
use crate::support::*;

const SHORT: Duration = Duration::from_secs(8);

#[test]
fn stops_revokes_commits_and_joins_despite_a_slow_listener() {
    let cluster = kafka_4().start().unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
    let config = group
        .config("a")
        .session_timeout(SHORT)
        .auto_commit_interval(2 * LIMIT);
    let (connector, calls, release) = blocking_in("revoke", config);
    let slow = group.join_with("a", connector);
    group.wait_for_owners(&[&slow]);
    let steps = || requests(&cluster, "a", &[Api::OffsetCommit, Api::JoinGroup]);
    let other = thread::scope(|scope| {
        let other = scope.spawn(|| group.join("b"));
        expect_calls(&calls, &["assign", "revoke"]);
        let delivered = group.journal.len();
        steps();
        assert!(calls.recv_timeout(2 * SHORT).is_err());
        assert_eq!((group.journal.len(), steps()), (delivered, vec![]));
        drop(release);
        other.join().unwrap()
    });
    expect_calls(&calls, &["assign"]);
    assert_eq!(steps(), [Api::OffsetCommit, Api::JoinGroup]);
    group.wait_for_owners(&[&slow, &other]);
    group.finish([slow, other]).assert_without_repeats();
}

#[test]
fn listener_beyond_the_rebalance_timeout_ends_in_on_lost() {
    let cluster = kafka_4().start().unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
    let config = |id| group.config(id).rebalance_timeout(SHORT);
    let (connector, calls, release) = blocking_in("revoke", config("a"));
    let slow = group.join_with("a", connector);
    let since = std::time::Instant::now();
    let other = group.join_with("b", connect(config("b")));
    group.wait_for_owners(&[&other]);
    slow.wait_for_event(since, "the removal", |it| {
        matches!(it, Event::MembershipLost { .. })
    });
    drop(release);
    expect_calls(&calls, &["assign", "revoke", "lost", "assign"]);
    group.wait_for_owners(&[&slow, &other]);
    group.finish([slow, other]);
}

#[test]
fn join_waits_for_slow_members_until_the_shutdown() {
    let cluster = kafka_4().start().unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
    let (connector, calls, release) = blocking_in("revoke", group.config("a"));
    let slow = group.join_with("a", connector);
    let waiting = connect(group.config("b").rebalance_timeout(SHORT));
    let connector = waiting.clone();
    let joining = thread::spawn(move || connector.create_message_stream(TOPIC).err());
    expect_calls(&calls, &["assign", "revoke"]);
    // One for the id, one that times out, and its repetition.
    wait_for_requests(&cluster, "b", Api::JoinGroup, 3);
    shut_down(&waiting);
    assert!(matches!(joining.join().unwrap(), Some(Error::Closed)));
    drop(release);
    group.wait_for_owners(&[&slow]);
    group.finish([slow]).assert_without_repeats();
}

#[test]
fn a_long_join_renews_the_leaders() {
    let builder = kafka_4().brokers(3).topic("other", 1, 1);
    let cluster = builder.start().unwrap();
    cluster.create_assigned_topic(TOPIC, &[vec![1, 2]]).unwrap();
    let of = |id| broker_config(&cluster.servers(), GROUP).client_id(id);
    let (slow, calls, release) = blocking_in("revoke", of("a"));
    let _other = only_stream(&slow, "other");
    let connector = connect(of("b").consumer_timeout(Some(LIMIT)));
    let joining = thread::spawn(move || only_stream(&connector, TOPIC));
    expect_calls(&calls, &["assign", "revoke"]);
    // The old leader still responds, so no error makes the member request the new one.
    cluster.set_isolated(1, true).unwrap();
    cluster.produce(TOPIC, 0, values(0, 0..1)).unwrap();
    assert!(calls.recv_timeout(Duration::from_secs(2)).is_err());
    drop(release);
    assert_eq!(take(&mut joining.join().unwrap(), 1), values(0, 0..1));
}

#[test]
fn streams_share_partitions_and_a_surplus_one_is_idle() {
    let cluster = kafka_4().topic(TOPIC, 2, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..3);
    for strategy in ["range", "roundrobin"] {
        let config = broker_config(&cluster.servers(), strategy).consumer_id("m");
        let connector = connect(config.set("partition.assignment.strategy", strategy));
        let mut streams = streams(&connector, TOPIC, 3);
        assert_eq!(take(&mut streams[0], 3), values(0, 0..3));
        assert_eq!(take(&mut streams[1], 3), values(1, 0..3));
        let idle = events_so_far(&connector).filter_map(|event| match event {
            Event::IdleThread { thread, .. } => Some(thread),
            _ => None,
        });
        assert_eq!(idle.collect::<Vec<_>>(), [format!("{strategy}_m-2")]);
    }
}

#[test]
fn a_thousand_partitions_need_few_metadata_requests() {
    // With one broker, the confirmation of the coordinator would request metadata too.
    let cluster = kafka_4().brokers(2).topic(TOPIC, 1000, 1).start().unwrap();
    let of = |id| broker_config(&cluster.servers(), GROUP).client_id(id);
    let first_rebalance = |config, id| {
        let (connector, calls, release) = blocking_in("assign", config);
        cluster.take_requests();
        let joining = thread::spawn(move || only_stream(&connector, TOPIC));
        let ((), took) = timed(|| expect_calls(&calls, &["assign"]));
        let count = requests(&cluster, id, &[Api::Metadata]).len();
        drop(release);
        (joining.join().unwrap(), count, took)
    };
    cluster.zookeeper().refuse_connections(false).unwrap();
    let old = config(&cluster.connect_string(), "old").zookeeper_session_timeout(STEADY);
    let (_, _, with_zookeeper) = first_rebalance(old, "old");
    let (_leader, count, took) = first_rebalance(of("a"), "a");
    // Two brokers get each request for topics, and each new connection checks the cluster id.
    let counts = [count, first_rebalance(of("b"), "b").1];
    assert!(counts.iter().all(|it| *it <= 20), "{counts:?}");
    println!("{took:?}, with ZooKeeper {with_zookeeper:?}");
    assert!(took < with_zookeeper + LIMIT / 4);
}

#[test]
fn missing_topic_is_reported_and_read_once_it_exists() {
    let cluster = kafka_4()
        .auto_create_topics(1, 1)
        .topic("order", 1, 1)
        .start()
        .unwrap();
    let (connector, reader) = join(broker_config(&cluster.servers(), GROUP), &[TOPIC]);
    assert!(events_so_far(&connector).any(|it| it.to_string().ends_with("did you mean order?")));
    cluster.create(TOPIC, 1);
    produce_first(cluster.servers(), TOPIC, 0);
    reader.until_count(TOPIC, 1);
    reader.leave(&connector);
}

#[test]
fn missing_topic_without_backoff_causes_no_busy_loop() {
    let cluster = kafka_4().start().unwrap();
    let config = broker_config(&cluster.servers(), GROUP).rebalance_backoff(Duration::ZERO);
    let _stream = only_stream(&connect(config), TOPIC);
    let ((), took) = timed(|| {
        cluster.take_requests();
        wait_for_requests(&cluster, GROUP, Api::Metadata, 25);
    });
    assert!(took >= Duration::from_millis(900), "{took:?}");
}

#[test]
fn stop_at_end_reports_a_deleted_topic() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 1, 0..100);
    let config = broker_config(&cluster.servers(), GROUP).stop_at_end(true);
    let connector = connect(config.fetch_message_max_bytes(100));
    let mut stream = only_stream(&connector, TOPIC);
    take(&mut stream, 1);
    cluster.delete(TOPIC);
    let errors = Reader::read_to_the_end([stream]).errors();
    assert!(
        matches!(errors[..], [StreamError::Incomplete { .. }]),
        "{errors:?}"
    );
}

#[test]
fn job_reads_the_share_of_a_member_killed_while_joining() {
    assert_eq!(lead_job(), each(4, 0, 1));
}

#[test]
fn rebalance_waits_for_a_slow_batch_but_a_shutdown_does_not() {
    let cluster = kafka_4().topic(TOPIC, 2, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..2);
    // The backoff is the default of `drain.timeout.ms`.
    let config = ConsumerConfig::builder()
        .bootstrap_servers(cluster.servers().join(","))
        .group_id(GROUP)
        .set("auto.offset.reset", "smallest")
        .heartbeat_interval(Duration::from_millis(100))
        .rebalance_backoff(Duration::from_millis(1));
    let slow = connect(config.clone());
    let mut stream = only_stream(&slow, TOPIC);
    let message = next(&mut stream).unwrap();
    let joining = thread::spawn(move || only_stream(&connect(config), TOPIC));
    wait_for_event(
        &slow.events(),
        "the next rebalance",
        |it| matches!(it, Event::RebalanceStarted { trigger } if trigger.contains("is rebalancing")),
    );
    wait_for_requests(&cluster, GROUP, Api::Heartbeat, 8);
    consume(&mut stream);
    let _other = joining.join().unwrap();
    let offsets = coordinated_offsets(&cluster.servers(), GROUP, TOPIC, 2);
    assert_eq!(
        offsets[usize::try_from(message.partition()).unwrap()],
        Some(1)
    );
    next(&mut stream).unwrap();
    let events = slow.events();
    thread::spawn(move || slow.shutdown());
    wait_for_event(&events, "the end of the wait", |it| {
        *it == Event::DrainTimedOut
    });
}

#[test]
fn list_of_assignors_uses_the_common_one() {
    let cluster = kafka_4().topic(TOPIC, 4, 1).start().unwrap();
    let config = |id| {
        let config = broker_config(&cluster.servers(), GROUP).client_id(id);
        config.heartbeat_interval(Duration::from_millis(50))
    };
    let list = "StickyAssignor, RoundRobinAssignor, RangeAssignor";
    let leader = connect(config("a").set("partition.assignment.strategy", list));
    let _stream = only_stream(&leader, TOPIC);
    let other = connect(config("b"));
    let _other_stream = only_stream(&other, TOPIC);
    let partitions = other
        .owned_partitions()
        .into_iter()
        .map(|it| it.partition());
    let partitions = Vec::from_iter(partitions);
    assert!(
        partitions == [0, 1] || partitions == [2, 3],
        "{partitions:?}"
    );
}

#[test]
fn rejected_join_names_the_key_to_change() {
    let delay = Duration::from_secs(1);
    let cluster = kafka_4()
        .group_initial_rebalance_delay(delay)
        .start()
        .unwrap();
    let group = BrokerGroup::start(&cluster, TOPIC);
    let (member, took) = timed(|| group.join("a"));
    assert!(took >= delay);
    for (key, value) in [
        ("partition.assignment.strategy", "roundrobin"),
        ("session.timeout.ms", "9000000"),
    ] {
        let connector = connect(group.config("b").set(key, value));
        let error = connector.create_message_stream(TOPIC).err().unwrap();
        assert!(error.to_string().contains(key), "{error}");
        let names_java_cure = error.to_string().contains("add RangeAssignor");
        assert_eq!(names_java_cure, value == "roundrobin", "{error}");
    }
    group.finish([member]);
}

/// Returns the messages of a job that joins as the leader, together with a process that is killed.
fn lead_job() -> Numbers {
    let cluster = kafka_4().topic(TOPIC, 4, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 4, 0..1);
    let config = |id| broker_config(&cluster.servers(), GROUP).client_id(id);
    // A slow shutdown delays the rebalance until both have sent JoinGroup.
    let (slow, calls, release) = blocking_in("revoke", config("a").session_timeout(LIMIT / 4));
    let _stream = only_stream(&slow, TOPIC);
    let leaving = thread::spawn(move || slow.shutdown());
    expect_calls(&calls, &["assign", "revoke"]);
    let job = connect(config("b").stop_at_end(true));
    let joining = thread::spawn(move || only_stream(&job, TOPIC));
    wait_for_requests(&cluster, "b", Api::JoinGroup, 2);
    let words = format!(
        "consume --bootstrap-server {} --topic {TOPIC} --group {GROUP} --no-commit \
         --property client.id=c --property session.timeout.ms={}",
        cluster.address(0),
        SHORT.as_millis()
    );
    let mut other = Process::start(Command::new(env!("CARGO_BIN_EXE_kzc")).args(words.split(' ')));
    // The broker lists a request before it adds the member.
    let admin = GroupAdmin::connect(&config("admin").build().unwrap()).unwrap();
    wait_until(LIMIT, "three members", || {
        admin.describe(GROUP).is_ok_and(|it| it.members.len() == 3)
    });
    other.kill();
    drop(release);
    leaving.join().unwrap();
    numbers(Reader::read_to_the_end([joining.join().unwrap()]).all_values())
}

/// Connects with a listener that reports its calls, and blocks in `method` until the sender is dropped.
fn blocking_in(
    method: &'static str,
    config: ConsumerConfigBuilder,
) -> (ConsumerConnector, Receiver<&'static str>, Sender<()>) {
    let ((report, calls), (release, released)) = (channel(), channel());
    let connector = connect(config);
    connector
        .set_rebalance_listener(Blocking {
            method,
            report,
            released,
        })
        .unwrap();
    (connector, calls, release)
}

#[track_caller]
fn expect_calls(calls: &Receiver<&'static str>, expected: &[&str]) {
    for method in expected {
        assert_eq!(calls.recv_timeout(LIMIT).unwrap(), *method);
    }
}

struct Blocking {
    method: &'static str,
    report: Sender<&'static str>,
    released: Receiver<()>,
}

impl Blocking {
    fn call(&self, method: &'static str) {
        let _ = self.report.send(method);
        if method == self.method {
            let _ = self.released.recv_timeout(LIMIT);
        }
    }
}

impl RebalanceListener for Blocking {
    fn on_assign(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.call("assign");
        Ok(())
    }

    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.call("revoke");
        Ok(())
    }

    fn on_lost(&mut self, _: &[TopicPartition]) {
        self.call("lost");
    }
}

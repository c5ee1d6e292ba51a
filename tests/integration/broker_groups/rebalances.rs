//! The steps of a rebalance.

use std::assert_matches;
use std::process::Command;
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::StreamError;
use kafka_zk_consumer::admin::GroupAdmin;
use kafka_zk_consumer::embedded::Api;
use kafka_zk_consumer::monitoring::Event;

use super::{kafka_4, requests_of, wait_for_requests};
use crate::kit::*;
use crate::support::*;

const SHORT: Duration = Duration::from_secs(8);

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
        let count = requests_of(&cluster, id, &[Api::Metadata]).len();
        drop(release);
        (joining.join().unwrap(), count, took)
    };
    cluster.zookeeper().refuse_connections(false).unwrap();
    let old = zookeeper_config(&cluster.connect_string(), "old").zookeeper_session_timeout(STEADY);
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
    let (connector, reader) = join_reading(broker_config(&cluster.servers(), GROUP), &[TOPIC]);
    assert!(events_so_far(&connector).any(|it| it.to_string().ends_with("did you mean order?")));
    cluster.create(TOPIC, 1);
    produce_first(cluster.servers(), TOPIC, 0);
    reader.until_count(TOPIC, 1);
    reader.leave(&connector);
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
    assert_matches!(errors[..], [StreamError::Incomplete { .. }]);
}

#[test]
fn job_reads_the_share_of_a_member_killed_while_joining() {
    assert_eq!(lead_job(), each(4, 0, 1));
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
    let mut other = Process::start(Command::new(KZC).args(words.split(' ')));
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

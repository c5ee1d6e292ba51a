//! Leaders that are cut off from their cluster, and the search for their successors.

use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};
use crate::embedded::CreateMode;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{ConsumerConfig, StreamError};

/// The documented time until a message of the new leader arrives.
const BOUND: Duration = seconds(30);

/// The first leader of partition 0.
const LEADER: i32 = 1;

#[test]
fn a_steady_member_follows_the_new_leader() {
    let secure = over(*PROTOCOLS.last().unwrap());
    for (label, builder) in [
        ("0.8.2", brokers(V0_8_2, 3)),
        ("two brokers", brokers(V4_4, 2)),
        (
            "a login with ZooKeeper",
            secure.clone().version(V2_3).brokers(3),
        ),
        ("a login and 20 brokers", secure.brokers(20)),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = replicated(builder.clone());
            let (connector, mut stream) = caught_up(config(&cluster));
            // The worst moment is just after a search.
            sleep(seconds(12));
            cut_off(&cluster);
            assert_follows(&mut stream);
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn a_paused_member_searches_only_after_its_resume() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = replicated(brokers(version, 3));
            let (connector, mut stream) = caught_up(config(&cluster));
            sleep(seconds(15));
            connector.pause(&[orders(0)]).unwrap();
            // The lag opens its connection, which requests the id of the cluster.
            sleep(seconds(15));
            assert_eq!(metadata_requests(&cluster, || sleep(BOUND)), 0);
            cut_off(&cluster);
            sleep(BOUND);
            connector.resume(&[orders(0)]).unwrap();
            assert_follows(&mut stream);
        });
    }
}

#[test]
fn a_member_that_takes_over_follows_the_new_leader() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = replicated_on(brokers(version, 3), &[vec![LEADER, 0], vec![2]]);
            let (first, _stream) = caught_up(named(config(&cluster), "a"));
            let (_second, mut stream) = join(named(config(&cluster), "b"));
            sleep(seconds(3));
            cut_off(&cluster);
            first.shutdown();
            assert_follows(&mut stream);
        });
    }
}

#[test]
fn an_arriving_partition_uses_the_result_of_the_last_search() {
    simulate(|| {
        let cluster = replicated_on(brokers(V2_3, 3), &[vec![LEADER, 0], vec![2]]);
        let config = config(&cluster).fetch_wait_max(millis(300));
        let (first, _stream) = caught_up(named(config.clone(), "a"));
        let (_second, mut stream) = join(named(config, "b"));
        first.pause(&[orders(0)]).unwrap();
        sleep(seconds(3));
        cut_off(&cluster);
        // The second member searches after ten seconds, because its own partition is idle. It then waits as long again.
        sleep(seconds(11));
        first.shutdown();
        let (values, took) = timed(|| take(&mut stream, 1));
        assert_eq!(values, ["new"]);
        assert!(took < seconds(3), "{took:?}");
    });
}

#[test]
fn frequent_rebalances_do_not_hide_the_new_leader() {
    // Without commits, each assignment fetches the old message again, so the former leader is never empty for long.
    for (version, commits) in [(V0_8_2, true), (V0_8_2, false), (V4_4, true), (V4_4, false)] {
        simulate(move || {
            let cluster = replicated_on(brokers(version, 3), &[vec![LEADER, 0], vec![LEADER, 0]]);
            let config = config(&cluster).auto_commit_enable(commits);
            connect(config.clone())
                .commit_offsets_for([(orders(0), 0)])
                .unwrap();
            let (connector, mut stream) = caught_up(named(config.clone(), "a"));
            cut_off(&cluster);
            let deadline = now() + BOUND;
            let mut other = None;
            while !read_for(&mut stream, seconds(2)).contains(&1) && now() < deadline {
                if other.take().is_none() {
                    other = Some(join(named(config.clone(), "b")));
                }
            }
            assert!(now() < deadline, "{version:?}, commits: {commits}");
            assert!(connector.stats().rebalances >= 3);
        });
    }
}

#[test]
fn messages_of_another_leader_do_not_hide_the_new_one() {
    simulate(|| {
        let cluster = replicated_on(brokers(V0_8_2, 3), &[vec![LEADER, 0], vec![2]]);
        let (_connector, mut stream) = caught_up(config(&cluster));
        cut_off(&cluster);
        let deadline = now() + BOUND;
        loop {
            sleep(seconds(1));
            cluster.produce(TOPIC, 1, ["other"]).unwrap();
            if take(&mut stream, 1) == ["new"] {
                break;
            }
            assert!(now() < deadline);
        }
    });
}

#[test]
fn an_idle_member_of_a_large_cluster_keeps_its_connections() {
    simulate(|| {
        let cluster = replicated(brokers(V0_8_2, 20));
        let _member = caught_up(config(&cluster).fetch_wait_max(seconds(1)));
        let before = connections();
        let sent = metadata_requests(&cluster, || sleep(seconds(120)));
        assert!((2 * 10..=2 * 12).contains(&sent), "{sent}");
        assert!(connections() <= before + 2, "{before}, {}", connections());
    });
}

#[test]
fn a_response_with_all_topics_lengthens_the_interval() {
    simulate(|| {
        let cluster = replicated(brokers(V0_8_2, 3));
        cluster.create_topic("unrelated", 2500, 1).unwrap();
        let _member = caught_up(config(&cluster).fetch_wait_max(seconds(1)));
        let mark = format!("/admin/delete_topics/{TOPIC}");
        let session = cluster.zookeeper().local_session();
        session.create(&mark, b"", CreateMode::Persistent).unwrap();
        // One search, at two brokers, after 10 seconds. The next is due 25 seconds later.
        assert_eq!(metadata_requests(&cluster, || sleep(seconds(30))), 2);
    });
}

#[test]
fn a_search_does_not_create_a_deleted_topic() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = replicated(brokers(version, 3).auto_create_topics(1, 1));
            cluster.create_topic("deleted", 1, 1).unwrap();
            let connector = connect(config(&cluster).fetch_wait_max(seconds(1)));
            let _streams = connector
                .create_message_streams([(TOPIC, 1), ("deleted", 1)])
                .unwrap();
            // No fetch reveals the deletion of a paused topic, so the searches still include it.
            connector
                .pause(&[TopicPartition::new("deleted", 0)])
                .unwrap();
            sleep(seconds(9));
            cluster.delete_topic("deleted").unwrap();
            assert!(metadata_requests(&cluster, || sleep(BOUND)) >= 4);
            assert!(cluster.describe().partition("deleted", 0).is_none());
        });
    }
}

#[test]
fn a_busy_member_does_not_search() {
    simulate(|| {
        let cluster = replicated(brokers(V0_8_2, 3));
        let (_connector, mut stream) = caught_up(config(&cluster));
        let sent = metadata_requests(&cluster, || {
            for _ in 0..4 {
                cluster.produce(TOPIC, 0, ["more"]).unwrap();
                assert_eq!(read_for(&mut stream, seconds(8)).len(), 1);
            }
        });
        assert_eq!(sent, 0);
    });
}

#[test]
fn a_member_with_a_full_queue_does_not_search() {
    simulate(|| {
        let cluster = replicated(brokers(V0_8_2, 3));
        let _member = caught_up(config(&cluster));
        for _ in 0..5 {
            cluster.produce(TOPIC, 0, ["unread"]).unwrap();
            sleep(seconds(1));
        }
        assert_eq!(metadata_requests(&cluster, || sleep(BOUND)), 0);
    });
}

#[test]
fn a_member_of_a_single_broker_does_not_search() {
    simulate(|| {
        let cluster = replicated_on(brokers(V0_8_2, 1), &[vec![0]]);
        let _member = caught_up(config(&cluster));
        assert_eq!(metadata_requests(&cluster, || sleep(BOUND)), 0);
    });
}

#[test]
fn a_reader_with_epochs_follows_without_zookeeper() {
    simulate(|| {
        let cluster = replicated(brokers(V4_4, 3));
        let (_connector, mut stream) = without_group(&cluster);
        cut_off(&cluster);
        assert_follows(&mut stream);
    });
}

#[test]
fn a_reader_without_epochs_or_zookeeper_stays() {
    // After a move, it could return to the former leader, find its offset out of range, and read the log again.
    simulate(|| {
        let cluster = replicated(brokers(V2_3, 3));
        let (_connector, mut stream) = without_group(&cluster);
        cut_off(&cluster);
        let read = || assert!(read_for(&mut stream, BOUND).is_empty());
        assert_eq!(metadata_requests(&cluster, read), 0);
        cluster.stop(LEADER).unwrap();
        assert_follows(&mut stream);
    });
}

#[test]
fn a_hung_search_delays_nothing_and_does_not_warn() {
    simulate(|| {
        let cluster = replicated_on(brokers(V2_3, 3), &[vec![LEADER], vec![LEADER]]);
        let (connector, mut stream) = caught_up(named(config(&cluster), "a"));
        for broker in [0, 2] {
            cluster.disturb(broker, ConnectionFault::Silence).unwrap();
        }
        assert_eq!(warnings_of(|| sleep(BOUND + seconds(5))), "");

        await_search();
        let (_other, took) = timed(|| join(named(config(&cluster), "b")));
        assert!(took < millis(500), "the rebalance: {took:?}");
        sleep(millis(100));

        await_search();
        cluster.produce(TOPIC, 0, ["new"]).unwrap();
        assert_eq!(read_for(&mut stream, millis(100)), [1]);
        let ((), took) = timed(|| connector.shutdown());
        assert!(took < millis(100), "the shutdown: {took:?}");
        assert!(!is_searching());
    });
}

#[test]
#[cfg(feature = "security")]
fn a_rejected_search_rests_and_does_not_warn() {
    simulate(|| {
        let cluster = replicated(
            over(SecurityProtocol::SaslPlaintext)
                .version(V2_3)
                .brokers(6),
        );
        let config = config(&cluster).metadata_max_age(FOREVER);
        let (_connector, mut stream) = caught_up(config.fetch_wait_max(seconds(2)));
        cluster.set_password("alice", "changed");
        for broker in (0..6).filter(|it| *it != LEADER) {
            cluster.cut_connections(broker).unwrap();
        }
        cluster.take_requests();
        assert_eq!(warnings_of(|| sleep(seconds(300))), "");
        assert_eq!(requests(&cluster, Api::SaslHandshake), 1);
        cluster.set_password("alice", "secret");
        cut_off(&cluster);
        assert_follows(&mut stream);
    });
}

#[test]
#[cfg(feature = "security")]
fn bad_certificates_of_other_brokers_do_not_stop_the_search() {
    simulate(|| {
        let with_tls = || over(SecurityProtocol::Ssl).version(V2_3);
        let with_other_ca = SimulatedCluster::start(with_tls());
        let cluster = replicated(with_tls().brokers(8));
        let (_connector, mut stream) = caught_up(config(&cluster));
        for broker in 2..8 {
            let route = cluster.route_to(broker);
            let redirect = NetworkFault::Redirect(with_other_ca.bootstrap()[0].port);
            network(|it| it.disturb(route, redirect, FOREVER));
            cluster.cut_connections(broker).unwrap();
        }
        assert_eq!(warnings_of(|| sleep(seconds(15))), "");
        cut_off(&cluster);
        assert_follows(&mut stream);
    });
}

#[test]
#[cfg(feature = "security")]
fn a_rejected_search_for_the_lag_does_not_stop_its_lookups() {
    simulate(|| {
        let cluster = replicated(
            over(SecurityProtocol::SaslPlaintext)
                .version(V2_3)
                .brokers(3),
        );
        let (connector, _stream) = caught_up(config(&cluster));
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(15));
        cluster.set_password("alice", "changed");
        for broker in [0, 2] {
            cluster.cut_connections(broker).unwrap();
        }
        let fault =
            crate::embedded::ResponseFault::Error(crate::error::ErrorCode::NotLeaderOrFollower);
        cluster
            .spoil_response(LEADER, Api::ListOffsets, fault)
            .unwrap();
        cluster.take_requests();
        assert_eq!(warnings_of(|| sleep(seconds(15))), "");
        assert_eq!(requests(&cluster, Api::SaslHandshake), 1);

        cluster.produce(TOPIC, 0, ["new"]).unwrap();
        sleep(seconds(15));
        assert_eq!(connector.stats().partitions[0].current_lag(), Some(1));
    });
}

#[test]
fn an_offset_past_the_log_of_a_cut_off_leader_is_not_reset() {
    simulate(|| {
        let cluster =
            SimulatedCluster::start(EmbeddedCluster::builder().brokers(3).topic(TOPIC, 1, 2));
        cluster.produce(TOPIC, 0, ["0"]).unwrap();
        let (connector, mut stream) = join(config(&cluster));
        assert_eq!(take(&mut stream, 1), ["0"]);
        cluster.set_isolated(0, true).unwrap();
        cluster.produce(TOPIC, 0, ["1", "2"]).unwrap();
        connector.seek(&orders(0), 2).unwrap();
        assert_eq!(take(&mut stream, 1), ["2"]);
    });
}

fn brokers(version: BrokerVersion, count: i32) -> ClusterBuilder {
    modern().version(version).brokers(count)
}

fn replicated(builder: ClusterBuilder) -> SimulatedCluster {
    replicated_on(builder, &[vec![LEADER, 0]])
}

/// Starts a cluster whose partition 0 has one message. Broker 0 is the coordinator.
fn replicated_on(builder: ClusterBuilder, replicas: &[Vec<i32>]) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(builder);
    cluster
        .create_assigned_topic(OFFSETS_TOPIC, &[vec![0]])
        .unwrap();
    cluster.create_assigned_topic(TOPIC, replicas).unwrap();
    cluster.produce(TOPIC, 0, ["old"]).unwrap();
    cluster
}

fn caught_up(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, mut stream) = join(config);
    assert_eq!(read_for(&mut stream, seconds(1)), [0]);
    (connector, stream)
}

/// As [`caught_up`], for a reader that has only `bootstrap.servers`.
fn without_group(cluster: &EmbeddedCluster) -> (ConsumerConnector, MessageStream) {
    let config = ConsumerConfig::builder()
        .group_id(GROUP)
        .bootstrap_servers(cluster.bootstrap()[1].to_string())
        .set("auto.offset.reset", "smallest")
        .consumer_timeout(Some(2 * BOUND));
    let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
    let streams = connector.create_message_streams_for([orders(0)], 1);
    let mut stream = streams.unwrap().remove(0);
    assert_eq!(take(&mut stream, 1), ["old"]);
    (connector, stream)
}

/// Cuts the leader off, and writes a message to its successor.
fn cut_off(cluster: &EmbeddedCluster) {
    cluster.set_isolated(LEADER, true).unwrap();
    cluster.produce(TOPIC, 0, ["new"]).unwrap();
}

#[track_caller]
fn assert_follows(stream: &mut MessageStream) {
    let (values, took) = timed(|| take(stream, 1));
    assert_eq!(values, ["new"]);
    assert!(took < BOUND, "{took:?}");
}

/// Consumes messages for this time, and returns their offsets.
fn read_for(stream: &mut MessageStream, time: Duration) -> Vec<i64> {
    let end = now() + time;
    let mut offsets = Vec::new();
    while now() < end {
        let result = stream.process_batch(end - now(), |batch| {
            offsets.extend(batch.iter().map(|it| it.offset()));
            Ok::<_, StreamError>(())
        });
        result.unwrap();
    }
    offsets
}

fn metadata_requests(cluster: &EmbeddedCluster, during: impl FnOnce()) -> usize {
    cluster.take_requests();
    during();
    requests(cluster, Api::Metadata)
}

fn await_search() {
    let deadline = now() + BOUND;
    while !is_searching() {
        assert!(now() < deadline, "no search has begun");
        sleep(millis(70));
    }
}

fn is_searching() -> bool {
    network(|it| it.thread_names().any(|name| name == "leader-search"))
}

//! The lag of members that do not fetch, and the lookups that keep it true.

use std::cell::RefCell;
use std::num::NonZeroU32;
use std::rc::Rc;

use crate::StreamError;
use crate::cluster::OFFSETS_TOPIC;
use crate::config::IsolationLevel;
use crate::configuration::OffsetsStorage;
use crate::embedded::AccessRight;
use crate::monitoring::prometheus_text;
use crate::protocol::NewMessage;
use crate::support::observe_log;
use crate::tests::kit::*;

/// The documented age of the lag.
const FRESH: Duration = seconds(15);

/// With ZooKeeper and without fetch sessions, and the reverse.
const VERSIONS: [BrokerVersion; 2] = [BrokerVersion::V0_8_2, BrokerVersion::V4_4];

#[test]
fn only_the_current_lag_grows_in_a_pause() {
    use BrokerVersion::*;
    for version in [V0_8_2, V0_9_0, V0_10_0, V0_10_2, V0_11_0, V1_1, V2_3, V4_4] {
        simulate(move || {
            let cluster = replicated(version);
            let (connector, _stream) = paused(config(&cluster));
            let before = connector.stats();
            write(&cluster, 10);
            sleep(FRESH);
            assert_eq!(lags(&connector), [10, 10], "{version:?}");
            let stats = connector.stats();
            let first = &stats.partitions[0];
            assert_eq!(first.consumed, before.partitions[0].consumed);
            assert_ne!(first, &before.partitions[0]);
            assert_eq!((first.lag(), first.consumed_lag()), (Some(0), Some(0)));
            let line = format!("kzc_lag{{topic=\"{TOPIC}\",partition=\"0\"}} 10\n");
            assert!(prometheus_text(&[(&[], &stats)]).contains(&line));
        });
    }
}

#[test]
fn a_full_queue_hides_no_lag_of_its_idle_partition() {
    for version in VERSIONS {
        simulate(move || {
            let cluster = replicated(version);
            let (connector, _stream) = caught_up(config(&cluster));
            for _ in 0..5 {
                cluster.produce(TOPIC, 0, ["tea"]).unwrap();
                sleep(seconds(1));
            }
            write(&cluster, 10);
            sleep(FRESH);
            assert_eq!(lags(&connector), [15, 10], "{version:?}");
        });
    }
}

#[test]
fn the_lag_of_a_stopped_partition_grows() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.corrupt(TOPIC, 0, 0).unwrap();
        let (connector, mut stream) = join(config(&cluster));
        assert!(stream.next().unwrap().is_err());
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(FRESH);
        assert_eq!(connector.stats().partitions[0].stopped_at, Some(0));
        assert_eq!(lags(&connector), [3]);
    });
}

#[test]
fn an_open_transaction_counts_with_and_without_a_fetch() {
    simulate(|| {
        let cluster = replicated(BrokerVersion::V4_4);
        let (connector, _stream) =
            paused(config(&cluster).isolation_level(IsolationLevel::ReadCommitted));
        connector.resume(&[orders(1)]).unwrap();
        (0..2).for_each(|partition| open_transaction(&cluster, partition));
        sleep(FRESH);
        assert_eq!(lags(&connector), [1, 1]);
    });
}

#[test]
fn a_pool_that_awaits_a_small_consumed_lag_resumes() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = join(config(&cluster).properties([("consumed.on", "ack")]));
        let in_pool = [(); 2].map(|()| stream.next().unwrap().unwrap());
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(1));
        cluster.produce(TOPIC, 0, ["2"; 100]).unwrap();
        sleep(FRESH);
        for message in in_pool {
            message.ack();
        }
        assert_eq!(lags(&connector), [100]);
        assert_eq!(connector.stats().partitions[0].consumed_lag(), Some(0));
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 1), ["2"]);
    });
}

#[test]
fn a_member_that_keeps_up_or_is_idle_sends_no_lookup() {
    for version in VERSIONS {
        for wait in [millis(500), seconds(20)] {
            simulate(move || {
                let cluster = replicated(version);
                let (_connector, mut stream) = caught_up(config(&cluster).fetch_wait_max(wait));
                cluster.take_requests();
                for _ in 0..20 {
                    cluster.produce(TOPIC, 0, ["tea"]).unwrap();
                    drain(&mut stream);
                }
                sleep(FRESH + 2 * wait);
                assert_eq!(
                    requests(&cluster, Api::ListOffsets),
                    0,
                    "{version:?}, {wait:?}"
                );
            });
        }
    }
}

#[test]
fn a_member_before_a_gap_or_a_transaction_sends_no_lookup() {
    simulate(|| {
        let cluster = replicated(BrokerVersion::V4_4);
        write(&cluster, 2);
        cluster.compact(TOPIC, 0, 2..4).unwrap();
        open_transaction(&cluster, 1);
        let _member = caught_up(config(&cluster).isolation_level(IsolationLevel::ReadCommitted));
        cluster.take_requests();
        sleep(FRESH);
        assert_eq!(requests(&cluster, Api::ListOffsets), 0);
    });
}

#[test]
fn a_stuck_job_sends_no_lookup() {
    simulate(|| {
        let cluster = replicated(BrokerVersion::V4_4);
        let (connector, _stream) = join(config(&cluster).stop_at_end(true));
        sleep(seconds(2));
        write(&cluster, 10);
        cluster.take_requests();
        sleep(FRESH);
        assert_eq!(requests(&cluster, Api::ListOffsets), 0);
        assert_eq!(lags(&connector), [2, 2]);
    });
}

#[test]
fn each_leader_gets_one_request_in_each_interval() {
    simulate(|| {
        let cluster = start(modern().brokers(3), 12);
        let _member = paused(config(&cluster));
        sleep(FRESH);
        cluster.take_requests();
        let before = connections();
        sleep(seconds(60));
        let sent = cluster.take_requests();
        let count = |api| sent.iter().filter(|it| it.0 == api).count();
        assert!((1..=3 * 12).contains(&count(Api::ListOffsets)), "{sent:?}");
        assert_eq!((count(Api::Metadata), connections()), (0, before));
    });
}

#[test]
fn the_lag_follows_a_leader_that_moves_in_a_pause() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        for fault in [
            None,
            Some(ConnectionFault::Refuse),
            Some(ConnectionFault::Silence),
        ] {
            simulate(move || {
                let cluster = replicated(version);
                let (connector, _stream) = paused(config(&cluster));
                assert_no_effect(&connector, || {
                    if let Some(fault) = fault {
                        cluster.disturb(1, fault).unwrap();
                    }
                    cluster.move_leader(TOPIC, 0, 2).unwrap();
                    write(&cluster, 10);
                    // The first lookup goes to the former leader.
                    sleep(FRESH + seconds(5));
                });
                assert_eq!(lags(&connector), [10, 10], "{version:?}, {fault:?}");
            });
        }
    }
}

#[test]
fn the_lag_follows_a_log_that_is_truncated_in_a_pause() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.produce(TOPIC, 0, ["lost"; 10]).unwrap();
        let (connector, _stream) = join(config(&cluster));
        sleep(seconds(1));
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(1));
        assert_eq!(lags(&connector), [12]);
        cluster.truncate(TOPIC, 0, 2).unwrap();
        sleep(FRESH);
        assert_eq!(lags(&connector), [2]);
    });
}

#[test]
#[cfg(feature = "security")]
fn a_rejected_lookup_rests_and_does_not_delay_the_resume() {
    simulate(|| {
        let cluster = start(
            over(SecurityProtocol::SaslSsl).version(BrokerVersion::V2_3),
            1,
        );
        let (connector, mut stream) = paused(config(&cluster));
        cluster.set_password("alice", "changed");
        cluster.cut_connections(0).unwrap();
        cluster.take_requests();
        sleep(seconds(56));
        assert_eq!(
            requests(&cluster, Api::SaslAuthenticate),
            2,
            "the two steps of one login"
        );
        cluster.set_password("alice", "secret");
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        connector.resume(&[orders(0)]).unwrap();
        let (_, took) = timed(|| take(&mut stream, 1));
        assert!(took < seconds(1), "{took:?}");

        connector.pause(&[orders(0)]).unwrap();
        drain(&mut stream);
        cluster.produce(TOPIC, 0, ["3"]).unwrap();
        sleep(seconds(300));
        assert_eq!(lags(&connector), [1], "after the rest");
    });
}

#[test]
fn hung_leaders_cause_no_warning_and_delay_no_other_lag() {
    for &protocol in PROTOCOLS {
        simulate(move || {
            // Without ZooKeeper, the checks of the coordinator would warn of the hung brokers.
            let cluster = start(over(protocol).version(BrokerVersion::V2_3).brokers(7), 7);
            let (connector, _stream) = paused(config(&cluster));
            assert_no_effect(&connector, || {
                for broker in 1..6 {
                    cluster.disturb(broker, ConnectionFault::Silence).unwrap();
                }
                for written in 1..4 {
                    cluster.produce(TOPIC, 6, ["tea"]).unwrap();
                    sleep(FRESH);
                    assert_eq!(lags(&connector)[6], written);
                }
            });
        });
    }
}

#[test]
fn a_denied_lookup_starts_no_rebalance() {
    for version in [BrokerVersion::V0_10_2, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = replicated(version);
            let (connector, _stream) = paused(config(&cluster));
            // A broker group member checks its topics soon after its join, and would find the denial itself.
            sleep(seconds(5));
            write(&cluster, 10);
            assert_no_effect(&connector, || {
                cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
                sleep(FRESH);
                // This failure causes a request for metadata, whose response has the denial too.
                cluster.disturb(1, ConnectionFault::Refuse).unwrap();
                sleep(2 * FRESH);
            });
            assert_eq!(lags(&connector), [0, 0]);
            cluster.heal(1).unwrap();
            cluster.set_denied(AccessRight::DescribeTopic, TOPIC, false);
            sleep(FRESH);
            assert_eq!(lags(&connector), [10, 10]);
        });
    }
}

#[test]
fn the_lag_grows_while_a_quota_delays_the_fetches() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.set_quota(0, NonZeroU32::new(1)).unwrap();
        let (connector, _stream) = caught_up(config(&cluster));
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(FRESH);
        assert_eq!(connector.stats().partitions[0].high_watermark, Some(2));
        assert_eq!(lags(&connector), [1]);
    });
}

#[test]
fn a_lookup_never_takes_the_connection_of_the_last_commit() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        let config = config(&cluster).offsets_storage(OffsetsStorage::Kafka);
        let (connector, _stream) = paused(config.dual_commit_enabled(false));
        network(|it| it.disturb(Route::All, NetworkFault::Close(usize::MAX), FOREVER));
        // Each request that times out closes its connection.
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        sleep(2 * FRESH);
        cluster.heal(0).unwrap();
        connector.seek(&orders(0), 3).unwrap();
        let commits = connector.stats().kafka_commits;
        connector.shutdown();
        assert_no_warning(&connector);
        assert_eq!(connector.stats().kafka_commits, commits + 1);
    });
}

#[test]
fn a_shutdown_does_not_wait_for_a_lookup() {
    for version in VERSIONS {
        simulate(move || {
            let cluster = replicated(version);
            let (connector, _stream) = paused(config(&cluster));
            await_hung_lookup(&cluster);
            let ((), took) = timed(|| connector.shutdown());
            assert!(took < millis(100), "{took:?}");
            assert!(!is_looking_up());
        });
    }
}

#[test]
fn a_rebalance_does_not_wait_for_a_lookup() {
    // With manual commits, the member stops all its partitions. A handover lets the lookup continue.
    for hands_over in [true, false] {
        println!("hands over: {hands_over}");
        simulate(move || {
            let cluster = replicated(BrokerVersion::V0_8_2);
            let (connector, _stream) = paused(config(&cluster).auto_commit_enable(hands_over));
            await_hung_lookup(&cluster);
            let (_other, took) = timed(|| join(config(&cluster)));
            assert!(took < millis(500), "{took:?}");
            sleep(millis(100));
            assert_eq!(connector.owned_partitions().len(), 1);
            assert_eq!(is_looking_up(), hands_over);
        });
    }
}

/// Starts a cluster whose brokers 1 and 2 each lead a partition with two messages. Broker 0 is the coordinator.
fn replicated(version: BrokerVersion) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(version).brokers(3));
    cluster
        .create_assigned_topic(OFFSETS_TOPIC, &[vec![0]])
        .unwrap();
    cluster
        .create_assigned_topic(TOPIC, &[vec![1, 2], vec![2, 1]])
        .unwrap();
    write(&cluster, 2);
    cluster
}

fn write(cluster: &EmbeddedCluster, count: usize) {
    for partition in 0..2 {
        cluster
            .produce(TOPIC, partition, vec!["tea"; count])
            .unwrap();
    }
}

fn open_transaction(cluster: &EmbeddedCluster, partition: i32) {
    let id = cluster.begin_transaction().unwrap();
    cluster
        .produce_in_transaction(id, TOPIC, partition, [NewMessage::default()])
        .unwrap();
}

/// Joins, and consumes and commits all messages.
fn caught_up(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, mut stream) = join(config.auto_commit_interval(FOREVER));
    drain(&mut stream);
    connector.commit_offsets().unwrap();
    (connector, stream)
}

/// As [`caught_up`], and then pauses all partitions, and waits for the end of their last fetch.
fn paused(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, stream) = caught_up(config);
    connector.pause(&connector.owned_partitions()).unwrap();
    sleep(seconds(1));
    (connector, stream)
}

fn drain(stream: &mut MessageStream) {
    let mut process = || stream.process_batch(seconds(1), |_| Ok::<_, StreamError>(()));
    while process().unwrap() > Some(0) {}
}

fn lags(connector: &ConsumerConnector) -> Vec<u64> {
    let partitions = connector.stats().partitions;
    Vec::from_iter(partitions.iter().map(|it| it.current_lag().unwrap()))
}

/// Asserts that the member reports nothing during `faults`, and keeps its positions, counters and metadata.
fn assert_no_effect(connector: &ConsumerConnector, faults: impl FnOnce()) {
    let state = || {
        let mut stats = connector.stats();
        let mut partitions = std::mem::take(&mut stats.partitions);
        // The lookups exist to change this field.
        partitions.iter_mut().for_each(|it| it.listed_end = None);
        (partitions, format!("{stats:?}"))
    };
    let before = state();
    events(connector);
    let lines = Rc::new(RefCell::new(Vec::new()));
    let observed = Rc::clone(&lines);
    let observer = move |record: &log::Record<'_>| {
        if record.level() <= log::Level::Warn {
            observed.borrow_mut().push(record.args().to_string());
        }
    };
    observe_log(observer, faults);
    assert!(lines.borrow().is_empty(), "{lines:?}");
    assert_eq!(events(connector), []);
    assert_eq!(state(), before);
}

fn await_hung_lookup(cluster: &EmbeddedCluster) {
    for broker in [1, 2] {
        cluster.disturb(broker, ConnectionFault::Silence).unwrap();
    }
    let deadline = now() + FRESH;
    while !is_looking_up() {
        assert!(now() < deadline, "no lookup has begun");
        sleep(millis(70));
    }
}

fn is_looking_up() -> bool {
    network(|it| it.thread_names().any(|name| name.starts_with("log-ends")))
}

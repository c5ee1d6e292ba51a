//! Outages, quotas and idle connections.

use std::num::NonZeroU32;

use crate::config::ConsumerConfig;
use crate::for_kzc::{SendDeadline, TopicLeaders};
use crate::protocol::{MessageSetBuilder, NewMessage};
use crate::tests::simulated::producer::harness::*;

#[test]
fn gives_up_after_15_seconds_and_stays_usable() {
    // The other leader acknowledges its part at once, which must not double the time.
    for version in [V0_8_2, V4_4] {
        for fault in [ConnectionFault::Silence, ConnectionFault::Refuse] {
            simulate(move || {
                let cluster = two_leaders(version);
                let mut producer = producer(&cluster);
                producer.send(numbered(0..2)).unwrap();
                cluster.disturb(1, fault).unwrap();
                assert_times_out(&mut producer, seconds(15));
                cluster.disturb(0, fault).unwrap();
                assert_times_out(&mut producer, seconds(15));
                assert_eq!(
                    timed(|| producer.send(numbered(0..0)).unwrap()).1,
                    millis(0)
                );
                (0..2).for_each(|broker| cluster.heal(broker).unwrap());
                producer.send(numbered(8..10)).unwrap();
                assert_eq!(
                    [0, 1].map(|it| log_of(&cluster, it).pop()),
                    [Some(8), Some(9)]
                );
            });
        }
    }
}

#[test]
fn fails_while_an_in_sync_replica_lacks_the_messages() {
    simulate(|| {
        let cluster = two_leaders(V4_4);
        cluster.set_replicating(1, false).unwrap();
        assert_times_out(&mut producer(&cluster), seconds(15));
    });
}

#[test]
fn a_short_timeout_suffices_to_leave_a_silent_leader() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = two_leaders(version);
            let mut producer = producer(&cluster);
            producer.set_timeout(seconds(1));
            network(|it| it.round_trip = millis(2));
            let route = cluster.route_to(1);
            network(|it| it.disturb(route, NetworkFault::Silence, FOREVER));
            assert_times_out(&mut producer, seconds(1));
            cluster.move_leader(TOPIC, 1, 0).unwrap();
            producer.send(numbered(5..6)).unwrap();
            assert_eq!(log_of(&cluster, 1), [5]);
        });
    }
}

#[test]
fn each_acknowledgement_restarts_the_timeout() {
    simulate(|| {
        let cluster = two_leaders(V4_4);
        let mut producer = producer(&cluster);
        producer.send(numbered(0..2)).unwrap();
        for (broker, delay) in [(0, seconds(12)), (1, seconds(24))] {
            cluster
                .disturb(broker, ConnectionFault::Delay(delay))
                .unwrap();
        }
        let ((), took) = timed(|| producer.send(numbered(2..4)).unwrap());
        assert_eq!(took.as_secs(), 24);
    });
}

#[test]
fn the_longest_timeout_outlasts_an_outage() {
    simulate(|| {
        let cluster = empty(modern(), 1);
        let mut producer = producer(&cluster);
        producer.set_timeout(Duration::MAX);
        network(|it| it.disturb(Route::All, NetworkFault::Silence, seconds(60)));
        producer.send(numbered(0..1)).unwrap();
        assert_eq!(log_of(&cluster, 0), [0]);
    });
}

#[test]
fn the_wait_for_a_quota_does_not_count() {
    // An old broker delays the response, and a new one the next request.
    for (version, delays) in [(V0_10_2, [10, 20, 30]), (V4_4, [40, 40, 1])] {
        simulate(move || {
            let cluster = empty(modern().version(version), 1);
            let mut producer = producer(&cluster);
            cluster.set_quota(0, NonZeroU32::new(1_000)).unwrap();
            let began = now();
            for (number, delay) in delays.into_iter().enumerate() {
                producer
                    .send(padded(number..number + 1, delay * 1_000))
                    .unwrap();
            }
            assert!(now() - began > seconds(60));
            cluster.set_quota(0, None).unwrap();
            assert_eq!(log_of(&cluster, 0), [0, 1, 2]);
        });
    }
}

#[test]
fn replaces_connections_that_were_dropped_while_idle() {
    for (version, idle) in [(V0_8_2, 60), (V4_4, 60), (V4_4, 400), (V4_4, 2 * 3600)] {
        simulate(move || {
            let cluster = empty(modern().version(version), 1);
            let mut producer = producer(&cluster);
            producer.send(numbered(0..1)).unwrap();
            network(|it| it.cut(Route::All, None));
            sleep(seconds(idle));
            let ((), took) = timed(|| producer.send(numbered(1..2)).unwrap());
            assert!(took < seconds(3), "{took:?}");
            assert_eq!(log_of(&cluster, 0), [0, 1]);
        });
    }
}

#[test]
fn old_metadata_of_one_broker_moves_no_key() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().version(version).brokers(2));
            cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
            cluster.set_isolated(0, true).unwrap();
            cluster.add_partitions(TOPIC, 2).unwrap();
            let config = ConsumerConfig::builder().group_id("unused");
            let servers = cluster.bootstrap()[1].to_string();
            let mut producer = try_producer(config.bootstrap_servers(servers)).unwrap();
            producer.send(numbered(1..2)).unwrap();
            cluster.disturb(1, ConnectionFault::Refuse).unwrap();
            let error = producer.send(numbered(3..4)).unwrap_err();
            let leader = cluster.bootstrap()[1].to_string();
            assert!(error.to_string().contains(&leader), "{error}");
            cluster.heal(1).unwrap();
            producer.send(numbered(3..4)).unwrap();
            assert_eq!(log_of(&cluster, 1), [1, 3]);
        });
    }
}

#[test]
fn a_slow_lookup_does_not_precede_every_call() {
    simulate(|| {
        let cluster = two_leaders(V4_4);
        let mut producer = try_producer(config(&cluster).metadata_max_age(seconds(1))).unwrap();
        cluster.disturb(1, ConnectionFault::Silence).unwrap();
        sleep(seconds(1));
        let mut send = || timed(|| producer.send(numbered(0..1)).unwrap()).1;
        assert!(send() > seconds(1));
        assert!(send() < seconds(1));
    });
}

#[test]
fn the_tool_waits_for_a_slow_broker_after_an_idle_time() {
    simulate(|| {
        let cluster = empty(modern(), 1);
        let config = config(&cluster).build().unwrap();
        let mut leaders = TopicLeaders::connect(&config, TOPIC, "tool").unwrap();
        leaders.await_partitions().unwrap();
        for delay in [millis(1), seconds(25)] {
            sleep(seconds(20));
            cluster.disturb(0, ConnectionFault::Delay(delay)).unwrap();
            let mut set = MessageSetBuilder::new();
            set.add(0, &NewMessage::default()).unwrap();
            let mut deadline = SendDeadline::new(now(), seconds(120));
            let failures = leaders.send([(0, set.build().unwrap())].into(), &mut deadline);
            assert!(failures.is_empty(), "{failures:?}");
        }
    });
}

/// Starts two brokers, each of which leads the partition with its number.
fn two_leaders(version: BrokerVersion) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(version).brokers(2));
    cluster
        .create_assigned_topic(TOPIC, &[vec![0, 1], vec![1, 0]])
        .unwrap();
    cluster
}

#[track_caller]
fn assert_times_out(producer: &mut TopicProducer, timeout: Duration) {
    let (error, took) = timed(|| producer.send(numbered(2..4)).unwrap_err());
    assert!(error.is_retriable(), "{error}");
    assert!(
        (timeout..timeout + millis(200)).contains(&took),
        "{took:?}: {error}"
    );
}

//! Commits and lookups of offsets while a server does not respond.

use std::assert_matches;
use std::time::Duration;

use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::{Api, ConnectionFault, EmbeddedCluster, ResponseFault};
use crate::monitoring::Event;
use crate::protocol::ErrorCode;
use crate::tests::kit::kafka_offsets::*;
use crate::tests::kit::*;
use crate::zk::tests::in_memory::{Fault, Target, Trap};
use crate::{ConsumerConnector, Error, MessageStream};

#[test]
fn loading_coordinator_causes_no_reset() {
    // Kafka 0.8.2.2: an error of the coordinator was read as a missing offset.
    // Kafka 0.8.2.2: a rebalance failed while the coordinator moved.
    simulate(|| {
        for version in VERSIONS {
            let cluster =
                SimulatedCluster::start(cluster(2).version(version).offsets_load_time(millis(700)));
            produce_numbers(&cluster, "orders", 1, 0..10);
            for round in 0..3 {
                let connector = connect(in_kafka(&cluster));
                assert_eq!(read_some_of(&connector, 2), 2 * round);
                let failed = events_so_far(&connector)
                    .find(|event| matches!(event, Event::RebalanceAttemptFailed { .. }));
                assert_eq!(failed, None, "in round {round} of {version}");
                let other = 1 - coordinator(&cluster);
                cluster.move_leader("__consumer_offsets", 0, other).unwrap();
            }
        }
    });
}

#[test]
fn shutdown_ends_the_search_for_a_coordinator() {
    // Kafka 0.8.2.2: the search for the coordinator never ended.
    simulate(|| {
        let cluster = SimulatedCluster::start(cluster(1));
        produce_numbers(&cluster, "orders", 1, 0..10);
        let no_coordinator = ResponseFault::Error(ErrorCode::CoordinatorNotAvailable);
        cluster
            .spoil_response(0, Api::FindCoordinator, no_coordinator)
            .unwrap();
        let connector = connect(in_kafka(&cluster).offsets_channel_backoff(LONG));
        let offsets = [(orders(0), 1)];
        scope(|scope| {
            let commit = scope.spawn(|| connector.commit_offsets_for(offsets));
            wait_until(LIMIT, "a pause between two requests", || {
                cluster.responses_to_spoil(0).unwrap() == 0
            });
            connector.shutdown();
            let ended = commit.join().unwrap().unwrap_err();
            assert_matches!(ended, Error::Closed | Error::Coordinator { .. });
        });
    });
}

#[test]
fn shutdown_does_not_wait_for_a_silent_coordinator() {
    // The limit is 3 s, which the ZooKeeper in memory checks every 250 ms. The commit of the start may still be
    // running, and gets 500 ms before that.
    for (pause, limit) in [(seconds(1), millis(3300)), (millis(0), millis(3800))] {
        simulate(move || {
            let cluster = SimulatedCluster::start(cluster(1));
            produce_numbers(&cluster, "orders", 1, 0..10);
            let automatic = in_kafka(&cluster).auto_commit_enable(true);
            let connector = connect(automatic.auto_commit_interval(LONG));
            let _stream = consume_first(&connector);
            sleep(pause);
            cluster.disturb(0, ConnectionFault::Silence).unwrap();
            let begun = now();
            connector.shutdown();
            assert!(now() - begun <= limit, "{:?}", now() - begun);
        });
    }
}

#[test]
fn commit_waits_no_longer_than_the_ownership_lease() {
    simulate(|| {
        let cluster = SimulatedCluster::start(cluster(1));
        produce_numbers(&cluster, "orders", 1, 0..10);
        let connector = connect(
            in_kafka(&cluster)
                .offsets_channel_socket_timeout(LONG)
                .zookeeper_session_timeout(SHORT_SESSION),
        );
        let _stream = consume_first(&connector);
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        scope(|scope| {
            let commit = scope.spawn(|| connector.commit_offsets());
            cluster.sessions.with(|it| it.disconnect(0, 60_000, 60_000));
            let (committed, took) = timed(|| commit.join().unwrap());
            // No partitions remain to be committed after the revocation.
            assert_eq!(committed.unwrap_or_default(), []);
            assert!(took <= SHORT_SESSION, "{took:?}");
        });
        wait_until(LIMIT, "the release of the partitions", || {
            connector.owned_partitions().is_empty()
        });

        cluster.heal(0).unwrap();
    });
}

#[test]
fn a_seek_back_undoes_a_commit_without_a_response() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let manual = steady_config(&cluster, "g").auto_commit_enable(false);
        let connector = connect(manual.offsets_commit_max_retries(0));
        let streams = connector.create_message_streams_for([orders(0)], 1);
        let mut stream = streams.unwrap().remove(0);
        take(&mut stream, 5);
        stream.commit().unwrap();
        take(&mut stream, 5);
        let lost = Fault::Break {
            applied: 1,
            silence: 0,
            outage: 10,
        };
        // The client would read the outcome of its write.
        for (target, fault) in [(Target::Set, lost), (Target::Get, Fault::Reject)] {
            let trap = Trap {
                target,
                skip: 0,
                fault,
            };
            cluster.sessions.with(|it| it.arm(0, trap));
        }
        stream.commit().unwrap_err();
        assert_eq!(stored(&cluster, 0), Some(10));
        connector.seek(&orders(0), 5).unwrap();
        assert_eq!(stream.commit().unwrap(), [(orders(0), 5)]);
        assert_eq!(stored(&cluster, 0), Some(5));
    });
}

#[test]
fn a_commit_at_shutdown_succeeds_only_for_a_stored_position() {
    for loses_response in [false, true] {
        simulate(move || {
            let cluster = SimulatedCluster::start(cluster(1).topic(OFFSETS_TOPIC, 1, 1));
            produce_numbers(&cluster, "orders", 1, 0..20);
            let connector = connect(in_kafka(&cluster).offsets_commit_max_retries(0));
            let mut stream = only_stream(&connector, "orders");
            take(&mut stream, 5);
            stream.commit().unwrap();
            take(&mut stream, 5);
            if loses_response {
                cluster
                    .spoil_response(0, Api::OffsetCommit, ResponseFault::NoResponse)
                    .unwrap();
                stream.commit().unwrap_err();
            }
            connector.seek(&orders(0), 5).unwrap();
            connector.shutdown();

            let result = stream.commit();
            let stored = read_some_of(&connect(in_kafka(&cluster)), 1);
            if loses_response {
                assert_matches!(result, Err(Error::Closed));
                assert_eq!(stored, 10);
            } else {
                assert_eq!((result.unwrap(), stored), (vec![], 5));
            }
        });
    }
}

fn coordinator(cluster: &EmbeddedCluster) -> i32 {
    let description = cluster.describe();
    let offsets = description.partition("__consumer_offsets", 0);
    offsets.unwrap().leader.expect("a coordinator")
}

/// Joins, and consumes one message.
fn consume_first(connector: &ConsumerConnector) -> MessageStream {
    let mut stream = only_stream(connector, "orders");
    next(&mut stream).unwrap();
    consume(&mut stream);
    stream
}

#[test]
fn does_not_store_an_unknown_position() {
    // Kafka 0.8.2.2: -1 was stored as an offset.
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster().topic("orders", 2, 1));
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        let connector = connect(steady_config(&cluster, "g").auto_commit_enable(true));
        let _streams = streams(&connector, "orders", 1);
        assert_eq!(connector.owned_partitions().len(), 2);
        assert_eq!(connector.commit_offsets().unwrap(), []);
        connector.shutdown();
        assert_eq!(stored(&cluster, 0), None);
        assert_eq!(stored(&cluster, 1), None);
    });
}

#[test]
fn failed_commit_returns_an_error() {
    // Kafka 0.8.2.2: a failed commit was only logged.
    simulate(|| {
        let cluster = cluster_with_orders(1, 5);
        let by_hand = steady_config(&cluster, "g")
            .auto_commit_enable(false)
            .zookeeper_session_timeout(SHORT_SESSION)
            .offsets_commit_max_retries(0);
        let connector = connect(by_hand);
        let mut stream = consume_first(&connector);
        cluster.sessions.with(|it| it.disconnect(0, 0, 10_000));
        let begun = now();
        connector.commit_offsets().unwrap_err();
        assert!(now() - begun <= SHORT_SESSION, "{:?}", now() - begun);

        assert_eq!(stored(&cluster, 0), None);
        wait_until(LIMIT, "a successful commit", || {
            let _ = stream.next_batch(Duration::ZERO);
            stream.commit().is_ok_and(|all| !all.is_empty())
        });
        assert!(stored(&cluster, 0).is_some());
    });
}

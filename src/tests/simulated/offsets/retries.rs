//! Jobs that repeat a commit which has failed together with their lease.

use crate::Error;
use crate::tests::simulated::harness::*;
use crate::tests::simulated::members::{blocking_in, stored};

/// Ends the lease, but not the session of 6 s.
const SHORT_OUTAGE: u64 = 5000;
const LONG_OUTAGE: u64 = 10_000;

/// The partition is back after this time.
const RECOVERY: Duration = millis(LONG_OUTAGE);

#[test]
fn a_retry_stores_its_batch_and_repeats_nothing() {
    for outage in [SHORT_OUTAGE, LONG_OUTAGE] {
        // The retry comes before or after the next assignment.
        for (pause, has_offset, is_automatic) in [
            (millis(1), true, false),
            (millis(1), false, false),
            (millis(1), true, true),
            (RECOVERY, true, false),
            (RECOVERY, false, false),
        ] {
            simulate(move || {
                let cluster = cluster();
                let (connector, mut stream) = join(job(&cluster).auto_commit_enable(is_automatic));
                take(&mut stream, 1);
                if has_offset {
                    stream.commit().unwrap();
                }
                take(&mut stream, 2);
                fail_commit(&cluster, &mut stream, outage);
                sleep(pause);
                assert_eq!(stream.commit().unwrap(), [(orders(0), 3)]);
                assert_eq!(stored(&cluster, 0), Some(3));
                assert_eq!(rest(&mut stream), [3]);
                assert_eq!(connector.ranges_read(), [(orders(0), 0..4)]);
            });
        }
    }
}

#[test]
fn a_retry_without_zookeeper_repeats_nothing() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = join(job(&cluster).session_timeout(seconds(6)));
        take(&mut stream, 1);
        network(|it| it.disturb(Route::All, NetworkFault::Close(usize::MAX), RECOVERY));
        cluster.cut_connections(0).unwrap();
        let mut failures = 0;
        while let Err(error) = stream.commit() {
            assert!(error.is_retriable(), "{error}");
            failures += 1;
            sleep(seconds(1));
        }
        assert!(failures > 0 && connector.stats().sessions_lost > 0);
        assert_eq!(rest(&mut stream), [1]);
    });
}

#[test]
fn a_retry_after_the_end_of_the_stream_stores_everything() {
    for pause in [millis(1), RECOVERY] {
        simulate(move || {
            let cluster = cluster();
            let (_connector, mut stream) = join(job(&cluster));
            assert_eq!(rest(&mut stream), [0, 1, 2, 3]);
            fail_commit(&cluster, &mut stream, SHORT_OUTAGE);
            sleep(pause);
            assert_eq!(stream.commit().unwrap(), [(orders(0), 4)]);
        });
    }
}

#[test]
fn a_failed_retry_allows_another_one_or_a_rollback() {
    for (retries, expected) in [(true, &[3][..]), (false, &[1, 2, 3][..])] {
        simulate(move || {
            let cluster = cluster();
            let mut stream = after_failed_commit(&cluster, &connect(job(&cluster)));
            sleep(RECOVERY);
            fail_commit(&cluster, &mut stream, SHORT_OUTAGE);
            if retries {
                assert_eq!(stream.commit().unwrap(), [(orders(0), 3)]);
            }
            assert_eq!(rest(&mut stream), expected);
        });
    }
}

#[test]
fn no_commit_after_a_request_or_a_refusal_is_a_retry() {
    let calls: [fn(&ConsumerConnector, &mut MessageStream); 6] = [
        |_, stream| assert!(stream.next_batch(millis(1)).unwrap().unwrap().is_empty()),
        |_, stream| assert!(stream.peek().is_ok()),
        |_, stream| stream.put_back(&[]),
        |connector, _| assert!(connector.seek(&orders(0), 2).is_err()),
        |connector, _| assert!(connector.pause(&[orders(0)]).is_err()),
        |connector, _| assert!(is_lost(&connector.commit_offsets().unwrap_err())),
    ];
    for call in calls {
        simulate(move || {
            let cluster = cluster();
            let connector = connect(job(&cluster));
            let mut stream = after_failed_commit(&cluster, &connector);
            call(&connector, &mut stream);
            sleep(RECOVERY);
            assert_repeats(&mut stream);
        });
    }
}

#[test]
fn a_retry_does_not_cover_the_batch_of_an_earlier_commit() {
    simulate(|| {
        let cluster = cluster();
        let mut stream = after_failed_commit(&cluster, &connect(job(&cluster)));
        sleep(RECOVERY);
        assert_eq!(take(&mut stream, 1), ["1"]);
        fail_commit(&cluster, &mut stream, SHORT_OUTAGE);
        assert_eq!(stream.commit().unwrap(), [(orders(0), 2)]);
        assert_eq!(rest(&mut stream), [2, 3]);
    });
}

#[test]
fn a_retry_fails_if_its_partition_returns_and_goes_again() {
    for shuts_down in [false, true] {
        simulate(move || {
            let cluster = cluster();
            let connector = connect(job(&cluster).consumer_id("b"));
            let mut stream = after_failed_commit(&cluster, &connector);
            sleep(RECOVERY);
            if shuts_down {
                connector.shutdown();
                assert!(matches!(stream.commit(), Err(Error::Closed)));
            } else {
                let (_other, mut successor) = join(job(&cluster).consumer_id("a"));
                assert!(is_lost(&stream.commit().unwrap_err()));
                assert_eq!(rest(&mut successor), [1, 2, 3]);
            }
        });
    }
}

#[test]
fn a_retry_does_not_undo_a_seek() {
    simulate(|| {
        let cluster = cluster();
        let connector = connect(job(&cluster));
        let mut stream = after_failed_commit(&cluster, &connector);
        sleep(RECOVERY);
        connector.seek(&orders(0), 1).unwrap();
        assert_repeats(&mut stream);
    });
}

#[test]
fn a_retry_after_on_lost_repeats_the_batch() {
    simulate(|| {
        let cluster = cluster();
        let (connector, ..) = blocking_in("none", job(&cluster));
        let mut stream = after_failed_commit(&cluster, &connector);
        sleep(RECOVERY);
        assert_repeats(&mut stream);
    });
}

#[test]
fn a_retry_after_a_failed_on_revoke_repeats_the_batch() {
    struct Failing;
    impl crate::RebalanceListener for Failing {
        fn on_revoke(
            &mut self,
            _: &ConsumerConnector,
            _: &[TopicPartition],
        ) -> crate::ListenerResult {
            Err("the disk is full".into())
        }
    }
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.create_topic("other", 1, 1).unwrap();
        let connector = connect(job(&cluster).offsets_commit_max_retries(0));
        connector.set_rebalance_listener(Failing).unwrap();
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        take(&mut stream, 1);
        network(|it| it.disturb(Route::All, NetworkFault::Close(usize::MAX), seconds(15)));
        cluster.cut_connections(0).unwrap();
        assert!(stream.commit().unwrap_err().is_retriable());
        sleep(seconds(16));
        let _other = connect(config(&cluster))
            .create_message_stream("other")
            .unwrap();
        sleep(seconds(5));
        assert_eq!(connector.stats().sessions_lost, 0);
        assert_eq!(stream.commit().unwrap(), [(orders(0), 0)]);
        assert_eq!(rest(&mut stream), [0, 1]);
    });
}

#[test]
fn a_retry_that_outlasts_the_stop_wait_reports_the_loss() {
    simulate(|| {
        let cluster = cluster();
        let connector = connect(job(&cluster).stop_wait(seconds(2)));
        let mut stream = after_failed_commit(&cluster, &connector);
        assert!(is_lost(&stream.commit().unwrap_err()));
        sleep(RECOVERY);
        assert_repeats(&mut stream);
    });
}

#[test]
fn a_retry_stores_no_offset_of_a_replaced_topic() {
    simulate(|| {
        let cluster = cluster();
        let mut stream = after_failed_commit(&cluster, &connect(job(&cluster)));
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a", "b", "c", "d"]).unwrap();
        let result = stream.commit();
        assert_ne!(stored(&cluster, 0), Some(3), "{result:?}");
    });
}

#[test]
#[cfg(feature = "async")]
fn an_async_retry_counts_unless_it_is_cancelled() {
    for (is_cancelled, expected) in [(false, 3), (true, 1)] {
        simulate(move || {
            let cluster = cluster();
            let stream = after_failed_commit(&cluster, &connect(job(&cluster)));
            let mut stream = crate::stream::PolledStream::new(stream);
            sleep(RECOVERY);
            let (write, commit, _gate) = stream.begin_commit();
            if is_cancelled {
                drop(commit);
            }
            assert_eq!(write().unwrap(), [(orders(0), expected)]);
        });
    }
}

fn cluster() -> SimulatedCluster {
    let cluster = start(modern().version(BrokerVersion::V2_3), 1);
    cluster.produce(TOPIC, 0, ["2", "3"]).unwrap();
    cluster
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .auto_commit_enable(false)
}

/// Commits offset 1, and fails to commit 3. Returns during the outage.
fn after_failed_commit(cluster: &SimulatedCluster, connector: &ConsumerConnector) -> MessageStream {
    let mut stream = connector.create_message_stream(TOPIC).unwrap();
    take(&mut stream, 1);
    stream.commit().unwrap();
    take(&mut stream, 2);
    fail_commit(cluster, &mut stream, LONG_OUTAGE);
    assert_eq!(connector.owned_partitions(), []);
    stream
}

fn fail_commit(cluster: &SimulatedCluster, stream: &mut MessageStream, outage: u64) {
    cluster.sessions.with(|it| it.disconnect(0, 0, outage));
    let error = stream.commit().unwrap_err();
    assert!(error.is_retriable(), "{error}");
}

#[track_caller]
fn assert_repeats(stream: &mut MessageStream) {
    assert_eq!(stream.commit().unwrap(), [(orders(0), 1)]);
    assert_eq!(rest(stream), [1, 2, 3]);
}

fn is_lost(error: &Error) -> bool {
    matches!(error, Error::CommitFailed { failed, .. } if matches!(failed[..], [(_, Error::PartitionLost { .. })]))
}

/// Returns the offsets of all further messages of a job that succeeds.
fn rest(stream: &mut MessageStream) -> Vec<i64> {
    stream.map(|it| it.unwrap().offset()).collect()
}

//! A coordinator that accepts each JoinGroup, and refuses the SyncGroup as if another rebalance had begun.

use std::assert_matches;

use crate::Error;
use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::protocol::ErrorCode::{IllegalGeneration, NotCoordinator, RebalanceInProgress};
use crate::runtime::spawn;
use crate::tests::kit::*;

const SESSION: Duration = seconds(6);
const STOP_WAIT: Duration = seconds(10);

/// The pause of a member after a refusal.
const PAUSE: Duration = millis(50);

#[test]
fn a_job_fails_after_its_stop_wait_session_and_retries() {
    for (key, value, expected) in [
        ("stop.wait.ms", "10000", STOP_WAIT),
        ("stop.wait.ms", "1000", SESSION),
        ("consumer.timeout.ms", "100", STOP_WAIT),
        ("rebalance.max.retries", "301", PAUSE * 300),
    ] {
        println!("key {key:?}, value {value:?}");
        simulate(move || {
            let cluster = start(modern(), 1);
            refuse(&cluster, RebalanceInProgress, STOP_WAIT * 2);
            let connector = connect(job(&cluster).set(key, value));
            let (error, took) = timed(|| connector.create_message_stream(TOPIC).unwrap_err());
            let range = expected..expected + seconds(2);
            assert!(range.contains(&took), "{key}={value}: {took:?}");
            let Error::RebalanceFailed { attempts, .. } = error else {
                panic!("{key}={value}: {error:?}");
            };
            assert_eq!(attempts as usize, requests(&cluster, Api::SyncGroup));
            assert!(error.chain().contains("__consumer_offsets"), "{error:?}");
        });
    }
}

#[test]
fn a_failed_job_names_the_code_and_can_join_again() {
    for code in [RebalanceInProgress, IllegalGeneration] {
        simulate(move || {
            let cluster = start(modern(), 1);
            refuse(&cluster, code, STOP_WAIT * 3 / 2);
            let connector = connect(job(&cluster));
            let text = connector.create_message_stream(TOPIC).unwrap_err().chain();
            assert!(text.contains(&format!("SyncGroup: {code}")), "{text}");
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
        });
    }
}

#[test]
fn another_result_restarts_the_wait() {
    simulate(|| {
        let cluster = start(modern(), 1);
        refuse(&cluster, RebalanceInProgress, STOP_WAIT * 3 / 4);
        refuse(&cluster, NotCoordinator, PAUSE);
        refuse(&cluster, RebalanceInProgress, STOP_WAIT * 3 / 4);
        let (_connector, mut stream) = join(job(&cluster));
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
    });
}

#[test]
fn a_service_outlasts_the_refusals() {
    simulate(|| {
        let cluster = start(modern(), 1);
        refuse(&cluster, RebalanceInProgress, STOP_WAIT * 2);
        let (connector, mut stream) = join(job(&cluster).stop_at_end(false));
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
        assert_eq!(connector.stats().rebalance_failures, 0);
        assert_no_warning(&connector);
    });
}

#[test]
fn a_later_rebalance_of_a_job_outlasts_the_refusals() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, _stream) = join(job(&cluster));
        refuse(&cluster, RebalanceInProgress, STOP_WAIT * 2);
        let fault = ResponseFault::Error(RebalanceInProgress);
        cluster.spoil_response(0, Api::Heartbeat, fault).unwrap();
        sleep(STOP_WAIT * 3);
        let stats = connector.stats();
        assert_eq!((stats.rebalances, stats.rebalance_failures), (2, 0));
    });
}

/// Each new worker interrupts the SyncGroup of the earlier ones.
#[test]
fn workers_that_start_together_all_join() {
    simulate(|| {
        let cluster = start(modern(), 8);
        network(|it| it.round_trip = millis(100));
        let config = job(&cluster).rebalance_max_retries(1).stop_wait(PAUSE);
        let mut workers = Vec::new();
        for _ in 0..8 {
            let config = config.clone();
            workers.push(spawn(move || join(config)));
            sleep(millis(150));
        }
        let joined = Vec::from_iter(workers.into_iter().map(|it| it.join().unwrap()));
        assert!(requests(&cluster, Api::SyncGroup) > joined.len());
    });
}

#[test]
fn a_shutdown_during_the_refusals_returns_closed() {
    simulate(|| {
        let cluster = start(modern(), 1);
        refuse(&cluster, RebalanceInProgress, STOP_WAIT * 2);
        let connector = connect(job(&cluster));
        let handle = connector.clone();
        let worker = spawn(move || handle.create_message_stream(TOPIC));
        sleep(STOP_WAIT / 2);
        connector.shutdown();
        let result = worker.join().unwrap();
        assert_matches!(result, Err(Error::Closed));
    });
}

/// Refuses as many SyncGroup requests as a member can send within `time`.
fn refuse(cluster: &EmbeddedCluster, code: ErrorCode, time: Duration) {
    for _ in 0..time.as_millis() / PAUSE.as_millis() {
        let fault = ResponseFault::Error(code);
        cluster.spoil_response(0, Api::SyncGroup, fault).unwrap();
    }
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .consumer_timeout(None)
        .session_timeout(SESSION)
        .heartbeat_interval(seconds(1))
        .stop_at_end(true)
        .stop_wait(STOP_WAIT)
}

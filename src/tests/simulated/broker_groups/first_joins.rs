//! How long a first join waits for its coordinator.

use std::assert_matches;

use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::runtime::spawn;
use crate::tests::kit::*;
use crate::{Error, ListenerResult, RebalanceListener};

const STOP_WAIT: Duration = seconds(60);

/// More than the retries of a first rebalance take by default.
const RETRIES: Duration = seconds(20);

#[test]
fn a_job_waits_for_an_unreachable_coordinator() {
    simulate(|| {
        let cluster = without_coordinator();
        let connector = connect(job(&cluster));
        let worker = spawn(move || read_all(&connector));
        sleep(STOP_WAIT - seconds(10));
        cluster.heal(0).unwrap();
        assert_eq!(worker.join().unwrap(), 2);
    });
}

#[test]
fn a_job_waits_for_a_moving_coordinator() {
    for (api, code, refusals) in [
        (Api::FindCoordinator, ErrorCode::CoordinatorNotAvailable, 45),
        (Api::JoinGroup, ErrorCode::NotCoordinator, 25),
        (Api::JoinGroup, ErrorCode::CoordinatorLoadInProgress, 25),
    ] {
        println!("api {api:?}, code {code:?}");
        simulate(move || {
            let cluster = start(modern(), 1);
            for _ in 0..refusals {
                let fault = ResponseFault::Error(code);
                cluster.spoil_response(0, api, fault).unwrap();
            }
            let connector = connect(job(&cluster).session_timeout(RETRIES / 2));
            let (count, took) = timed(|| read_all(&connector));
            assert!(count == 2 && took > RETRIES, "{code}: {count} in {took:?}");
        });
    }
}

#[test]
fn only_a_job_without_a_timeout_waits_for_the_stop_wait() {
    simulate(|| {
        let cluster = without_coordinator();
        let (job, usual) = (job(&cluster), seconds(8)..RETRIES);
        for (label, config, expected) in [
            ("job", job.clone(), STOP_WAIT..STOP_WAIT + RETRIES),
            (
                "short wait",
                job.clone().stop_wait(seconds(1)),
                usual.clone(),
            ),
            ("service", job.clone().stop_at_end(false), usual.clone()),
            ("timeout", job.consumer_timeout(Some(STOP_WAIT)), usual),
        ] {
            let took = time_to_fail(&connect(config));
            assert!(expected.contains(&took), "{label}: {took:?}");
        }
    });
}

#[test]
fn a_job_does_not_wait_for_a_failing_listener() {
    struct Failing;
    impl RebalanceListener for Failing {
        fn on_assign(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
            Err("no database".into())
        }
    }
    simulate(|| {
        let cluster = start(modern(), 1);
        let connector = connect(job(&cluster));
        connector.set_rebalance_listener(Failing).unwrap();
        let took = time_to_fail(&connector);
        assert!(took < RETRIES, "{took:?}");
    });
}

#[test]
fn a_later_rebalance_of_a_job_warns_after_its_retries() {
    simulate(|| {
        let cluster = without_coordinator();
        cluster.heal(0).unwrap();
        let session = seconds(10);
        let (connector, _stream) = join(job(&cluster).session_timeout(session));
        cluster.disturb(0, ConnectionFault::Refuse).unwrap();
        sleep(session + RETRIES);
        let found = warnings(&connector);
        let is_failure = |it: &Event| matches!(it, Event::RebalanceFailed { .. });
        assert!(found.iter().any(is_failure), "{found:?}");
    });
}

#[test]
fn a_shutdown_ends_the_wait_for_the_coordinator() {
    simulate(|| {
        let cluster = without_coordinator();
        let connector = connect(job(&cluster));
        let handle = connector.clone();
        let signal = spawn(move || {
            sleep(RETRIES);
            handle.shutdown();
        });
        let (result, took) = timed(|| connector.create_message_stream(TOPIC));
        signal.join().unwrap();
        assert!((RETRIES..RETRIES + seconds(1)).contains(&took), "{took:?}");
        assert_matches!(result, Err(Error::Closed));
    });
}

/// Starts a cluster that still names broker 0 as the coordinator, as just after its crash. Broker 1 has the messages.
fn without_coordinator() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().brokers(2));
    for (topic, broker) in [(crate::cluster::OFFSETS_TOPIC, 0), (TOPIC, 1)] {
        cluster
            .create_assigned_topic(topic, &[vec![broker]])
            .unwrap();
    }
    cluster.produce(TOPIC, 0, ["0", "1"]).unwrap();
    cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    cluster
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .consumer_timeout(None)
        .stop_at_end(true)
        .stop_wait(STOP_WAIT)
}

fn read_all(connector: &ConsumerConnector) -> usize {
    let mut count = 0;
    for message in connector.create_message_stream(TOPIC).unwrap() {
        message.unwrap();
        count += 1;
    }
    count
}

fn time_to_fail(connector: &ConsumerConnector) -> Duration {
    let (error, took) = timed(|| connector.create_message_stream(TOPIC).unwrap_err());
    assert_matches!(error, Error::RebalanceFailed { .. });
    took
}

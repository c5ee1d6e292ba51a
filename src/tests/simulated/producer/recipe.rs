//! The program in the comment of `TopicProducer`, while the topic of its results has no leader.

use std::assert_matches;

use crate::Message;
use crate::runtime::spawn;
use crate::tests::simulated::producer::harness::*;

mod block {
    include!("../../../../tests/integration/manual/blocks/results.rs");

    pub(super) fn start(config: &ConsumerConfig, stream: MessageStream) -> Result<(), Error> {
        run(config, stream)
    }
}

#[test]
fn a_job_fails_after_a_minute_and_the_next_sends_all() {
    simulate(|| {
        let cluster = without_leader();
        let (result, took) = timed(|| run_job(config(&cluster)));
        assert_matches!(result, Err(Error::SendFailed { .. }));
        assert!((seconds(60)..seconds(65)).contains(&took), "{took:?}");

        cluster.restart(1).unwrap();
        run_job(config(&cluster)).unwrap();
        assert_eq!(results(&cluster), ORDERS);
    });
}

#[test]
fn a_job_outlasts_the_session_of_a_killed_broker() {
    simulate(|| {
        let cluster = without_leader();
        let config = config(&cluster);
        let job = spawn(move || run_job(config));
        sleep(seconds(20));
        cluster.restart(1).unwrap();
        job.join().unwrap().unwrap();
        assert_eq!(results(&cluster), ORDERS);
    });
}

#[test]
fn a_shutdown_ends_a_service_at_the_timeout_of_the_send() {
    simulate(|| {
        let cluster = without_leader();
        let (connector, stream) = join(config(&cluster));
        let settings = config(&cluster).build().unwrap();
        let service = spawn(move || timed(|| block::start(&settings, stream)));
        // The batch needs a second to fill.
        sleep(seconds(2));
        connector.shutdown();
        let (result, took) = service.join().unwrap();
        assert_matches!(result, Err(Error::SendFailed { .. }));
        assert!((seconds(60)..seconds(65)).contains(&took), "{took:?}");

        cluster.restart(1).unwrap();
        run_job(config(&cluster)).unwrap();
        assert_eq!(results(&cluster), ORDERS);
    });
}

const ORDERS: [&str; 3] = ["tea", "rice", "salt"];

/// Starts a cluster with three orders, and stops the only replica of `results`.
fn without_leader() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().brokers(2));
    for (topic, broker) in [("__consumer_offsets", 0), (TOPIC, 0), ("results", 1)] {
        cluster
            .create_assigned_topic(topic, &[vec![broker]])
            .unwrap();
    }
    cluster.produce(TOPIC, 0, ORDERS).unwrap();
    cluster.stop(1).unwrap();
    cluster
}

fn run_job(config: ConsumerConfigBuilder) -> Result<(), Error> {
    let config = config.stop_at_end(true);
    let (_, stream) = join(config.clone());
    block::start(&config.build().unwrap(), stream)
}

fn results(cluster: &EmbeddedCluster) -> Vec<String> {
    let reader = connect(config(cluster).group_id("results").stop_at_end(true));
    let stream = reader.create_message_stream("results").unwrap();
    let text = |it: Message| String::from_utf8_lossy(it.value().unwrap()).into_owned();
    stream.map(|it| text(it.unwrap())).collect()
}

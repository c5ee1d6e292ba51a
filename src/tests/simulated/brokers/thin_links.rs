//! Responses that need longer than the timeouts.

use std::assert_matches;

use crate::StreamError;
use crate::tests::kit::*;
use crate::tests::simulator::{SharedLink, spawn};

/// In bytes a second. Each log needs 20 s.
const RATE: usize = 10_000;

#[test]
fn a_job_ends_although_one_batch_outlasts_its_timers() {
    // The second stream gets no byte before the batch of the first one is complete.
    for &protocol in PROTOCOLS {
        simulate(move || {
            let cluster = thin(over(protocol), 2, 200);
            let connector = connect(job(&cluster));
            let streams = connector.create_message_streams_for([orders(0), orders(1)], 2);
            for stream in streams.unwrap().into_iter().rev() {
                assert_eq!(stream.map(Result::unwrap).count(), 202);
            }
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn the_messages_of_a_slow_response_arrive_one_by_one() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = thin(modern().version(version), 1, 1);
            let (connector, stream) = join(job(&cluster).consumer_timeout(Some(seconds(1))));
            let (offsets, took) = timed(|| Vec::from_iter(stream.map(|it| it.unwrap().offset())));
            assert_eq!(offsets, Vec::from_iter(0..202));
            assert!(took <= seconds(23), "{took:?}");
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn a_job_fails_if_its_batch_never_arrives_completely() {
    simulate(|| {
        let cluster = thin(modern(), 1, 200);
        let connector = connect(job(&cluster));
        let streams = connector.create_message_streams_for([orders(0)], 1);
        let cutter = spawn(|| {
            for _ in 0..20 {
                sleep(seconds(4));
                network(|it| it.cut(Route::All, Some(Duration::ZERO)));
            }
        });
        let (last, took) = timed(|| streams.unwrap().remove(0).last());
        assert_matches!(last, Some(Err(StreamError::Incomplete { .. })));
        assert!(took <= seconds(30), "{took:?}");
        cutter.join().unwrap();
    });
}

/// Adds 200 kB to each partition, in batches of this many messages, and limits the rate.
fn thin(builder: ClusterBuilder, partitions: i32, batch: usize) -> SimulatedCluster {
    let cluster = start(builder, partitions);
    for partition in 0..partitions {
        for _ in 0..200 / batch {
            cluster
                .produce(TOPIC, partition, vec![[b'x'; 950]; batch])
                .unwrap();
        }
    }
    network(|it| it.link = Some(SharedLink::new(RATE, Duration::ZERO)));
    cluster
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    let config = config(cluster).stop_at_end(true).stop_wait(seconds(5));
    config.socket_timeout(seconds(5))
}

//! Former names of the embedded cluster.

use kafka_zk_consumer::embedded::{AnswerFault, Api, CreateMode};
use kafka_zk_consumer::{Error, ErrorCode, OffsetTime, SimpleConsumer, SimpleConsumerOptions};

use super::{cluster, orders};
use crate::wait::LIMIT;

#[test]
fn each_fault_spoils_a_response() {
    let cluster = cluster(&[("orders", 1)]);
    let id = cluster.describe().brokers[0].id;
    let error_of = |fault, responses| {
        let broker = SimpleConsumer::new(
            cluster.bootstrap().remove(0),
            SimpleConsumerOptions::default(),
        );
        for _ in 0..responses {
            cluster.spoil_answer(id, Api::ListOffsets, fault).unwrap();
        }
        assert_eq!(cluster.answers_to_spoil(id).unwrap(), responses);
        let end = broker
            .unwrap()
            .earliest_or_latest_offset(&orders(0), OffsetTime::Latest);
        assert_eq!(cluster.answers_to_spoil(id).unwrap(), 0, "{fault:?}");
        end.unwrap_err()
    };
    let error = error_of(AnswerFault::Error(ErrorCode::LeaderNotAvailable), 1);
    assert!(matches!(
        error,
        Error::Partition {
            code: ErrorCode::LeaderNotAvailable,
            ..
        }
    ));
    // The client retries once after these faults.
    for fault in [AnswerFault::NoAnswer, AnswerFault::HalfFrame] {
        assert!(matches!(error_of(fault, 2), Error::Broker { .. }));
    }
    let error = error_of(AnswerFault::LyingLength(-7), 2).chain();
    assert!(error.contains("-7"), "{error}");
    let error = error_of(AnswerFault::WrongCorrelationId, 2).chain();
    assert!(error.contains("correlation"), "{error}");
}

#[test]
fn bell_rings_for_a_watch() {
    let cluster = cluster(&[]);
    let session = cluster.zookeeper().local_session();
    session.exists_and_watch("/node").unwrap();
    assert!(session.bell().is_empty());
    session
        .create("/node", b"", CreateMode::Persistent)
        .unwrap();
    assert_eq!(session.bell().recv_timeout(LIMIT), Ok(()));
    assert_eq!(session.take_events().len(), 1);
}

//! Offsets stored in Kafka.

use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::tests::kit::kafka_offsets::*;
use crate::tests::kit::*;
use crate::thread::Stopper;

#[test]
fn damaged_offset_responses_are_not_used() {
    for version in VERSIONS {
        simulate(move || {
            let cluster = SimulatedCluster::start(cluster(1).version(version));
            produce_numbers(&cluster, "orders", 1, 0..10);
            assert_eq!(read_some(in_kafka(&cluster), 4), 0);
            for fault in [
                ResponseFault::Error(ErrorCode::UnknownTopicOrPartition),
                ResponseFault::Error(ErrorCode::CoordinatorLoadInProgress),
                ResponseFault::Error(ErrorCode::CoordinatorNotAvailable),
                ResponseFault::Error(ErrorCode::NotCoordinator),
                ResponseFault::Error(ErrorCode::UnknownServerError),
                ResponseFault::HalfFrame,
                ResponseFault::NoResponse,
                ResponseFault::WrongCorrelationId,
            ] {
                cluster.spoil_response(0, Api::OffsetFetch, fault).unwrap();
                if !matches!(
                    fault,
                    ResponseFault::Error(ErrorCode::UnknownTopicOrPartition)
                ) {
                    cluster
                        .spoil_response(0, Api::FindCoordinator, fault)
                        .unwrap();
                }
            }
            assert_eq!(read_some(in_kafka(&cluster), 1), 4, "{version}");
            assert_eq!(cluster.responses_to_spoil(0).unwrap(), 0);
        });
    }
}

#[test]
fn offsets_that_are_still_loading_do_not_count_as_missing() {
    simulate(|| {
        let cluster = SimulatedCluster::start(cluster(1).version(BrokerVersion::V0_8_2));
        let connector = connect(in_kafka(&cluster));
        connector.commit_offsets_for([(orders(0), 4)]).unwrap();
        let fault = ResponseFault::Error(ErrorCode::CoordinatorLoadInProgress);
        cluster.spoil_response(0, Api::OffsetFetch, fault).unwrap();
        // A job reads offsets in this way, to find the messages that have expired unread.
        let committer = &connector.core.delivery.committer;
        let peek = || committer.peek(&[orders(0)], &Stopper::new().signal());
        assert!(peek().is_err_and(|it| it.is_retriable()));
        assert_eq!(peek().unwrap().offsets[&orders(0)].number(), Some(4));
    });
}

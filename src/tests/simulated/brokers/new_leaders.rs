//! Lookups of offsets at a leader that has just been elected.

use crate::Error;
use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::protocol::OffsetTime;
use crate::tests::kit::*;

/// Starts a broker with seven messages that refuses the next lookups.
fn refusing(lookups: usize) -> SimulatedCluster {
    let cluster = cluster_with_orders(1, 7);
    let fault = ResponseFault::Error(ErrorCode::OffsetNotAvailable);
    for _ in 0..lookups {
        cluster.spoil_response(0, Api::ListOffsets, fault).unwrap();
    }
    cluster
}

#[test]
fn lookup_waits_until_the_offset_is_available() {
    simulate(|| {
        let cluster = refusing(5);
        let connector = connect(steady_config(&cluster, "g"));
        let found = connector.offsets_for_times([(orders(0), OffsetTime::Latest)]);
        assert_eq!(found.unwrap()[0].1, 7);
        assert_eq!(cluster.responses_to_spoil(0).unwrap(), 0);
    });
}

#[test]
fn unavailable_offset_fails_after_the_socket_timeout() {
    simulate(|| {
        let cluster = refusing(1_000);
        let connector = connect(steady_config(&cluster, "g").socket_timeout(seconds(2)));
        let found = connector.offsets_for_times([(orders(0), OffsetTime::Latest)]);
        let is_unavailable = matches!(
            found,
            Err(Error::Partition {
                code: ErrorCode::OffsetNotAvailable,
                ..
            })
        );
        assert!(is_unavailable, "{found:?}");
    });
}

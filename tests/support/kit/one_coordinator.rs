//! An embedded cluster with one coordinator, and the requests that it receives.

use kafka_zk_consumer::embedded::{
    Api, BrokerVersion, ClusterBuilder, EmbeddedCluster, ResponseFault,
};
use kafka_zk_consumer::protocol::ErrorCode;

use super::quick_cluster;
use crate::support::{LIMIT, wait_until};

/// Broker 0 coordinates all groups.
pub(crate) fn kafka_4() -> ClusterBuilder {
    quick_cluster()
        .version(BrokerVersion::V4_4)
        .offsets_topic(1, 1)
}

/// Takes the requests of a client that are of one of these types.
pub(crate) fn requests_of(cluster: &EmbeddedCluster, client: &str, apis: &[Api]) -> Vec<Api> {
    let all = cluster.take_requests().into_iter();
    all.filter(|(api, id)| id == client && apis.contains(api))
        .map(|(api, _)| api)
        .collect()
}

#[track_caller]
pub(crate) fn wait_for_requests(cluster: &EmbeddedCluster, client: &str, api: Api, count: usize) {
    let mut seen = 0;
    wait_until(LIMIT, &format!("{count} {api:?} of {client}"), || {
        seen += requests_of(cluster, client, &[api]).len();
        seen >= count
    });
}

pub(crate) fn fault(code: i16) -> ResponseFault {
    ErrorCode::from_wire(code).map_or(ResponseFault::NoResponse, ResponseFault::Error)
}

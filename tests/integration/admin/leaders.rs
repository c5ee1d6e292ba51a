//! `ClusterLeaders` and its producers.

use std::assert_matches;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::admin::ClusterLeaders;
use kafka_zk_consumer::net::SyncProducerOptions;

use crate::kit::*;

#[test]
fn a_producer_accepts_no_broker_of_another_cluster() {
    let [own, other] = [1, 2].map(|partitions| start(modern(), partitions));
    let config = config(&own).build().unwrap();
    let leaders = ClusterLeaders::connect(&config, SyncProducerOptions::default()).unwrap();
    let metadata = leaders.topic_metadata(TOPIC).unwrap();
    assert_eq!(metadata.topics[0].partitions.len(), 1);
    let [own, other] = [&own, &other].map(|it| leaders.producer(it.bootstrap().remove(0)).unwrap());
    own.message_format().unwrap();
    assert_matches!(other.message_format(), Err(Error::Broker { .. }));
}

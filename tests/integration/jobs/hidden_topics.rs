//! Chains of scans whose topics an ACL hides.

use kafka_zk_consumer::embedded::AccessRight;
use kafka_zk_consumer::{Checkpoint, ConsumerConfig, TopicFilter, TopicScan};

use super::*;

#[test]
fn a_chain_names_the_acl_that_hides_all_its_topics() {
    let error = error_of_hidden_topic(BrokerVersion::V4_4);
    assert!(error.contains("deny access"), "{error}");
    assert!(error.contains("call forget(\"orders\")"), "{error}");
}

#[test]
fn a_hidden_topic_looks_deleted_before_kafka_1_0() {
    for version in [BrokerVersion::V0_9_0, BrokerVersion::V0_10_2] {
        let error = error_of_hidden_topic(version);
        assert!(error.starts_with("no topic matches"), "{version}: {error}");
    }
}

/// Returns the error of a chain with `bootstrap.servers`, after an ACL has hidden the only topic of its filter.
fn error_of_hidden_topic(version: BrokerVersion) -> String {
    let cluster = quick_cluster().version(version).topic(TOPIC, 1, 1);
    let cluster = cluster.start().unwrap();
    cluster.produce(TOPIC, 0, ["a"]).unwrap();
    let config = ConsumerConfig::builder().bootstrap_servers(cluster.bootstrap()[0].to_string());
    let scan = |known| TopicScan::new(TopicFilter::whitelist("o.*").unwrap()).after(known);
    let mut stream = scan(Checkpoint::default()).open(config.clone()).unwrap();
    assert_eq!(stream.by_ref().map(Result::unwrap).count(), 1);
    let next = scan(stream.checkpoint().unwrap());
    cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
    next.open(config).unwrap_err().chain()
}

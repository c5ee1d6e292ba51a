//! The tail of `kzc consume`, as the library opens it.

use std::time::Duration;

use kafka_zk_consumer::configuration::Topics;
use kafka_zk_consumer::embedded::{AccessRight, BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::for_kzc::Retries;
use kafka_zk_consumer::for_kzc::scan::{self, Plan, Source, Start};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, MessageStream, TopicFilter};

use crate::kit::{TOPIC, quick_cluster, take};
use crate::support::{LIMIT, wait_until};

#[test]
fn without_a_stamp_only_a_rejected_position_starts_again() {
    // These brokers have no topic ids, and omit a denied topic, as any broker can while it starts.
    let cluster = quick_cluster().version(BrokerVersion::V0_10_2);
    let cluster = cluster.topic(TOPIC, 1, 1).start().unwrap();
    cluster.produce(TOPIC, 0, ["old"; 5]).unwrap();
    let (connector, mut streams) = tail(&cluster, TOPIC.into(), 1);
    let stream = &mut streams[0];
    let has_started = || connector.stats().offset_resets > 0;
    wait_until(LIMIT, "the start at the end", has_started);
    cluster.produce(TOPIC, 0, ["a"]).unwrap();
    assert_eq!(take(stream, 1), ["a"]);
    let is_dropped = || connector.owned_partitions().is_empty();

    cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
    wait_until(LIMIT, "the drop of the hidden topic", is_dropped);
    cluster.set_denied(AccessRight::DescribeTopic, TOPIC, false);
    cluster.produce(TOPIC, 0, ["b"]).unwrap();
    assert_eq!(take(stream, 1), ["b"]);

    cluster.delete_topic(TOPIC).unwrap();
    wait_until(LIMIT, "the drop of the deleted topic", is_dropped);
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    cluster.produce(TOPIC, 0, ["c", "d"]).unwrap();
    assert_eq!(take(stream, 2), ["c", "d"]);
}

#[test]
fn each_named_topic_has_its_own_streams() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic("a", 2, 1).topic("b", 2, 1).start().unwrap();
    let filter = TopicFilter::whitelist("[ab]").unwrap();
    assert_eq!(tail(&cluster, filter.into(), 2).1.len(), 2);

    let (connector, mut streams) = tail(&cluster, ["a", "b"].into(), 2);
    let has_started = || connector.stats().offset_resets == 4;
    wait_until(LIMIT, "the start at the ends", has_started);
    for (topic, partition) in [("a", 0), ("a", 1), ("b", 0), ("b", 1)] {
        cluster
            .produce(topic, partition, [format!("{topic}{partition}")])
            .unwrap();
    }
    let mut firsts = Vec::from_iter(streams.iter_mut().flat_map(|it| take(it, 1)));
    firsts.sort();
    assert_eq!(firsts, ["a0", "a1", "b0", "b1"]);
}

fn tail(
    cluster: &EmbeddedCluster,
    topics: Topics,
    streams: usize,
) -> (ConsumerConnector, Vec<MessageStream>) {
    let config = ConsumerConfig::builder()
        .bootstrap_servers(cluster.bootstrap()[0].to_string())
        .group_id("unused")
        .consumer_timeout(Some(LIMIT))
        .set("auto.offset.reset", "largest")
        .set("metadata.max.age.ms", "200");
    let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
    let plan = Plan {
        source: Source::Tail(topics),
        start: Start::Reset,
        streams,
        is_sample: false,
        needs_exact_starts: false,
    };
    let retries = Retries::new(Duration::ZERO, None, |_| false);
    let (streams, _) = scan::open(&connector, &plan, &retries).unwrap();
    (connector, streams)
}

use std::sync::Arc;
use std::time::Duration;

use crate::embedded::{BrokerVersion, EmbeddedCluster};
use crate::support::wait_until;
use crate::{ConsumerConfig, ConsumerConnector, TopicPartition};

#[test]
fn unread_queues_are_freed_after_a_shutdown_or_drop() {
    // A queue and its chunks refer to each other.
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let cluster = EmbeddedCluster::builder().version(version).topic("t", 1, 1);
        let cluster = cluster.start().unwrap();
        cluster.produce("t", 0, ["unread"]).unwrap();
        let config = ConsumerConfig::builder()
            .group_id("g")
            .set("auto.offset.reset", "smallest");
        let config = match version {
            BrokerVersion::V4_4 => config.bootstrap_servers(cluster.bootstrap()[0].to_string()),
            _ => config.zookeeper_connect(cluster.connect_string()),
        };
        for (joins, shuts_down) in [(true, true), (true, false), (false, true), (false, false)] {
            let connector = ConsumerConnector::connect(config.clone().build().unwrap()).unwrap();
            let streams = if joins {
                vec![connector.create_message_stream("t").unwrap()]
            } else {
                let chosen = [TopicPartition::new("t", 0)];
                connector.create_message_streams_for(chosen, 1).unwrap()
            };
            let owned = connector.core.delivery.owned();
            let queue = Arc::clone(owned.infos().next().unwrap().queue());
            wait_until(Duration::from_secs(20), "a chunk", || queue.chunks() > 0);
            if shuts_down {
                connector.shutdown();
            }
            drop((owned, connector, streams));
            assert_eq!(
                Arc::strong_count(&queue),
                1,
                "{version} {joins} {shuts_down}"
            );
        }
    }
}

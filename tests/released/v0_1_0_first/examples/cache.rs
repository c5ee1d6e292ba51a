use std::error::Error;

use kafka_zk_consumer::{
    ConsumerConfig, ConsumerConnector, ListenerResult, RebalanceListener, TopicPartition,
};

struct Cache;

impl RebalanceListener for Cache {
    fn on_revoke(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        for partition in connector.stats().partitions {
            println!("write {} up to {:?}", partition.topic_partition, partition.consumed);
        }
        // With auto.commit.enable it happens anyway, right after this.
        connector.commit_offsets()?;
        Ok(())
    }

    fn on_assign(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        for partition in connector.stats().partitions {
            println!("load {}, from {:?}", partition.topic_partition, partition.consumed);
        }
        Ok(())
    }

    fn on_lost(&mut self, lost: &[TopicPartition]) {
        // Somebody else may have them: drop, do not write.
        println!("drop {lost:?}");
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let config = ConsumerConfig::from_properties_file("consumer.properties")?;
    let connector = ConsumerConnector::connect(config)?;
    connector.set_rebalance_listener(Cache)?;
    for message in connector.create_message_streams([("orders", 1)])?.into_values().flatten().flatten() {
        println!("{}", message?.offset());
    }
    Ok(())
}

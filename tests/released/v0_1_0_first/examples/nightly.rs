use std::time::Duration;

use kafka_zk_consumer::{AutoOffsetReset, ConsumerConfig, ConsumerConnector, Poller};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder()
        .zookeeper_connect("localhost:2181")
        .group_id("nightly")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let streams = connector.create_bounded_streams([("orders", 1), ("payments", 1)])?;
    let mut poller = Poller::new(streams.into_values().flatten());
    while let Some(batch) = poller.poll(Duration::from_secs(60)) {
        for message in batch? {
            println!("{} at {}", message.topic_partition(), message.offset());
        }
    }
    connector.shutdown();
    Ok(())
}

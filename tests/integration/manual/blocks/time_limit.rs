use std::time::Duration;

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn run(limit: Duration) -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_commit_enable(true)
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(true)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    connector.stop_after(limit)?;
    for message in connector.create_message_stream("orders")? {
        println!("{}", message?.offset());
    }
    Ok(())
}

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Message};

fn run(mut update: impl FnMut(&Message)) -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .build()?;
    let connector = ConsumerConnector::connect_without_group(config)?;
    let topics = connector.describe_topics("orders")?;
    let partitions = topics.into_values().flat_map(|topic| topic.partitions);
    for message in connector.create_message_streams_for(partitions, 1)?.into_iter().flatten() {
        update(&message?);
    }
    Ok(())
}

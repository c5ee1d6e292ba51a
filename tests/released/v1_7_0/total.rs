use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .build()?;
    let connector = ConsumerConnector::connect_without_group(config)?;
    let topics = connector.describe_topics("orders")?;
    let partitions = topics.into_values().flat_map(|topic| topic.partitions);
    let mut total = 0_u64;
    for message in connector.create_message_streams_for(partitions, 1)?.into_iter().flatten() {
        message?;
        total += 1;
    }
    println!("{total}");
    Ok(())
}

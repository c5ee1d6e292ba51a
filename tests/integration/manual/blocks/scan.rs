use kafka_zk_consumer::{ConsumerConfig, TopicScan};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder().load("consumer.properties")?;
    for message in TopicScan::new("orders").open(config)? {
        println!("{}", message?.offset());
    }
    Ok(())
}

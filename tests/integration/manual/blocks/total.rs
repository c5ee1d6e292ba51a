use kafka_zk_consumer::{ConsumerConfig, TopicScan};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::builder().load("consumer.properties")?;
    let mut total = 0_u64;
    for message in TopicScan::new("orders").open(config)? {
        message?;
        total += 1;
    }
    println!("{total}");
    Ok(())
}

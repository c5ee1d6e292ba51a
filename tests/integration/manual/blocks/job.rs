use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_commit_enable(true)
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .build()?;
    for message in ConsumerConnector::connect(config)?.create_message_stream("orders")? {
        println!("{}", message?.offset());
    }
    Ok(())
}

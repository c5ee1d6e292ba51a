use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::from_properties_file("consumer.properties")?;
    let connector = ConsumerConnector::connect(config)?;
    connector.shutdown_on_signals()?;
    for message in connector.create_message_stream("orders")? {
        println!("{}", String::from_utf8_lossy(message?.value().unwrap_or_default()));
    }
    Ok(())
}

use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn run(config: ConsumerConfig) -> Result<(), Box<dyn std::error::Error>> {
    let connector = ConsumerConnector::connect(config)?;
    connector.shutdown_on_signals()?;
    for message in connector.create_message_stream("orders")? {
        println!("{}", message?.offset());
    }
    Ok(())
}

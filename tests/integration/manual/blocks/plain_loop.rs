use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn run(config: ConsumerConfig) -> Result<(), Box<dyn std::error::Error>> {
    let connector = ConsumerConnector::connect(config)?;
    for message in connector.create_message_stream("orders")? {
        println!("{}", message?.offset());
    }
    Ok(())
}

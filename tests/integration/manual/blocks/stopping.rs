use kafka_zk_consumer::{ConsumerConnector, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(connector: ConsumerConnector, mut store: impl FnMut(&Message) -> Outcome) -> Outcome {
    for message in connector.create_message_stream("orders")? {
        let message = message?;
        store(&message)?;
        if message.value() == Some(b"end of day") {
            connector.stop()?;
        }
    }
    Ok(())
}

use kafka_zk_consumer::{ConsumerConnector, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(connector: ConsumerConnector, mut store: impl FnMut(&Message) -> Outcome) -> Outcome {
    for (count, message) in (1..).zip(connector.create_message_stream("orders")?) {
        store(&message?)?;
        if count == 1000 {
            connector.stop()?;
        }
    }
    Ok(())
}

use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(config: ConsumerConfigBuilder, mut store: impl FnMut(&[Message]) -> Outcome) -> Outcome {
    let connector = ConsumerConnector::connect(config.auto_commit_enable(true).stop_at_end(true).build()?)?;
    connector.create_message_stream("orders")?.process_batches(100, |batch| {
        store(batch)?;
        Ok(connector.stop()?)
    })
}

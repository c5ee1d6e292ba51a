use kafka_zk_consumer::{ConsumerConnector, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(connector: ConsumerConnector, mut quota: usize, mut store: impl FnMut(&[Message]) -> Outcome) -> Outcome {
    connector.create_message_stream("orders")?.process_batches(500, |batch| {
        let (allowed, rest) = batch.split_at(batch.len().min(quota));
        store(allowed)?;
        quota -= allowed.len();
        if let Some(first) = rest.first() {
            connector.stop_before(first)?;
        }
        Ok(())
    })
}

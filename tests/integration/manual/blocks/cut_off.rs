use kafka_zk_consumer::{ConsumerConnector, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(connector: ConsumerConnector, cut_off: i64, mut store: impl FnMut(&[Message]) -> Outcome) -> Outcome {
    let is_early = |message: &&Message| message.timestamp().is_none_or(|it| it.millis < cut_off);
    connector.create_message_stream("orders")?.process_batches(500, |batch| {
        let (early, rest) = batch.split_at(batch.iter().take_while(is_early).count());
        store(early)?;
        if let Some(first) = rest.first() {
            connector.stop_before(first)?;
        }
        Ok(())
    })
}

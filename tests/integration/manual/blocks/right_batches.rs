use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(mut stream: MessageStream, mut store: impl FnMut(&[i64]) -> Outcome) -> Outcome {
    stream.process_batches(3, |batch| {
        let rows: Vec<i64> = batch.iter().map(Message::offset).collect();
        store(&rows)
    })
}

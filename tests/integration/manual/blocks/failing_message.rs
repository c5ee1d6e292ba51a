use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(mut stream: MessageStream, size: usize, store: impl Fn(&[Message]) -> Outcome) -> Outcome {
    stream.process_batches(size, |batch| {
        let (partition, offset) = (batch[0].topic_partition(), batch[0].offset());
        store(batch).map_err(|error| format!("batch at offset {offset} of {partition}: {error}").into())
    })
}

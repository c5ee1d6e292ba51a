use std::{error::Error, time::Duration};

use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn Error>>;

fn run(mut stream: MessageStream, store: impl Fn(&[Message]) -> Outcome) -> Outcome {
    let handler = |batch: &[Message]| -> Outcome {
        let (partition, offset) = (batch[0].topic_partition(), batch[0].offset());
        store(batch).map_err(|error| format!("batch at offset {offset} of {partition}: {error}").into())
    };
    while stream.process_batch(Duration::from_secs(1), handler)?.is_some() {}
    Ok(())
}

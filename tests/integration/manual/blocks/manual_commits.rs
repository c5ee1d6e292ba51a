use std::{error::Error, time::Duration};

use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn Error>>;

fn serve(mut stream: MessageStream, store: fn(&[Message]) -> Outcome) -> Outcome {
    while stream.process_batch(Duration::from_secs(1), store)?.is_some() {
        // Only log this error, or a restart of ZooKeeper or of a broker would end the service.
        if let Err(error) = stream.commit() {
            eprintln!("{error}");
        }
    }
    Ok(())
}

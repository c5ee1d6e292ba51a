use std::{error::Error, time::Duration};

use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn Error>>;

fn serve(mut stream: MessageStream, store: fn(&[Message]) -> Outcome) -> Outcome {
    while stream.process_batch(Duration::from_secs(1), store)?.is_some() {
        // Do not return this error. The service would exit when ZooKeeper or a broker restarts.
        if let Err(error) = stream.commit() {
            eprintln!("{error}");
        }
    }
    Ok(())
}

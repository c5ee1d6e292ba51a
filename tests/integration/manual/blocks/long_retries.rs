use std::{error::Error, thread, time::Duration};

use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn Error>>;

fn run(mut stream: MessageStream, mut store: impl FnMut(&[Message]) -> Outcome) -> Outcome {
    stream.process_batches(500, |batch| {
        while let Err(error) = store(batch) {
            if batch.iter().any(Message::try_give_up) {
                return Err(error);
            }
            eprintln!("{error}; retrying");
            thread::sleep(Duration::from_millis(500));
        }
        Ok(())
    })
}

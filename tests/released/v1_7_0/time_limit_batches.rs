use std::{error::Error, time::Duration};

use kafka_zk_consumer::monitoring::IncompleteReason::ShutDown;
use kafka_zk_consumer::{Message, MessageStream, StreamError};

type Outcome = Result<(), Box<dyn Error>>;

fn run(mut stream: MessageStream, mut store: impl FnMut(&[Message]) -> Outcome) -> Outcome {
    loop {
        match stream.process_batch(Duration::from_secs(1), &mut store) {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(()),
            Err(error) => {
                let reason = error.downcast_ref().and_then(StreamError::incomplete_reason);
                if reason != Some(ShutDown) {
                    return Err(error);
                }
            }
        }
    }
}

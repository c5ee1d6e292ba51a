use std::{error::Error, fmt::Display, thread, time::Duration};

use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn Error>>;

fn run(stream: MessageStream, mut store: impl FnMut(&Message) -> Outcome) -> Outcome {
    for message in stream {
        let message = message?;
        retry(|| store(&message))?;
    }
    Ok(())
}

/// Makes up to four attempts, with growing pauses.
fn retry<E: Display>(mut work: impl FnMut() -> Result<(), E>) -> Result<(), E> {
    for pause in [100, 500, 2500] {
        let Err(error) = work() else { return Ok(()) };
        eprintln!("{error}; retrying");
        thread::sleep(Duration::from_millis(pause));
    }
    work()
}

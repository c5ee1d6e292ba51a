use std::time::Duration;

use kafka_zk_consumer::{BatchLimits, Message, MessageStream};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(mut stream: MessageStream, store: impl FnOnce(&[Message]) -> Outcome) -> Outcome {
    // Within the usual second, a slow link may deliver nothing, in each run.
    let limits = BatchLimits { wait: Duration::from_secs(5), ..100.into() };
    stream.process_batch(limits, store)?;
    stream.commit()?;
    Ok(())
}

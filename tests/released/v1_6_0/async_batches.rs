use std::time::Duration;

use kafka_zk_consumer::{AsyncMessageStream, ConsumerConfig, Message};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

type Failure = Box<dyn std::error::Error + Send + Sync>;

async fn run(config: ConsumerConfig) -> Result<(), Failure> {
    let mut stream = AsyncMessageStream::connect(config, "orders").await?;
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    let handle = stream.connector().clone();
    std::thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
    let wait = Duration::from_secs(1);
    while stream.process_batch(wait, async |batch| store(batch).await).await?.is_some() {}
    stream.shutdown().await;
    Ok(())
}

/// Retry in this function. Its error ends `run`, and the next start repeats the batch.
async fn store(batch: &[Message]) -> Result<(), Failure> {
    for message in batch {
        println!("{}", message.offset());
    }
    Ok(())
}

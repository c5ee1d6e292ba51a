use std::error::Error;
use std::time::Duration;

use kafka_zk_consumer::{BatchLimits, ConsumerConfig, ConsumerConnector, Message};

fn main() -> Result<(), Box<dyn Error>> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_commit_enable(false)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let mut streams = connector.create_message_streams([("orders", 1)])?;
    for mut stream in streams.remove("orders").into_iter().flatten() {
        let limits = BatchLimits { messages: Some(1000), ..Duration::from_secs(1).into() };
        while let Some(batch) = stream.next_batch(limits).transpose() {
            match batch {
                Ok(rows) if rows.is_empty() => continue,
                Ok(rows) => store(&rows)?,
                Err(bad) => return Err(bad.into()),
            }
            stream.mark_consumed();
            if let Err(error) = connector.commit_offsets() {
                // Stored and not committed: it comes again if this member dies or loses the partition.
                eprintln!("{error}");
            }
        }
    }
    Ok(())
}

fn store(rows: &[Message]) -> Result<(), Box<dyn Error>> {
    println!("{} rows", rows.len());
    Ok(())
}

use kafka_zk_consumer::{AsyncMessageStream, ConsumerConfig, Message};

type Failure = Box<dyn std::error::Error + Send + Sync>;

async fn run(config: ConsumerConfig) -> Result<(), Failure> {
    let mut stream = AsyncMessageStream::connect(config, "orders").await?;
    stream.connector().shutdown_on_signals()?;
    let result = stream.process_concurrently(50, async |message| store(message).await).await;
    stream.shutdown().await; // Waits for the last commit.
    result
}

async fn store(message: &Message) -> Result<(), Failure> {
    println!("{}", message.offset());
    Ok(())
}

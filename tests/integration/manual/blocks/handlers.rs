use kafka_zk_consumer::{AsyncMessageStream, ConsumerConfig, Message, MessageStream};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Stores up to 500 messages at a time. `store` must flush before it returns.
fn in_batches(mut stream: MessageStream, store: fn(&[Message]) -> Outcome) -> Outcome {
    // Without `-> Outcome`, a `?` after this call does not compile.
    stream.process_batches(500, |batch| -> Outcome { store(batch) })
}

/// Makes 16 slow calls at a time. Messages with the same key stay in order.
fn in_threads(mut stream: MessageStream, call: fn(&Message) -> Outcome) -> Outcome {
    stream.process_concurrently(16, |message| call(message))
}

/// The same with 50 futures, on tokio or any other runtime.
async fn in_futures(config: ConsumerConfig, call: impl AsyncFn(&Message) -> Outcome) -> Outcome {
    let mut stream = AsyncMessageStream::connect(config, "orders").await?;
    stream.connector().shutdown_on_signals()?;
    let result = stream.process_concurrently(50, async |message| call(message).await).await;
    stream.shutdown().await; // Waits for the last commit.
    result
}

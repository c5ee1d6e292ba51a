use kafka_zk_consumer::{AsyncMessageStream, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn run(mut stream: AsyncMessageStream, mut store: impl AsyncFnMut(&[Message]) -> Outcome) -> Outcome {
    let result = stream.process_batches(500, async move |batch| store(batch).await).await;
    stream.shutdown().await;
    result
}

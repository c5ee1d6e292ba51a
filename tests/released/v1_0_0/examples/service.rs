// A service on tokio: it handles up to 8 orders at a time, retries a failed one, and ends cleanly at SIGTERM.
use std::pin::pin;
use std::time::Duration;

use futures_lite::future::poll_once;
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{AsyncMessageStream, ConsumerConfigBuilder, Message};
use serde::Deserialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

type Failure = Box<dyn std::error::Error + Send + Sync>;

const ATTEMPTS: u32 = 3;

#[derive(Deserialize)]
struct Order {
    id: u32,
    /// How often the imagined payment service fails for this order.
    #[serde(default)]
    failures: u32,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    cluster.produce("orders", 0, ["not JSON", r#"{"id":1,"failures":2}"#])?;
    for id in 2..=20 {
        cluster.produce("orders", id % 4, [format!(r#"{{"id":{id}}}"#)])?;
    }
    // A service loads its property file, and leaves out `stop_at_end`, which ends the example.
    let config = cluster.consumer_config("billing").stop_at_end(true);
    let mut terminate = signal(SignalKind::terminate())?;
    serve(config, terminate.recv()).await
}

/// Handles orders until `stop` completes or one of them fails.
async fn serve(config: ConsumerConfigBuilder, stop: impl Future) -> Result<(), Failure> {
    // At most 8 tasks run at a time.
    let config = config.max_poll_records(8).build()?;
    let mut stop = pin!(stop);
    let mut stream = tokio::select! {
        // The join can wait long for brokers or other members.
        stream = AsyncMessageStream::connect(config, "orders") => stream?,
        _ = &mut stop => return Ok(()),
    };
    let result = read(&mut stream, stop).await;
    // Commits the finished batches, and leaves the group.
    stream.shutdown().await;
    result
}

async fn read(
    stream: &mut AsyncMessageStream,
    mut stop: impl Future + Unpin,
) -> Result<(), Failure> {
    let wait = Duration::from_millis(500);
    // `stop` is checked between two batches, because a cancelled batch is repeated.
    while poll_once(&mut stop).await.is_none()
        && stream.process_batch(wait, handle_all).await?.is_some()
    {}
    Ok(())
}

/// Fails if any order fails, which ends the service. The next start repeats the whole batch.
async fn handle_all(batch: &[Message]) -> Result<(), Failure> {
    let tasks = JoinSet::from_iter(batch.iter().cloned().map(handle));
    tasks.join_all().await.into_iter().collect()
}

async fn handle(message: Message) -> Result<(), Failure> {
    match serde_json::from_slice(message.value().unwrap_or_default()) {
        Ok(order) => charge_with_retries(&order).await?,
        // A retry would fail again. The example `database` also stores such a message for a later repair.
        Err(error) => {
            let (partition, offset) = (message.topic_partition(), message.offset());
            eprintln!("skipping message {offset} of {partition}: {error}");
        }
    }
    Ok(())
}

async fn charge_with_retries(order: &Order) -> Result<(), Failure> {
    for attempt in 1..ATTEMPTS {
        match charge(order, attempt).await {
            Ok(()) => return Ok(()),
            Err(error) => eprintln!("{error}; retrying"),
        }
        tokio::time::sleep(Duration::from_millis(50) * attempt).await;
    }
    charge(order, ATTEMPTS).await
}

/// Stands for the call of another service.
async fn charge(order: &Order, attempt: u32) -> Result<(), Failure> {
    tokio::time::sleep(Duration::from_millis(20)).await;
    if attempt <= order.failures {
        return Err(format!("the payment of {} has failed", order.id).into());
    }
    println!("charged order {}", order.id);
    Ok(())
}

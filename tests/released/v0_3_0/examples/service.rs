// A service on tokio: it handles up to 8 orders at a time, retries a failed one, and ends cleanly at SIGTERM.
use std::pin::pin;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{AsyncMessageStream, ConsumedOn, ConsumerConfigBuilder, Message};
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
    let config = config
        // Without it, a commit covers messages whose tasks still run.
        .consumed_on(ConsumedOn::Ack)
        // At most 8 tasks run at a time.
        .ack_max_pending(8)
        // The shutdown waits this long for them.
        .drain_timeout(Duration::from_secs(5))
        .build()?;
    let mut stop = pin!(stop);
    let mut stream = tokio::select! {
        // The join can wait long for brokers or other members.
        stream = AsyncMessageStream::connect(config, "orders") => stream?,
        _ = &mut stop => return Ok(()),
    };
    let mut tasks = JoinSet::new();
    let result = tokio::select! {
        result = read(&mut stream, &mut tasks) => result,
        _ = stop => Ok(()),
    };
    // Waits for the running tasks, commits, and leaves the group.
    stream.shutdown().await;
    result?;
    while let Some(finished) = tasks.try_join_next() {
        finished??;
    }
    Ok(())
}

async fn read(
    stream: &mut AsyncMessageStream,
    tasks: &mut JoinSet<Result<(), Failure>>,
) -> Result<(), Failure> {
    loop {
        tokio::select! {
            biased;
            // A task that fails or panics ends the service. The next start repeats its message.
            Some(finished) = tasks.join_next() => finished??,
            next = stream.next() => match next {
                Some(message) => _ = tasks.spawn(handle(message?)),
                None => return Ok(()),
            },
        }
    }
}

async fn handle(message: Message) -> Result<(), Failure> {
    match serde_json::from_slice(message.value().unwrap_or_default()) {
        Ok(order) => charge_with_retries(&order).await?,
        // A retry would fail again. A service would also store it for a later repair.
        Err(error) => {
            let (partition, offset) = (message.topic_partition(), message.offset());
            eprintln!("skipping message {offset} of {partition}: {error}");
        }
    }
    // Also needed for a skipped message: no commit passes an unacknowledged one.
    message.ack();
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

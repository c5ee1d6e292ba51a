//! A service on tokio: it handles up to 8 orders at a time, retries a failed one, and skips an invalid one.
//!
//! A copy needs `cargo add env_logger log serde serde_json tokio -F serde/derive,tokio/full`. Its test needs the
//! feature `embedded` of this crate.
use std::time::Duration;

use kafka_zk_consumer::{AsyncMessageStream, ConsumerConfig, ConsumerConnector, Error, Message};
use serde::Deserialize;
use tokio::runtime::Runtime;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

type Failure = Box<dyn std::error::Error + Send + Sync>;

const CONCURRENT_ORDERS: usize = 8;
const ATTEMPTS: u32 = 3;

#[derive(Deserialize)]
struct Order {
    id: u32,
    /// How often the imagined payment service fails for this order.
    #[serde(default)]
    failures: u32,
}

fn main() -> Result<(), Failure> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic), None) = (args.next(), args.next(), args.next()) else {
        return Err("usage: service PROPERTIES TOPIC".into());
    };
    let config = ConsumerConfig::builder()
        .load(properties)?
        .auto_commit_enable(true)
        .build()?;
    let is_job = config.stop_at_end();

    // These calls block, so they come before the runtime. The shutdown waits for the running handlers.
    let connector = ConsumerConnector::connect(config)?;
    connector.shutdown_on_signals()?;
    let stream = match connector.create_message_stream(topic) {
        Err(Error::Closed) if !is_job => return Ok(()), // A signal has ended the join.
        stream => stream?,
    };
    Runtime::new()?.block_on(serve(stream.into()))
}

/// Handles orders until the stream ends or one of them fails.
async fn serve(mut stream: AsyncMessageStream) -> Result<(), Failure> {
    let result = stream.process_concurrently(CONCURRENT_ORDERS, handle).await;
    // Commits the finished orders, and leaves the group.
    stream.shutdown().await;
    result
}

/// An error ends the service, and the next start repeats the order.
async fn handle(message: &Message) -> Result<(), Failure> {
    match serde_json::from_slice(message.value().unwrap_or_default()) {
        Ok(order) => charge_with_retries(&order).await?,
        // A retry would fail again. The example `exactly_once` also stores such a message for a later repair.
        Err(error) => {
            let (partition, offset) = (message.topic_partition(), message.offset());
            log::warn!("skipping message {offset} of {partition}: {error}");
        }
    }
    Ok(())
}

async fn charge_with_retries(order: &Order) -> Result<(), Failure> {
    for attempt in 1..ATTEMPTS {
        match charge(order, attempt).await {
            Ok(()) => return Ok(()),
            Err(error) => log::warn!("{error}; retrying"),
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

#[cfg(test)]
mod tests {
    use kafka_zk_consumer::embedded::EmbeddedCluster;

    use super::*;

    #[tokio::test]
    async fn the_next_start_repeats_a_failed_order() -> Result<(), Failure> {
        let cluster = EmbeddedCluster::builder().topic("orders", 1, 1).start()?;
        let orders = [r#"{"id":1}"#, "not JSON", r#"{"id":2,"failures":3}"#];
        cluster.produce("orders", 0, orders)?;

        let config = cluster.consumer_config("billing").build()?;
        let served = serve(AsyncMessageStream::connect(config.clone(), "orders").await?).await;
        assert_eq!(
            served.unwrap_err().to_string(),
            "the payment of 2 has failed"
        );

        let mut stream = AsyncMessageStream::connect(config, "orders").await?;
        assert_eq!(stream.next().await.unwrap()?.offset(), 2);
        stream.shutdown().await;
        Ok(())
    }
}

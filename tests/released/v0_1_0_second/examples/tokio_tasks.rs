// Processes each message in a tokio task, which acknowledges it. A crash loses none.
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;
use tokio::{task, time};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("tasks")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        // Without it, a commit covers messages whose tasks still run.
        .consumed_on(ConsumedOn::Ack)
        // At most 8 tasks run at a time.
        .ack_max_pending(8)
        // Ends the example. A service leaves it out.
        .stop_at_end(true)
        .build()?;
    // Connecting, reading and dropping the stream block.
    task::spawn_blocking(|| read(config)).await??;
    Ok(())
}

fn read(config: ConsumerConfig) -> Result<(), Error> {
    for message in ConsumerConnector::connect(config)?.create_message_stream("orders")? {
        let message = message?;
        task::spawn(async move {
            handle(&message).await;
            message.ack();
        });
    }
    Ok(())
}

async fn handle(message: &Message) {
    // A call of another service.
    time::sleep(Duration::from_millis(50)).await;
    let value = String::from_utf8_lossy(message.value().unwrap_or_default());
    println!("{value}");
}

// Hands messages to a pool of threads, which acknowledge them in any order. A crash loses none.
use std::error::Error;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, bounded};
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;

fn main() -> Result<(), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("workers")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        // Without it, a commit covers messages that still wait in the pool.
        .consumed_on(ConsumedOn::Ack)
        // Ends the example. A service leaves it out.
        .stop_at_end(true)
        .build()?;
    let stream = ConsumerConnector::connect(config)?.create_message_stream("orders")?;

    let (sender, tasks) = bounded(100);
    thread::scope(move |scope| {
        for worker in 1..=4 {
            let tasks = tasks.clone();
            scope.spawn(move || work(worker, &tasks));
        }
        // Sending fails if all workers have panicked.
        drop(tasks);
        for message in stream {
            sender.send(message?)?;
        }
        Ok(())
    })
}

fn work(worker: u64, tasks: &Receiver<Message>) {
    for message in tasks {
        thread::sleep(Duration::from_millis(10 * worker));
        let value = String::from_utf8_lossy(message.value().unwrap_or_default());
        println!("worker {worker}: {value}");
        // Also needed for ignored messages: no commit passes an unacknowledged one.
        message.ack();
    }
}

// Reads what the group has not read yet, then ends. Status 0 proves that all of it is read and committed.
use std::error::Error;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;

/// One worker of the job. Any number of them can run at the same time, on any machines.
fn work(config: ConsumerConfig) -> Result<ExitCode, Box<dyn Error>> {
    let connector = ConsumerConnector::connect(config)?;
    let mut status = ExitCode::SUCCESS;
    for message in connector.create_message_stream("orders")? {
        match message {
            Ok(message) => {
                let value = String::from_utf8_lossy(message.value().unwrap_or_default());
                println!("{value}");
            }
            // Other errors do not end the job: it reads the remaining partitions first.
            Err(error) => {
                eprintln!("{error}");
                if error.incomplete_reason().is_some() {
                    status = ExitCode::FAILURE;
                }
            }
        }
    }
    for (partition, offsets) in connector.ranges_read() {
        println!("this worker has read {offsets:?} of {partition}");
    }
    Ok(status)
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("reports")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(true)
        .build()?;
    // Another worker gets half of the partitions, and fails. Ours waits for it, and then reads that half too.
    let unread = ConsumerConnector::connect(config.clone())?.create_message_stream("orders")?;
    thread::spawn(move || {
        thread::sleep(Duration::from_secs(1));
        println!("the other worker fails");
        drop(unread);
    });
    work(config)
}

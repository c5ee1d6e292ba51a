// Reads what the group has not read yet, then ends. The exit status is 1 if a partition was not read to its end.
use std::error::Error;
use std::process::ExitCode;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;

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
                if matches!(error, StreamError::Incomplete { .. }) {
                    status = ExitCode::FAILURE;
                }
            }
        }
    }
    for partition in connector.stats().partitions {
        let committed = partition.committed.unwrap_or_default();
        println!(
            "{}: the next run starts at {committed}",
            partition.topic_partition
        );
    }
    Ok(status)
}

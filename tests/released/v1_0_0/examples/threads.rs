// Reads a topic to its end, with one thread for each stream. Ctrl-C stops it earlier.
use std::error::Error;
use std::process::ExitCode;
use std::thread;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("printers")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        // Ends the example. A service leaves it out.
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let handle = connector.clone();
    // Ends the streams, commits what they have read, and leaves the group.
    ctrlc::set_handler(move || handle.shutdown())?;

    let streams = connector.create_message_streams([("orders", 2)])?;
    let mut readers = Vec::new();
    for stream in streams.into_values().flatten() {
        readers.push(thread::spawn(move || read(stream)));
    }
    let mut status = ExitCode::SUCCESS;
    for reader in readers {
        if !reader.join().unwrap_or(false) {
            status = ExitCode::FAILURE;
        }
    }
    Ok(status)
}

/// Returns `false` if the job has not read everything.
pub(crate) fn read(stream: MessageStream) -> bool {
    let mut is_complete = true;
    for message in stream {
        match message {
            Ok(message) => {
                let value = String::from_utf8_lossy(message.value().unwrap_or_default());
                println!("{}: {value}", message.topic_partition());
            }
            // The stream continues with the next message or partition.
            Err(error) => {
                eprintln!("{error}");
                is_complete &= error.incomplete_reason().is_none();
            }
        }
    }
    is_complete
}

use kafka_zk_consumer::{AutoOffsetReset, ConsumerConfig, ConsumerConnector};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder()
        .zookeeper_connect("localhost:2181")
        .group_id("printers")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let mut streams = connector.create_message_streams([("orders", 2)])?;
    let threads: Vec<_> = streams
        .remove("orders")
        .unwrap_or_default()
        .into_iter()
        .map(|stream| {
            std::thread::spawn(move || {
                for message in stream {
                    match message {
                        Ok(message) => println!("{} at {}", message.topic_partition(), message.offset()),
                        Err(error) => eprintln!("{error}"),
                    }
                }
            })
        })
        .collect();
    for thread in threads {
        let _ = thread.join();
    }
    Ok(())
}

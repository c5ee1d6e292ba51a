use std::error::Error;
use std::io::Read;
use std::thread;

use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, MessageStream};

fn main() -> Result<(), Box<dyn Error>> {
    let config = ConsumerConfig::from_properties_file("consumer.properties")?;
    let connector = ConsumerConnector::connect(config)?;
    let mut streams = connector.create_message_streams([("orders", 4)])?;
    thread::scope(|scope| {
        for stream in streams.remove("orders").unwrap_or_default() {
            scope.spawn(|| read(stream));
        }
        let _ = std::io::stdin().read(&mut [0]);
        connector.shutdown();
    });
    Ok(())
}

fn read(stream: MessageStream) {
    for message in stream {
        match message {
            Ok(m) => handle(m.partition(), m.offset(), m.value()),
            // A bad message holds its partition only; skip it, or tell somebody.
            Err(error) => eprintln!("{error}"),
        }
    }
}

fn handle(partition: i32, offset: i64, value: Option<&[u8]>) {
    println!("{partition} {offset} {}", value.map_or(0, <[u8]>::len));
}

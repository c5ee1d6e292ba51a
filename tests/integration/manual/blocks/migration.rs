use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, MessageStream};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

fn main() -> Outcome {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        // The loop depends on these keys, so they override the file.
        .auto_commit_enable(true)
        .consumer_timeout(None)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    connector.shutdown_on_signals()?;
    let mut readers = Vec::new();
    for stream in connector.create_message_streams([("orders", 4)])?.into_values().flatten() {
        // An error drops the stream, which ends the other streams too.
        readers.push(std::thread::spawn(move || read(stream)));
    }
    for reader in readers {
        reader.join().map_err(|_| "a reader has panicked")??;
    }
    Ok(())
}

fn read(stream: MessageStream) -> Outcome {
    for message in stream {
        println!("{}", message?.offset());
    }
    Ok(())
}

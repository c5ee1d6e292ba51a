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
    for mut stream in connector.create_message_streams([("orders", 4)])?.into_values().flatten() {
        let connector = connector.clone();
        // A failure must end all streams, because no other takes over its partitions.
        let reader = move || read(&mut stream).inspect_err(|_| connector.shutdown());
        readers.push(std::thread::spawn(reader));
    }
    for reader in readers {
        reader.join().map_err(|_| "a reader has panicked")??;
    }
    Ok(())
}

fn read(stream: &mut MessageStream) -> Outcome {
    for message in stream {
        println!("{}", message?.offset());
    }
    Ok(())
}

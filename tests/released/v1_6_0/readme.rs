use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The warnings explain a wait, such as for a misspelt topic.
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::from_properties_file("consumer.properties")?;
    let connector = ConsumerConnector::connect(config)?;
    let handle = connector.clone();
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    std::thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
    for message in connector.create_message_stream("orders")? {
        let message = message?;
        println!("{}", String::from_utf8_lossy(message.value().unwrap_or_default()));
    }
    // After a `break`, this waits until a signal's shutdown has committed. A `?` above skips it.
    connector.shutdown();
    Ok(())
}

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
    let result = read(&connector);
    // Waits for the last commit, also after an error.
    connector.shutdown();
    result
}

fn read(connector: &ConsumerConnector) -> Result<(), Box<dyn std::error::Error>> {
    for message in connector.create_message_stream("orders")? {
        println!("{}", String::from_utf8_lossy(message?.value().unwrap_or_default()));
    }
    Ok(())
}

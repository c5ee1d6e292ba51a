use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

fn run(config: ConsumerConfig) -> Result<(), Box<dyn std::error::Error>> {
    let connector = ConsumerConnector::connect(config)?;
    // After `connect`, but before the member joins its group.
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    let handle = connector.clone();
    std::thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
    let result = read(&connector);
    // Waits for the shutdown of the other thread. After an error, the dropped stream has shut down already.
    connector.shutdown();
    result
}

fn read(connector: &ConsumerConnector) -> Result<(), Box<dyn std::error::Error>> {
    for message in connector.create_message_stream("orders")? {
        println!("{}", message?.offset());
    }
    Ok(())
}

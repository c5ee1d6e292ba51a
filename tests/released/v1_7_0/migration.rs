use kafka_zk_consumer::StreamError::{self, Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, MessageStream};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let config = ConsumerConfig::from_properties_file("consumer.properties")?;
    let connector = ConsumerConnector::connect(config)?;
    let handle = connector.clone();
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    std::thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
    let streams = connector.create_message_streams([("orders", 4)])?;
    let streams = streams.into_values().flatten();
    let readers: Vec<_> = streams.map(|it| std::thread::spawn(|| read(it))).collect();
    let results: Vec<_> = readers.into_iter().map(|it| it.join()).collect();
    for result in results {
        result.map_err(|_| "a reader has panicked")??;
    }
    Ok(())
}

fn read(stream: MessageStream) -> Result<(), StreamError> {
    let mut result = Ok(());
    for message in stream {
        match message {
            Ok(message) => println!("{}", message.offset()),
            // Leaves the loop as `ConsumerTimeoutException` does. The next call would wait again.
            Err(StreamError::Timeout) => break,
            // A bad message stops only its partition, and the others continue.
            Err(error @ (Corrupt { .. } | TooLarge { .. } | NoOffset { .. })) => eprintln!("{error}"),
            Err(error) => result = Err(error),
        }
    }
    result
}

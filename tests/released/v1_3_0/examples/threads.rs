// Prints the values of a topic, with one thread for each stream. Each partition stays in order.
use std::thread;

use kafka_zk_consumer::StreamError::{self, Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, MessageStream};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic), None) = (args.next(), args.next(), args.next()) else {
        return Err("usage: threads PROPERTIES TOPIC".into());
    };
    let config = ConsumerConfig::builder()
        .load(properties)?
        // The loop depends on these keys, so they override the file.
        .auto_commit_enable(true)
        .consumed_on(ConsumedOn::Next)
        .consumer_timeout(None)
        .build()?;
    let is_job = config.stop_at_end();

    // The shutdown commits, leaves the group, and ends the streams.
    let connector = ConsumerConnector::connect(config)?;
    let handle = connector.clone();
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
    let streams = match connector.create_message_streams([(topic, 2)]) {
        Err(Error::Closed) if !is_job => return Ok(()), // A signal has ended the join.
        streams => streams?.into_values().flatten(),
    };

    // The scope waits for all threads, also if one has failed.
    thread::scope(|scope| {
        let readers = Vec::from_iter(streams.map(|stream| scope.spawn(|| read(stream))));
        for reader in readers {
            reader.join().map_err(|_| "a reader has panicked")??;
        }
        Ok(())
    })
}

/// Reads the stream to its end, because no other stream would take over its partitions.
///
/// If your own work fails, call `shutdown` on the connector, and return. Reading on would consume the failed message.
fn read(stream: MessageStream) -> Result<(), StreamError> {
    let mut result = Ok(());
    for message in stream {
        match message {
            Ok(message) => {
                let value = String::from_utf8_lossy(message.value().unwrap_or_default());
                println!("{value}");
            }
            // The library logs a bad message or offset. Other partitions continue, and a job fails at its end.
            Err(Corrupt { .. } | TooLarge { .. } | NoOffset { .. }) => {}
            Err(error) => {
                log::error!("{error}");
                result = Err(error);
            }
        }
    }
    result
}

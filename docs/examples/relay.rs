//! Copies the values of a topic that are JSON to `TOPIC-valid`, and all others to `TOPIC-dead`, with their keys.
//!
//! It drops headers and timestamps. To keep them, call `with_header` and `with_timestamp` on each copy.
//! It omits aborted messages. It sends the dead letters first, so their failure repeats no result.
//!
//! A copy needs `cargo add env_logger log serde serde_json`.
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::StreamError::{Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::net::{OutgoingMessage, Partitioner, TopicProducer};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message};
use serde::de::IgnoredAny;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

type Failure = Box<dyn std::error::Error>;

fn main() -> Result<(), Failure> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic), None) = (args.next(), args.next(), args.next()) else {
        return Err("usage: relay PROPERTIES TOPIC".into());
    };
    let config = ConsumerConfig::builder()
        // Otherwise the copy of an aborted message would be an ordinary one.
        .load(properties)?
        .auto_commit_enable(true)
        .build()?;
    let is_job = config.stop_at_end();

    // The shutdown waits for the running batch, commits, leaves the group, and ends the stream.
    let connector = ConsumerConnector::connect(config.clone())?;
    connector.shutdown_on_signals()?;
    let mut stream = match connector.create_message_stream(&topic) {
        Err(Error::Closed) if !is_job => return Ok(()), // A signal has ended the join.
        stream => stream?,
    };

    // If the topics have other producers, choose their partitioner.
    let connect = |suffix| {
        TopicProducer::connect(&config, &format!("{topic}-{suffix}"), Partitioner::Murmur2)
    };
    let (mut producers, mut last_success) = (None, Instant::now());
    loop {
        // The handler connects, so that the loop also retries an outage at the start.
        let handler = |batch: &[Message]| -> Result<(), Failure> {
            let (valid, dead) = match &mut producers {
                Some(producers) => producers,
                None => producers.insert((connect("valid")?, connect("dead")?)),
            };
            relay(batch, valid, dead)?;
            last_success = Instant::now();
            Ok(())
        };
        let error = match stream.process_batch(Duration::from_secs(1), handler) {
            Ok(Some(_)) => continue,
            Ok(None) => return Ok(()),
            Err(error) => error,
        };
        // The library logs a bad message or offset. Other partitions continue, and a job fails at its end.
        if let Some(Corrupt { .. } | TooLarge { .. } | NoOffset { .. }) = error.downcast_ref() {
            continue;
        }
        let is_outage = error.downcast_ref().is_some_and(Error::is_retriable);
        let is_overdue = is_job && last_success.elapsed() > config.stop_wait();
        if !is_outage || is_overdue {
            return Err(error);
        }
        // The next call gets the batch again.
        log::warn!("{error:?}");
        thread::sleep(Duration::from_secs(1));
    }
}

fn relay(
    batch: &[Message],
    valid: &mut TopicProducer,
    dead: &mut TopicProducer,
) -> Result<(), Error> {
    let (mut results, mut dead_letters) = (Vec::new(), Vec::new());
    for message in batch {
        let copy = OutgoingMessage::new(message.key(), message.value());
        if message.value().is_some_and(is_json) {
            results.push(copy);
        } else {
            dead_letters.push(copy);
        }
    }
    // In the other order, each failure of the dead letters would repeat the results.
    dead.send(dead_letters)?;
    valid.send(results)?;
    for value in batch.iter().filter_map(Message::value) {
        println!("{}", String::from_utf8_lossy(value));
    }
    Ok(())
}

fn is_json(value: &[u8]) -> bool {
    str::from_utf8(value).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

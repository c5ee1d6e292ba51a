use std::time::{Duration, Instant};
use std::{ops::Range, thread};

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::protocol::OffsetTime;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error};

/// The times are milliseconds since 1970.
fn run(window: Range<i64>) -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_time(Some(window.end))
        .fail_on_data_loss(true)
        .build()?;
    let connector = retry(|| ConsumerConnector::connect_without_group(config.clone()))?;
    let topics = retry(|| connector.describe_topics("orders"))?;
    let partitions = Vec::from_iter(topics.into_values().flat_map(|topic| topic.partitions));
    let streams = connector.create_message_streams_for(partitions.clone(), 1)?;
    let starts = partitions.into_iter().map(|it| (it, OffsetTime::Timestamp(window.start)));
    for (partition, offset) in retry(|| connector.offsets_for_times(starts.clone()))? {
        connector.seek(&partition, offset)?;
    }
    for message in streams.into_iter().flatten() {
        println!("{}", message?.offset());
    }
    Ok(())
}

/// Repeats a call for a minute, because lookups fail at once while a broker restarts.
fn retry<T>(call: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        match call() {
            Err(error) if error.is_retriable() && Instant::now() < deadline => eprintln!("{error}; retrying"),
            result => return result,
        }
        thread::sleep(Duration::from_secs(1));
    }
}

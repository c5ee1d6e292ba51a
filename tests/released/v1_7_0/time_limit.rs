use std::{error::Error, thread, time::Duration};

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::IncompleteReason::ShutDown;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};

fn run(limit: Duration) -> Result<(), Box<dyn Error>> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_commit_enable(true)
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let stream = connector.create_message_stream("orders")?;
    let handle = connector.clone();
    thread::spawn(move || {
        thread::sleep(limit);
        handle.shutdown();
    });
    for message in stream {
        match message {
            // No `break`, because the error of a loss can still follow.
            Err(error) if error.incomplete_reason() == Some(ShutDown) => {}
            message => println!("{}", message?.offset()),
        }
    }
    connector.shutdown();
    Ok(())
}

use std::collections::HashMap;

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message, MessageStream};

fn run(mut update: impl FnMut(&Message), on_full: impl FnOnce()) -> Result<(), Error> {
    let identity = |message: &Message| (message.offset(), message.timestamp());
    let mut last = HashMap::new();
    let (_, streams) = open(true)?;
    for message in streams.into_iter().flatten() {
        let message = message?;
        update(&message);
        last.insert(message.topic_partition().clone(), identity(&message));
    }

    let (service, streams) = open(false)?;
    // Without the seeks, the cache would return to older values.
    for (partition, (offset, _)) in &last {
        service.seek(partition, *offset)?;
    }
    on_full();
    for message in streams.into_iter().flatten() {
        let message = message?;
        let partition = message.topic_partition();
        // The last message must come again, or an unclean election may have replaced earlier ones too.
        if last.remove(partition).is_some_and(|it| it != identity(&message)) {
            eprintln!("{partition} has changed during the fill; reading it again");
            let logs = service.log_ranges([partition.clone()])?;
            service.seek(partition, logs[partition].start)?;
        } else {
            update(&message);
        }
    }
    Ok(())
}

fn open(is_job: bool) -> Result<(ConsumerConnector, Vec<MessageStream>), Error> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(is_job)
        .fail_on_data_loss(is_job)
        .build()?;
    let connector = ConsumerConnector::connect_without_group(config)?;
    let topics = connector.describe_topics("orders")?;
    let partitions = topics.into_values().flat_map(|topic| topic.partitions);
    let streams = connector.create_message_streams_for(partitions, 1)?;
    Ok((connector, streams))
}

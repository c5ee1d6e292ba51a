use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message, MessageStream};

fn run(mut update: impl FnMut(&Message), on_full: impl FnOnce()) -> Result<(), Error> {
    let (job, streams) = open(true)?;
    for message in streams.into_iter().flatten() {
        update(&message?);
    }

    let (service, streams) = open(false)?;
    // Without the seeks, the cache would return to older values.
    for (partition, range) in job.ranges_read() {
        // The last message comes again, because only its leader epoch reveals an unclean election.
        service.seek(&partition, range.end - 1)?;
    }
    on_full();
    for message in streams.into_iter().flatten() {
        update(&message?);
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

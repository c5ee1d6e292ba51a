use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Message};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn run(store: impl FnOnce(&[Message]) -> Outcome) -> Outcome {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_commit_enable(false)
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .stop_at_end(true)
        .build()?;
    let mut stream = ConsumerConnector::connect(config)?.create_message_stream("orders")?;
    let messages: Vec<Message> = stream.by_ref().collect::<Result<_, _>>()?;
    store(&messages)?;
    stream.commit()?;
    Ok(())
}

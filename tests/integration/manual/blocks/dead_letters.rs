use std::sync::{Arc, Mutex};

use kafka_zk_consumer::Message;
use kafka_zk_consumer::net::{OutgoingMessage, TopicProducer};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// The producer, or its error after an outage. Create it with `Arc::new(Mutex::new(Ok(producer)))`.
type DeadLetters = Arc<Mutex<Result<TopicProducer, String>>>;

fn reject(dead: &DeadLetters, message: &Message) -> Outcome {
    let letter = OutgoingMessage::new(message.key(), message.value());
    let mut dead = dead.lock().unwrap();
    let producer = dead.as_mut().map_err(|outage| outage.clone())?;
    let Err(error) = producer.send([letter]) else {
        return Ok(());
    };
    if error.is_retriable() {
        // Store the error, so that waiting handlers fail at once instead of timing out one by one.
        *dead = Err(error.chain());
    }
    let (offset, partition) = (message.offset(), message.topic_partition());
    Err(format!("offset {offset} of {partition}: {}", error.chain()).into())
}

/// `send` blocks, so an async handler runs it in another thread.
async fn reject_async(dead: &DeadLetters, message: &Message) -> Outcome {
    let (dead, message) = (Arc::clone(dead), message.clone());
    tokio::task::spawn_blocking(move || reject(&dead, &message)).await?
}

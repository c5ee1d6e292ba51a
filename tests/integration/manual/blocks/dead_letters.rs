use std::sync::{Arc, Mutex};

use kafka_zk_consumer::Message;
use kafka_zk_consumer::net::{OutgoingMessage, TopicProducer};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

fn reject(dead: &Mutex<TopicProducer>, message: &Message) -> Outcome {
    let letter = OutgoingMessage::new(message.key(), message.value());
    Ok(dead.lock().unwrap().send([letter])?)
}

/// `send` blocks, so an async handler runs it in another thread.
async fn reject_async(dead: &Arc<Mutex<TopicProducer>>, message: &Message) -> Outcome {
    let (dead, message) = (Arc::clone(dead), message.clone());
    tokio::task::spawn_blocking(move || reject(&dead, &message)).await?
}

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kafka_zk_consumer::{
    BatchLimits, ConsumerConfig, ConsumerConnector, ListenerResult, Message, RebalanceListener,
    TopicFilter, TopicPartition,
};

/// The producer of your choice.
pub trait Producer: Send {
    fn send(&mut self, message: &Message) -> ListenerResult;
    /// Returns when all that was sent has been acknowledged.
    fn flush(&mut self) -> ListenerResult;
}

struct FlushFirst<P>(Arc<Mutex<P>>);

impl<P: Producer> RebalanceListener for FlushFirst<P> {
    fn on_revoke(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        // Waits for the batch that is being sent.
        self.0.lock().map_err(|_| "the mirror has died")?.flush()?;
        connector.commit_offsets()?;
        Ok(())
    }
}

pub fn mirror<P: Producer + 'static>(producer: P) -> Result<(), Box<dyn Error>> {
    let config = ConsumerConfig::builder()
        .load("consumer.properties")?
        .auto_commit_enable(false)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let producer = Arc::new(Mutex::new(producer));
    connector.set_rebalance_listener(FlushFirst(Arc::clone(&producer)))?;
    let filter = TopicFilter::whitelist("orders-.*")?;
    for mut stream in connector.create_message_streams_by_filter(&filter, 1)? {
        let limits = BatchLimits { messages: Some(1000), ..Duration::from_secs(1).into() };
        while let Some(batch) = stream.next_batch(limits).transpose() {
            let batch = match batch {
                Ok(batch) if batch.is_empty() => continue,
                Ok(batch) => batch,
                Err(bad) => return Err(bad.into()),
            };
            let mut producer = producer.lock().map_err(|_| "the listener has died")?;
            for message in &batch {
                producer.send(message).map_err(|error| error.to_string())?;
            }
            producer.flush().map_err(|error| error.to_string())?;
            stream.mark_consumed();
            drop(producer);
            if let Err(error) = connector.commit_offsets() {
                eprintln!("{error}");
            }
        }
    }
    Ok(())
}

fn main() {}

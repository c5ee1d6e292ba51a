//! The classic design: a fetcher for each broker, a bounded queue, two offsets for each partition.
//!
//! It has no group and no commits, and fails if a leader moves. docs/labs.md adds the rest.
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::{env, thread, time::Duration};

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::net::{BrokerAddress, SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{FetchRequest, MessageAndOffset};

type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;
type Chunk = (Arc<Partition>, Vec<MessageAndOffset>);
type Queue = SyncSender<Result<Chunk>>;

struct Partition {
    name: TopicPartition,
    fetch_size: i32,     // The most bytes in one response.
    fetched: AtomicI64,  // The next offset to request. The fetcher moves it.
    consumed: AtomicI64, // The first offset that is not finished. A commit would store it.
}

fn main() -> Result<()> {
    // `kzc drill` sets these variables.
    if let (Ok(brokers), Ok(topic)) = (env::var("BROKERS"), env::var("TOPIC")) {
        let brokers = brokers.split(',').map(|address| Ok(address.parse()?));
        return consume(brokers.collect::<Result<_>>()?, &topic, 1 << 20, usize::MAX);
    }
    let builder = EmbeddedCluster::builder().brokers(2);
    let cluster = builder.topic("orders", 2, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 2, [format!("order {number}")])?;
    }
    // Two messages fit into 70 bytes, so each partition takes five fetches.
    consume(cluster.bootstrap(), "orders", 70, 20)
}

/// Starts the fetchers, and processes `limit` messages in this thread.
fn consume(brokers: Vec<BrokerAddress>, topic: &str, fetch_size: i32, limit: usize) -> Result<()> {
    // Any broker can name the leaders. Each leader gets one fetcher.
    let connect = |address| SimpleConsumer::new(address, SimpleConsumerOptions::default());
    let any_broker = brokers.first().ok_or("no broker")?;
    let metadata = connect(any_broker.clone())?.topic_metadata(&[topic])?;
    let (queue, stream) = sync_channel(1);
    for broker in metadata.brokers {
        let all = metadata.topics.iter().flat_map(|topic| &topic.partitions);
        let led = all.filter(|it| it.leader == Some(broker.id));
        let partitions = led.map(|metadata| Partition {
            name: TopicPartition::new(topic, metadata.partition),
            fetch_size,
            fetched: AtomicI64::new(0),
            consumed: AtomicI64::new(0),
        });
        let partitions: Vec<_> = partitions.map(Arc::new).collect();
        let (leader, queue) = (connect(broker.address)?, queue.clone());
        thread::spawn(move || {
            loop {
                if let Err(error) = fetch(&leader, &partitions, &queue) {
                    return queue.send(Err(error));
                }
            }
        });
    }

    let mut count = 0;
    while count < limit {
        let (partition, messages) = stream.recv()??;
        for message in messages {
            thread::sleep(Duration::from_millis(1)); // The work of the application.
            let value = String::from_utf8_lossy(message.value.as_deref().unwrap_or_default());
            let (consumed, fetched) = (&partition.consumed, &partition.fetched);
            let offsets = format!("consumed {consumed:?}, fetched {fetched:?}");
            println!("{}: {value}, {offsets}", partition.name);
            partition.consumed.store(message.offset + 1, SeqCst);
            count += 1;
        }
    }
    Ok(())
}

/// Sends one request for all partitions that a broker leads, and queues their messages.
fn fetch(leader: &SimpleConsumer, partitions: &[Arc<Partition>], queue: &Queue) -> Result<()> {
    // The broker delays its response until it has one byte, or the time is over.
    let mut request = FetchRequest::default();
    (request.min_bytes, request.max_wait) = (1, Duration::from_millis(100));
    for it in partitions {
        request = request.fetch(it.name.clone(), it.fetched.load(SeqCst), it.fetch_size);
    }
    for response in leader.fetch(&request)?.partitions {
        let name = response.topic_partition;
        if let Some(code) = response.header.error {
            return Err(format!("cannot fetch {name}: {code}").into());
        }
        let partition = partitions.iter().find(|it| it.name == name);
        let partition = partition.ok_or("partition was not requested")?;
        let mut messages: Vec<_> = response.message_set.messages().collect::<Result<_, _>>()?;
        // A compressed batch arrives whole, so it can begin before the requested offset.
        messages.retain(|it| it.offset >= partition.fetched.load(SeqCst));
        if let Some(last) = messages.last() {
            partition.fetched.store(last.offset + 1, SeqCst);
            // Blocks while the queue is full, so a slow application slows the fetcher down.
            queue.send(Ok((Arc::clone(partition), messages)))?;
        }
    }
    Ok(())
}

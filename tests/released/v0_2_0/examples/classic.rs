// The classic design: a fetcher for each broker, a bounded queue, two offsets for each partition.
//
// It has no group and no commits, and fails if a leader moves. docs/tour.md adds the rest.
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{FetchRequest, MessageAndOffset};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
type Chunk = (Arc<Partition>, Vec<MessageAndOffset>);
type Queue = SyncSender<Result<Chunk>>;

struct Partition {
    name: TopicPartition,
    fetched: AtomicI64,  // The next offset to request. The fetcher moves it.
    consumed: AtomicI64, // The next offset to process. A commit would store it.
}

fn main() -> Result<()> {
    let builder = EmbeddedCluster::builder().brokers(2);
    let cluster = builder.topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }

    // Any broker can name the leaders. Each leader gets one fetcher.
    let connect = |address| SimpleConsumer::new(address, SimpleConsumerOptions::default());
    let any_broker = cluster.bootstrap().pop().ok_or("no broker")?;
    let metadata = connect(any_broker)?.topic_metadata(&["orders"])?;
    let (queue, stream) = sync_channel(2);
    for broker in metadata.brokers {
        let all = metadata.topics.iter().flat_map(|topic| &topic.partitions);
        let led = all.filter(|it| it.leader == Some(broker.id));
        let partitions = led.map(|it| Partition {
            name: TopicPartition::new("orders", it.partition),
            fetched: AtomicI64::new(0),
            consumed: AtomicI64::new(0),
        });
        let partitions: Vec<_> = partitions.map(Arc::new).collect();
        let (leader, queue) = (connect(broker.address)?, queue.clone());
        let fetcher = move || fetch(&leader, &partitions, &queue).map_err(|e| queue.send(Err(e)));
        thread::spawn(fetcher);
    }

    // The application's thread.
    let mut count = 0;
    while count < 20 {
        let (partition, messages) = stream.recv()??;
        for message in messages {
            let value = String::from_utf8_lossy(message.value.as_deref().unwrap_or_default());
            print!("{}: {value}, ", partition.name);
            partition.consumed.store(message.offset + 1, SeqCst);
            let (consumed, fetched) = (&partition.consumed, &partition.fetched);
            println!("consumed {consumed:?}, fetched {fetched:?}");
            count += 1;
        }
    }
    Ok(())
}

/// The thread of one broker. Each request covers all partitions that the broker leads.
fn fetch(leader: &SimpleConsumer, partitions: &[Arc<Partition>], queue: &Queue) -> Result<()> {
    loop {
        // The broker delays its response until it has one byte, or the time is over.
        let mut request = FetchRequest::default();
        (request.min_bytes, request.max_wait) = (1, Duration::from_millis(100));
        for it in partitions {
            request = request.fetch(it.name.clone(), it.fetched.load(SeqCst), 1 << 20);
        }
        for response in leader.fetch(&request)?.partitions {
            let name = response.topic_partition;
            if let Some(code) = response.header.error {
                return Err(format!("cannot fetch {name}: {code}").into());
            }
            let partition = partitions.iter().find(|it| it.name == name);
            let partition = partition.ok_or("partition was not requested")?;
            let mut messages = Vec::new();
            for message in response.message_set.messages() {
                let message = message?;
                // A compressed batch arrives whole, so it can begin before the requested offset.
                if message.offset >= partition.fetched.load(SeqCst) {
                    partition.fetched.store(message.offset + 1, SeqCst);
                    messages.push(message);
                }
            }
            // Blocks while the queue is full, so a slow application slows the fetcher down.
            if !messages.is_empty() {
                queue.send(Ok((Arc::clone(partition), messages)))?;
            }
        }
    }
}

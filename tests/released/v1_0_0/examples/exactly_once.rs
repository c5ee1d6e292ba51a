// Stores each message exactly once, even after a crash: one transaction writes the rows and their offsets.
use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;
use parking_lot::Mutex;

/// The rows of a database, and the next offset of each partition. Its lock is a transaction.
type Database = Arc<Mutex<(Vec<String>, HashMap<TopicPartition, i64>)>>;

struct StartAtStoredOffsets(Database);

impl RebalanceListener for StartAtStoredOffsets {
    fn on_assign(&mut self, member: &ConsumerConnector, all: &[TopicPartition]) -> ListenerResult {
        for partition in all {
            let offset = self.0.lock().1.get(partition).copied();
            member.seek(partition, offset.unwrap_or(0))?;
        }
        Ok(())
    }
}

/// Stores `count` messages, then stops without a commit, like a program that crashes.
fn store(zookeeper: &str, database: &Database, count: usize) -> Result<(), Box<dyn Error>> {
    let config = ConsumerConfig::builder()
        .zookeeper_connect(zookeeper)
        .group_id("rows")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .auto_commit_enable(false);
    let connector = ConsumerConnector::connect(config.build()?)?;
    connector.set_rebalance_listener(StartAtStoredOffsets(Arc::clone(database)))?;
    for message in connector.create_message_stream("orders")?.take(count) {
        let message = message?;
        let (rows, offsets) = &mut *database.lock();
        let next = offsets.entry(message.topic_partition().clone());
        let next = next.or_default();
        if message.offset() < *next {
            return Err("another member has stored this message".into());
        }
        *next = message.offset() + 1;
        rows.push(String::from_utf8_lossy(message.value().unwrap_or_default()).into());
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 1, 1).start()?;
    let orders = (1..=20).map(|number| format!("order {number}"));
    cluster.produce("orders", 0, orders)?;
    let database = Database::default();
    store(&cluster.connect_string(), &database, 7)?;
    store(&cluster.connect_string(), &database, 13)?;
    for row in &database.lock().0 {
        println!("{row}");
    }
    Ok(())
}

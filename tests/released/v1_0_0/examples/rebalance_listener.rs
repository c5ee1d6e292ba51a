// Collects rows in memory, and writes them before another member takes over their partitions.
use std::error::Error;
use std::sync::Arc;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;
use parking_lot::Mutex;

/// The rows that are not written yet.
#[derive(Clone, Default)]
struct Rows(Arc<Mutex<Vec<String>>>);

impl Rows {
    fn write(&self) {
        // Locked until all are written, so that no commit comes too early.
        let mut rows = self.0.lock();
        println!("writing {rows:?}");
        rows.clear();
    }
}

impl RebalanceListener for Rows {
    fn on_revoke(&mut self, member: &ConsumerConnector, all: &[TopicPartition]) -> ListenerResult {
        println!("releasing {} partitions", all.len());
        self.write();
        member.commit_offsets()?;
        Ok(())
    }

    fn on_lost(&mut self, _: &[TopicPartition]) {
        self.0.lock().clear(); // Other members repeat these messages.
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 4, 1).start()?;
    for number in 1..=20 {
        cluster.produce("orders", number % 4, [format!("order {number}")])?;
    }
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("rows")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .auto_commit_enable(false)
        // These two end the example. A service leaves them out.
        .stop_at_end(true)
        .fail_on_data_loss(true);
    let connector = ConsumerConnector::connect(config.build()?)?;
    let rows = Rows::default();
    connector.set_rebalance_listener(rows.clone())?;
    let mut stream = connector.create_message_stream("orders")?;
    while let Some(message) = stream.next() {
        let value = message?.value().unwrap_or_default().to_vec();
        rows.0.lock().push(String::from_utf8_lossy(&value).into());
        if rows.0.lock().len() >= 6 {
            rows.write();
            stream.commit()?;
        }
    }
    Ok(())
}

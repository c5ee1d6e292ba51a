// Writes batches into a database, retries a batch that the database refuses, and commits after each batch.
use std::error::Error;
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;

/// Refuses every second transaction.
#[derive(Default)]
struct Database {
    transactions: usize,
}

impl Database {
    fn insert(&mut self, rows: &[Message]) -> Result<(), &'static str> {
        self.transactions += 1;
        if self.transactions % 2 == 1 {
            return Err("the database is busy");
        }
        for row in rows {
            println!(
                "{}",
                String::from_utf8_lossy(row.value().unwrap_or_default())
            );
        }
        Ok(())
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let cluster = EmbeddedCluster::builder().topic("orders", 1, 1).start()?;
    cluster.produce(
        "orders",
        0,
        (1..=20).map(|number| format!("order {number}")),
    )?;
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("rows")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .auto_commit_enable(false)
        .max_poll_records(8)
        // Ends the example. A service leaves it out.
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .build()?;
    let connector = ConsumerConnector::connect(config)?;
    let mut database = Database::default();
    let mut stream = connector.create_message_stream("orders")?;
    // A batch is empty if no message arrives within the time.
    while let Some(rows) = stream.next_batch(Duration::from_secs(1))? {
        while let Err(error) = database.insert(&rows) {
            eprintln!("{error}, trying again");
            thread::sleep(Duration::from_millis(100));
        }
        stream.commit()?;
    }
    Ok(())
}

// Parses rows with serde and stores them in batches, with retries and a file for the rows that cannot be parsed.
use std::error::Error;
use std::fs::File;
use std::io::Write;
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::*;
use serde::Deserialize;

type Failure = Box<dyn Error>;

const ATTEMPTS: u32 = 5;

#[derive(Deserialize)]
struct Order {
    id: u32,
}

fn main() -> Result<(), Failure> {
    let cluster = EmbeddedCluster::builder().topic("orders", 1, 1).start()?;
    cluster.produce("orders", 0, ["not JSON"])?;
    cluster.produce("orders", 0, (1..=20).map(|id| format!(r#"{{"id":{id}}}"#)))?;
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
    let mut stream = ConsumerConnector::connect(config)?.create_message_stream("orders")?;
    let mut database = Database::default();
    // A service appends to a file that it keeps.
    let mut poison = tempfile::tempfile()?;
    // If `store` fails or panics, no commit covers its batch, so the next start repeats it.
    while stream
        .process_batch(Duration::from_secs(1), |rows| {
            store(rows, &mut database, &mut poison)
        })?
        .is_some()
    {
        stream.commit()?;
    }
    Ok(())
}

fn store(rows: &[Message], database: &mut Database, poison: &mut File) -> Result<(), Failure> {
    let mut orders = Vec::new();
    for row in rows {
        match serde_json::from_slice(row.value().unwrap_or_default()) {
            Ok(order) => orders.push(order),
            // A retry would fail again, and hold up all later rows.
            Err(error) => set_aside(row, &error, poison)?,
        }
    }
    // A rebalance waits only `drain.timeout.ms` for these retries.
    for attempt in 1..ATTEMPTS {
        match database.insert(&orders) {
            Ok(()) => return Ok(()),
            Err(error) => eprintln!("{error}, trying again"),
        }
        thread::sleep(Duration::from_millis(25) * 2_u32.pow(attempt));
    }
    database.insert(&orders)
}

/// Keeps a row for a later repair.
fn set_aside(row: &Message, error: &dyn Error, poison: &mut File) -> Result<(), Failure> {
    let (partition, offset) = (row.topic_partition(), row.offset());
    eprintln!("setting message {offset} of {partition} aside: {error}");
    let value = row.value().unwrap_or_default().escape_ascii();
    writeln!(poison, "{partition} {offset} {value}")?;
    // The row must be on the disk before a commit passes it.
    Ok(poison.sync_data()?)
}

/// Refuses every second transaction.
#[derive(Default)]
struct Database {
    transactions: usize,
}

impl Database {
    fn insert(&mut self, orders: &[Order]) -> Result<(), Failure> {
        self.transactions += 1;
        if self.transactions % 2 == 1 {
            return Err("the database is busy".into());
        }
        for order in orders {
            println!("stored order {}", order.id);
        }
        Ok(())
    }
}

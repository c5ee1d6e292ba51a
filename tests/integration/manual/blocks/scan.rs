use std::collections::BTreeMap;

use kafka_zk_consumer::{ConsumerConfig, TopicScan};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = ConsumerConfig::builder().load("consumer.properties")?;
    let mut counts = BTreeMap::new();
    for message in TopicScan::new("orders").open(config)? {
        let key = String::from_utf8_lossy(message?.key().unwrap_or_default()).into_owned();
        *counts.entry(key).or_insert(0) += 1;
    }
    println!("{counts:?}");
    Ok(())
}

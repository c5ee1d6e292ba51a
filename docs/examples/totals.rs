//! Counts the orders of each item. Each run adds only the new orders, and no failure or kill makes one count twice.
//!
//! The file has the totals and the position of the scan, and one rename replaces both. So a run that fails changes
//! nothing, and the next run reads its orders again. The program needs no group, and no right to write to the cluster.
//!
//! If the position does not fit the log, the error names the fix. Pass that as an option, for one run.
//!
//! A copy needs `cargo add env_logger serde_json tempfile serde --features serde/derive`.
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{self, Path};

use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::{Checkpoint, ConsumerConfig, Message, TopicScan};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

const USAGE: &str =
    "usage: totals PROPERTIES TOPIC [FILE [--forget] [--accept] [--allow-data-loss]]";

/// The content of the file.
#[derive(Default, Deserialize, Serialize)]
struct State {
    orders_by_item: BTreeMap<String, u64>,
    checkpoint: Checkpoint,
}

#[derive(Deserialize)]
struct Order {
    item: String,
}

fn main() -> Result<(), Box<dyn Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic)) = (args.next(), args.next()) else {
        return Err(USAGE.into());
    };
    let file = match args.next() {
        Some(option) if option.starts_with('-') => return Err(USAGE.into()),
        Some(file) => file,
        None => format!("{properties}.totals.json"),
    };
    let path = path::absolute(&file)?;
    let mut state = load(&path).map_err(|error| format!("cannot read {file}: {error}"))?;
    let mut fails_on_data_loss = true;
    for option in args.by_ref() {
        match option.as_str() {
            "--forget" => state.checkpoint.forget(&topic),
            "--accept" => state.checkpoint.accept(&topic),
            "--allow-data-loss" => fails_on_data_loss = false,
            _ => return Err(USAGE.into()),
        }
    }

    // The loop acknowledges nothing, so this overrides the file of a service that does.
    let config = ConsumerConfig::builder()
        .load(properties)?
        .consumed_on(ConsumedOn::Drop);
    let mut stream = TopicScan::new(topic)
        .after(state.checkpoint.clone())
        .fail_on_data_loss(fails_on_data_loss)
        .open(config)?;
    for message in &mut stream {
        state.add(&message?)?;
    }
    state.checkpoint = stream.checkpoint()?;
    store(&path, &state).map_err(|error| format!("cannot write {file}: {error}"))?;

    for (item, count) in &state.orders_by_item {
        println!("{item}: {count}");
    }
    Ok(())
}

impl State {
    /// Fails for a message that is no order, because a total without it could be wrong.
    fn add(&mut self, message: &Message) -> Result<(), String> {
        let order: Order =
            serde_json::from_slice(message.value().unwrap_or_default()).map_err(|error| {
                let (partition, offset) = (message.topic_partition(), message.offset());
                format!("offset {offset} of {partition} has no order: {error}")
            })?;
        *self.orders_by_item.entry(order.item).or_default() += 1;
        Ok(())
    }
}

/// Only a missing file means a first run. After any other error, a new start would lose the expired orders.
fn load(path: &Path) -> Result<State, Box<dyn Error>> {
    match fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(State::default()),
        Err(error) => Err(error.into()),
    }
}

/// Replaces the file, so that it has the old state or the new one after any crash.
fn store(path: &Path, state: &State) -> Result<(), Box<dyn Error>> {
    let folder = path.parent().ok_or("the path names no file")?;
    // Each run has its own temporary file, so two runs that overlap cannot mix their bytes.
    let mut temporary = NamedTempFile::new_in(folder)?;
    temporary.write_all(&serde_json::to_vec_pretty(state)?)?;
    temporary.as_file().sync_all()?;
    temporary.persist(path)?;
    // The rename survives a power cut only after this sync. Windows cannot open a folder as a file.
    if cfg!(unix) {
        File::open(folder)?.sync_all()?;
    }
    Ok(())
}

use std::io::{ErrorKind, Write};
use std::{error::Error, fs};

use kafka_zk_consumer::{Checkpoint, ConsumerConfig, TopicScan};

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct State {
    total: u64,
    checkpoint: Checkpoint,
}

fn main() -> Result<(), Box<dyn Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut state: State = match fs::read("total.json") {
        Err(error) if error.kind() == ErrorKind::NotFound => State::default(),
        bytes => serde_json::from_slice(&bytes?)?,
    };
    let config = ConsumerConfig::builder().load("consumer.properties")?;
    let mut stream = TopicScan::new("orders").after(state.checkpoint.clone()).open(config)?;
    for message in &mut stream {
        message?;
        state.total += 1;
    }
    state.checkpoint = stream.checkpoint()?;

    let mut file = tempfile::NamedTempFile::new_in(".")?;
    file.write_all(&serde_json::to_vec(&state)?)?;
    file.as_file().sync_all()?;
    file.persist("total.json")?; // One rename stores the total and the checkpoint.
    println!("{}", state.total);
    Ok(())
}

use std::time::{Duration, Instant};
use std::{error::Error, sync::Mutex};

use kafka_zk_consumer::{Message, MessageStream};

type Outcome = Result<(), Box<dyn Error>>;

#[derive(Default)]
struct Probe(Mutex<Option<Instant>>);

impl Probe {
    fn is_ready(&self) -> bool {
        self.0.lock().unwrap().is_some()
    }

    /// `limit` must exceed the wait below plus your slowest batch, with its retries.
    fn is_live(&self, limit: Duration) -> bool {
        self.0.lock().unwrap().is_none_or(|last| last.elapsed() < limit)
    }
}

fn run(mut stream: MessageStream, probe: &Probe, mut store: impl FnMut(&[Message]) -> Outcome) -> Outcome {
    loop {
        *probe.0.lock().unwrap() = Some(Instant::now());
        if stream.process_batch(Duration::from_secs(1), &mut store)?.is_none() {
            return Ok(());
        }
    }
}

use std::time::{Duration, Instant};

use kafka_zk_consumer::StreamError::{Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::{Message, MessageStream};
use parking_lot::Mutex;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// The time at which the loop has last called `process_batch`. Give each stream its own.
#[derive(Default)]
struct Probe(Mutex<Option<Instant>>);

impl Probe {
    fn is_ready(&self) -> bool {
        self.0.lock().is_some()
    }

    fn is_live(&self, limit: Duration) -> bool {
        self.0.lock().is_none_or(|last| last.elapsed() < limit)
    }
}

fn run(
    mut stream: MessageStream,
    probe: &Probe,
    mut store: impl FnMut(&[Message]) -> Outcome,
) -> Outcome {
    loop {
        *probe.0.lock() = Some(Instant::now());
        match stream.process_batch(Duration::from_secs(1), &mut store) {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(()),
            Err(error) => match error.downcast_ref() {
                // The library logs a bad message or offset. Other partitions continue, and a job fails at its end.
                Some(Corrupt { .. } | TooLarge { .. } | NoOffset { .. }) => {}
                _ => return Err(error),
            },
        }
    }
}

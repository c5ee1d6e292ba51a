// Hands messages to a pool of threads, which acknowledge them in any order. A crash loses none.
use std::thread;

use crossbeam_channel::{Receiver, bounded};
use kafka_zk_consumer::StreamError::{Corrupt, NoOffset, TooLarge};
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, Message};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

// Without arguments, this module starts a cluster. In a copy, write `use std::env;` instead.
mod env;

const WORKERS: usize = 4;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let mut args = env::args().skip(1);
    let (Some(properties), Some(topic), None) = (args.next(), args.next(), args.next()) else {
        return Err("usage: thread_pool PROPERTIES TOPIC".into());
    };
    let config = ConsumerConfig::builder()
        .load(properties)?
        .auto_commit_enable(true)
        .consumer_timeout(None)
        // Without it, a commit covers messages that still wait in the pool.
        .consumed_on(ConsumedOn::Ack)
        .build()?;
    let is_job = config.stop_at_end();

    let connector = ConsumerConnector::connect(config)?;
    let handle = connector.clone();
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
    let stream = match connector.create_message_stream(topic) {
        Err(Error::Closed) if !is_job => return Ok(()), // A signal has ended the join.
        stream => stream?,
    };

    // The queue is short, because a rebalance waits only `drain.timeout.ms` for its messages.
    let (sender, tasks) = bounded(WORKERS);
    thread::scope(move |scope| {
        for _ in 0..WORKERS {
            let (worker, tasks) = (Worker(connector.clone()), tasks.clone());
            scope.spawn(move || worker.run(&tasks));
        }
        // Sending fails if all workers have panicked.
        drop(tasks);
        for message in stream {
            match message {
                Ok(message) => sender.send(message)?,
                // The library logs a bad message or offset. Other partitions continue, and a job fails at its end.
                Err(Corrupt { .. } | TooLarge { .. } | NoOffset { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    })
}

struct Worker(ConsumerConnector);

impl Worker {
    /// If your work fails after its retries, panic, as `println!` does. The scope would ignore a returned error.
    fn run(self, tasks: &Receiver<Message>) {
        for message in tasks {
            let value = String::from_utf8_lossy(message.value().unwrap_or_default());
            println!("{value}");
            // Also needed for ignored messages: no commit passes an unacknowledged one.
            message.ack();
        }
    }
}

impl Drop for Worker {
    /// Ends the program after a panic, so that the next owner repeats the message.
    fn drop(&mut self) {
        self.0.shutdown();
    }
}

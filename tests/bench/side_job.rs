//! A job of the library in its own process, for [`side_paths`](crate::side_paths).

use std::collections::HashMap;
use std::hint::black_box;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, thread};

use clap::ValueEnum;
use kafka_zk_consumer::{
    AsyncMessageStream, Checkpoint, ConsumerConfig, ConsumerConfigBuilder, ConsumerConnector,
    Message, MessageStream, StreamError, TopicScan,
};
use uuid::Uuid;

const WAIT: Duration = Duration::from_secs(1);

/// The messages that [`Job::Chunks`] keeps, and that the channel of [`Job::Worker`] holds.
const KEPT: usize = 1_000;

/// A way to read a topic to its end.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(crate) enum Job {
    /// A `for` loop in a new group, with the default settings.
    Loop,
    /// The same with `isolation.level=read_uncommitted`.
    Uncommitted,
    /// A loop that keeps its messages in a `Vec`, and clears that when it is full.
    Chunks,
    /// A loop that sends each message to another thread.
    Worker,
    /// As `Worker`, with `consumed.on=next`, which ignores kept messages.
    WorkerNext,
    /// A loop without a group.
    Ungrouped,
    /// A `TopicScan` that returns a checkpoint, and another one that continues there.
    Checkpoints,
    /// `process_batches`.
    Process,
    /// `process_concurrently` with 16 threads, 200 threads, and 200 futures.
    Threads16,
    Threads200,
    Futures,
    /// A loop that commits each batch.
    Commits,
}

/// Reads a topic of `messages`, and prints the peak memory in MiB. [`Job::Commits`] prints its own figure instead.
pub(crate) fn run(job: Job, brokers: &str, topic: &str, messages: usize) {
    let config = ConsumerConfig::builder().set("bootstrap.servers", brokers);
    let join = |settings| join(config.clone(), topic, settings);
    let count = match job {
        Job::Loop => read_all(&mut join(&[]).1),
        Job::Uncommitted => read_all(&mut join(&[("isolation.level", "read_uncommitted")]).1),
        Job::Chunks => keep_chunks(join(&[]).1, messages),
        Job::Worker => feed_worker(join(&[]).1, messages),
        Job::WorkerNext => feed_worker(join(&[("consumed.on", "next")]).1, messages),
        Job::Ungrouped => {
            let config = config.stop_at_end(true).build().unwrap();
            let connector = ConsumerConnector::connect_without_group(config).unwrap();
            read_all(&mut connector.create_message_stream(topic).unwrap())
        }
        Job::Checkpoints => scan_twice(&config, topic),
        Job::Process => process_batches(join(&[]).1),
        Job::Threads16 | Job::Threads200 | Job::Futures => process_concurrently(job, join(&[]).1),
        Job::Commits => {
            let (connector, stream) = join(&[("auto.commit.enable", "false")]);
            let changed = commit_batches(stream);
            let records = connector.stats().kafka_commits;
            return println!("{}", records as f64 / changed as f64);
        }
    };
    // `read_uncommitted` also returns the messages of aborted transactions.
    assert!(
        count == messages || job == Job::Uncommitted,
        "{job:?} has read {count} of {messages}"
    );
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let mut words = status.split_whitespace().skip_while(|it| *it != "VmHWM:");
    println!("{}", words.nth(1).unwrap().parse::<f64>().unwrap() / 1024.0);
}

fn join(
    config: ConsumerConfigBuilder,
    topic: &str,
    settings: &[(&str, &str)],
) -> (ConsumerConnector, MessageStream) {
    let mut config = config
        .group_id(Uuid::new_v4().to_string())
        .stop_at_end(true);
    for (key, value) in settings {
        config = config.set(*key, *value);
    }
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    let stream = connector.create_message_stream(topic).unwrap();
    (connector, stream)
}

fn read_all(stream: &mut MessageStream) -> usize {
    stream.map(|it| touch(&it.unwrap())).sum()
}

fn keep_chunks(stream: MessageStream, messages: usize) -> usize {
    let (mut chunk, mut count) = (Vec::new(), 0);
    for message in stream {
        chunk.push(message.unwrap());
        // The job fails if it still holds messages at its end.
        if chunk.len() == KEPT || count + chunk.len() == messages {
            count += chunk.drain(..).map(|it| touch(&it)).sum::<usize>();
        }
    }
    count
}

/// Stops before the end of the job, which would fail because of the kept messages.
fn feed_worker(stream: MessageStream, messages: usize) -> usize {
    let (sender, receiver) = crossbeam_channel::bounded(KEPT);
    let worker = thread::spawn(move || receiver.iter().map(|it| touch(&it)).sum());
    for message in stream.take(messages) {
        sender.send(message.unwrap()).unwrap();
    }
    drop(sender);
    worker.join().unwrap()
}

fn scan_twice(config: &ConsumerConfigBuilder, topic: &str) -> usize {
    let (mut checkpoint, mut count) = (Checkpoint::default(), 0);
    for _ in 0..2 {
        let scan = TopicScan::new(topic).after(checkpoint);
        let mut stream = scan.open(config.clone()).unwrap();
        count += read_all(&mut stream);
        checkpoint = stream.checkpoint().unwrap().to_string().parse().unwrap();
    }
    count
}

fn process_batches(mut stream: MessageStream) -> usize {
    let mut count = 0;
    let handle = |batch: &[Message]| {
        count += batch.iter().map(touch).sum::<usize>();
        Ok::<_, StreamError>(())
    };
    stream.process_batches(500, handle).unwrap();
    count
}

fn process_concurrently(job: Job, mut stream: MessageStream) -> usize {
    let count = AtomicUsize::new(0);
    let handle = |message: &Message| {
        count.fetch_add(touch(message), Ordering::Relaxed);
        Ok::<_, StreamError>(())
    };
    let outcome = match job {
        Job::Threads16 => stream.process_concurrently(16, handle),
        Job::Threads200 => stream.process_concurrently(200, handle),
        _ => {
            let mut stream = AsyncMessageStream::from(stream);
            async_io::block_on(stream.process_concurrently(200, async |message| handle(message)))
        }
    };
    outcome.unwrap();
    count.into_inner()
}

/// Returns how many offsets have changed from one commit to the next. librdkafka writes only those.
fn commit_batches(mut stream: MessageStream) -> usize {
    let (mut stored, mut changed) = (HashMap::new(), 0);
    while stream.next_batch(WAIT).unwrap().is_some() {
        for (partition, offset) in stream.commit().unwrap() {
            changed += usize::from(stored.insert(partition, offset).unwrap_or(0) != offset);
        }
    }
    changed
}

/// Returns 1, to count the message.
fn touch(message: &Message) -> usize {
    let value = message.value().unwrap();
    black_box(value[0] ^ value[value.len() - 1]);
    1
}

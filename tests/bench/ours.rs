//! This crate as the program of a [`Reader`](crate::reader::Reader).

use std::cell::Cell;
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{io, process, thread};

use clap::ValueEnum;
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::{
    AsyncMessageStream, ConsumerConfig, ConsumerConnector, Message, MessageStream, StreamError,
    TopicFilter, TopicScan,
};
use rustix::time::{ClockId, clock_gettime};

/// The limits of `process_concurrently`.
const THREADS: usize = 16;
const FUTURES: usize = 200;

/// A thread reports its messages in steps of this size. Otherwise the benchmark would measure the shared counter.
const STEP: u64 = 25;

/// Messages in a batch, as in the guide.
const BATCH: usize = 500;

/// The messages that [`Mode::Kept`] keeps, and that the channel of [`Mode::Worker`] holds.
const KEPT: usize = 1_000;

static MESSAGES: AtomicU64 = AtomicU64::new(0);

/// A way to read a stream.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(crate) enum Mode {
    /// A `for` loop with the default settings.
    Loop,
    /// A `for` loop that acknowledges each message.
    Ack,
    /// `process_concurrently`.
    Threads,
    /// The same on tokio with one thread.
    Futures,
    /// `process_batches`.
    Batches,
    /// The same on tokio with one thread.
    AsyncBatches,
    /// A `for` loop over a `TopicScan`.
    Scan,
    /// A `for` loop that keeps its messages in a `Vec`, and clears that when it is full.
    Kept,
    /// A `for` loop that sends each message to another thread.
    Worker,
    /// An async loop on tokio with one thread, with the default settings.
    Async,
    /// A loop of `process_batch`, with the limits of `Batches`.
    Process,
}

pub(crate) fn read(mode: Mode) {
    let line = io::stdin().lines().next().expect("a command").unwrap();
    let reporter = thread::spawn(report);
    let mut stream = open(&line, mode);
    match mode {
        Mode::Loop | Mode::Ack | Mode::Scan => read_each(stream, mode == Mode::Ack),
        Mode::Threads => stream.process_concurrently(THREADS, handle_one).unwrap(),
        Mode::Futures => read_in_futures(stream.into()),
        Mode::Batches => stream.process_batches(BATCH, handle).unwrap(),
        Mode::AsyncBatches => read_async_batches(stream.into()),
        Mode::Kept => keep(stream),
        Mode::Worker => feed_worker(stream),
        Mode::Async => read_async(stream.into()),
        Mode::Process => while stream.process_batch(BATCH, handle).unwrap().is_some() {},
    }
    // A scan ends by itself, but the benchmark still requests its figures.
    reporter.join().unwrap();
}

fn report() {
    for _ in io::stdin().lines() {
        let cpu = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
        println!("{} {}", MESSAGES.load(Ordering::Relaxed), cpu.as_nanos());
    }
    process::exit(0);
}

/// A topic that ends with `*` is a pattern.
fn open(line: &str, mode: Mode) -> MessageStream {
    let (topic, settings) = line.split_once('\t').unwrap();
    let mut config = ConsumerConfig::builder();
    for (key, value) in settings.split('\t').map(|it| it.split_once('=').unwrap()) {
        config = config.set(key, value);
    }
    if mode == Mode::Ack {
        config = config.consumed_on(ConsumedOn::Ack);
    }
    if mode == Mode::Scan {
        return TopicScan::new(topic).open(config).unwrap();
    }
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    if topic.ends_with('*') {
        let filter = TopicFilter::whitelist(topic).unwrap();
        let streams = connector.create_message_streams_by_filter(&filter, 1);
        streams.unwrap().remove(0)
    } else {
        connector.create_message_stream(topic).unwrap()
    }
}

fn read_each(stream: MessageStream, acknowledges: bool) {
    for (count, message) in (1..).zip(stream) {
        let message = message.unwrap();
        touch(&message);
        if acknowledges {
            message.ack();
        }
        MESSAGES.store(count, Ordering::Relaxed);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn read_async(mut stream: AsyncMessageStream) {
    let mut count = 0;
    while let Some(message) = stream.next().await {
        touch(&message.unwrap());
        count += 1;
        MESSAGES.store(count, Ordering::Relaxed);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn read_async_batches(mut stream: AsyncMessageStream) {
    let result = stream.process_batches(BATCH, async |batch| handle(batch));
    result.await.unwrap();
}

fn handle(batch: &[Message]) -> Result<(), StreamError> {
    batch.iter().for_each(touch);
    MESSAGES.fetch_add(batch.len() as u64, Ordering::Relaxed);
    Ok(())
}

fn keep(stream: MessageStream) {
    let mut kept = Vec::new();
    for (count, message) in (1..).zip(stream) {
        touch(kept.push_mut(message.unwrap()));
        if kept.len() == KEPT {
            kept.clear();
        }
        MESSAGES.store(count, Ordering::Relaxed);
    }
}

fn feed_worker(stream: MessageStream) {
    let (sender, messages) = crossbeam_channel::bounded(KEPT);
    thread::spawn(move || {
        for (count, message) in (1..).zip(messages) {
            touch(&message);
            MESSAGES.store(count, Ordering::Relaxed);
        }
    });
    stream.for_each(|message| sender.send(message.unwrap()).unwrap());
}

#[tokio::main(flavor = "current_thread")]
async fn read_in_futures(mut stream: AsyncMessageStream) {
    let result = stream.process_concurrently(FUTURES, async |message| handle_one(message));
    result.await.unwrap();
}

fn handle_one(message: &Message) -> Result<(), StreamError> {
    thread_local!(static HANDLED: Cell<u64> = const { Cell::new(0) });
    touch(message);
    HANDLED.set(HANDLED.get() + 1);
    if HANDLED.get().is_multiple_of(STEP) {
        MESSAGES.fetch_add(STEP, Ordering::Relaxed);
    }
    Ok(())
}

fn touch(message: &Message) {
    let value = message.value().unwrap();
    black_box(value[0] ^ value[value.len() - 1]);
}

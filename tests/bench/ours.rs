//! This crate as the program of a [`Reader`](crate::reader::Reader).

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{io, mem, process, thread};

use clap::ValueEnum;
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::{
    AsyncMessageStream, ConsumerConfig, ConsumerConnector, Message, MessageStream, StreamError,
    TopicFilter,
};
use rustix::time::{ClockId, clock_gettime};

const WORKERS: usize = 4;

/// Messages in a task of the pool. With one, the benchmark would measure the channel.
const TASK: usize = 100;

static MESSAGES: AtomicU64 = AtomicU64::new(0);

/// A way to read a stream.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(crate) enum Mode {
    /// A `for` loop with the default settings.
    Loop,
    /// A `for` loop that acknowledges each message.
    Ack,
    /// A `for` loop that feeds a pool of threads, which acknowledge out of order.
    Pool,
    /// An async loop on tokio with one thread, with the default settings.
    Async,
    /// A loop of `next_batch`.
    Batch,
    /// A loop of `process_batch`.
    Process,
}

pub(crate) fn read(mode: Mode) {
    let line = io::stdin().lines().next().expect("a command").unwrap();
    thread::spawn(report);
    let stream = join(&line, mode);
    if mode == Mode::Pool {
        return feed_pool(stream);
    }
    if mode == Mode::Async {
        return read_async(stream.into());
    }
    if matches!(mode, Mode::Batch | Mode::Process) {
        return read_batches(stream, mode);
    }
    for (count, message) in (1..).zip(stream) {
        let message = message.unwrap();
        touch(&message);
        if mode == Mode::Ack {
            message.ack();
        }
        MESSAGES.store(count, Ordering::Relaxed);
    }
}

fn report() {
    for _ in io::stdin().lines() {
        let cpu = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
        println!("{} {}", MESSAGES.load(Ordering::Relaxed), cpu.as_nanos());
    }
    process::exit(0);
}

/// A topic that ends with `*` is a pattern.
fn join(line: &str, mode: Mode) -> MessageStream {
    let (topic, settings) = line.split_once('\t').unwrap();
    let mut config = ConsumerConfig::builder();
    for (key, value) in settings.split('\t').map(|it| it.split_once('=').unwrap()) {
        config = config.set(key, value);
    }
    if matches!(mode, Mode::Ack | Mode::Pool) {
        config = config.consumed_on(ConsumedOn::Ack);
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

#[tokio::main(flavor = "current_thread")]
async fn read_async(mut stream: AsyncMessageStream) {
    let mut count = 0;
    while let Some(message) = stream.next().await {
        touch(&message.unwrap());
        count += 1;
        MESSAGES.store(count, Ordering::Relaxed);
    }
}

fn read_batches(mut stream: MessageStream, mode: Mode) {
    let wait = Duration::from_secs(1);
    let handle = |batch: &[Message]| {
        batch.iter().for_each(touch);
        MESSAGES.fetch_add(batch.len() as u64, Ordering::Relaxed);
        Ok::<_, StreamError>(())
    };
    if mode == Mode::Process {
        while stream.process_batch(wait, handle).unwrap().is_some() {}
    }
    while let Some(batch) = stream.next_batch(wait).unwrap() {
        handle(&batch).unwrap();
    }
}

fn feed_pool(stream: MessageStream) {
    let (sender, tasks) = crossbeam_channel::bounded::<Vec<Message>>(100);
    for _ in 0..WORKERS {
        let tasks = tasks.clone();
        thread::spawn(move || {
            for task in tasks {
                for message in task {
                    touch(&message);
                    message.ack();
                }
                MESSAGES.fetch_add(TASK as u64, Ordering::Relaxed);
            }
        });
    }
    let mut task = Vec::new();
    for message in stream {
        task.push(message.unwrap());
        if task.len() == TASK {
            let full = mem::replace(&mut task, Vec::with_capacity(TASK));
            sender.send(full).unwrap();
        }
    }
}

fn touch(message: &Message) {
    let value = message.value().unwrap();
    black_box(value[0] ^ value[value.len() - 1]);
}

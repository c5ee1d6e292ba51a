//! How busy `process_concurrently` keeps its handlers, as a share of the ideal.
//!
//! An embedded broker has one partition, whose messages take turns among 1,000 keys. A handler only sleeps. The share
//! is the time of all handlers during two seconds, divided by that of as many handlers that never pause.
//!
//! A further case shows whether short work gains from a second thread: its handler computes for 5 µs.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use kafka_zk_consumer::{AsyncMessageStream, ConsumerConnector, Message, StreamError};
use uuid::Uuid;

use crate::arguments::Arguments;
use crate::report::Report;

pub(crate) const NAME: &str = "concurrency";

const TOPIC: &str = "orders";
const MESSAGES: i64 = 80_000;
const WORK: Duration = Duration::from_millis(10);
const MEASURED: Duration = Duration::from_secs(2);
const SHORT_WORK: Duration = Duration::from_micros(5);
const SHORT_MESSAGES: i64 = 400_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Load {
    Even,
    /// Every hundredth handler takes twenty times as long.
    HeavyTail,
    NoKeys,
    /// A fifth of the messages has one key. Their handlers run one after the other, so only those count.
    BusyKey,
}

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    for load in [Load::Even, Load::HeavyTail, Load::NoKeys, Load::BusyKey] {
        let cluster = start(load, MESSAGES);
        for _ in 0..arguments.rounds {
            for (is_async, limit) in [(false, 16), (false, 200), (true, 16), (true, 200)] {
                let ideal = if load == Load::BusyKey { 1 } else { limit };
                let share = busy_handlers(&cluster, load, is_async, limit) / ideal as f64;
                let kind = if is_async { "futures" } else { "threads" };
                let figure = format!("share of the ideal, {limit} {kind}");
                report.add(&format!("{NAME}: {load:?}"), &figure, share);
            }
        }
    }
    for load in [Load::Even, Load::NoKeys] {
        let cluster = start(load, SHORT_MESSAGES);
        for _ in 0..arguments.rounds {
            let [plain, pool] = [None, Some(2)].map(|it| time_short_work(&cluster, it));
            let figure = "speed with 5 µs of work, 2 threads / loop";
            report.add(
                &format!("{NAME}: {load:?}"),
                figure,
                plain.div_duration_f64(pool),
            );
        }
    }
}

fn start(load: Load, messages: i64) -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    let key_of = |offset: i64| match load {
        Load::NoKeys => None,
        Load::BusyKey if offset % 5 == 0 => Some(String::from("busy")),
        _ => Some((offset % 1000).to_string()),
    };
    let keys = Vec::from_iter((0..messages).map(key_of));
    for batch in keys.chunks(1000) {
        let messages = batch.iter().map(|key| NewMessage {
            key: key.as_ref().map(String::as_bytes),
            value: Some(&[b'x'; 100]),
            ..NewMessage::default()
        });
        cluster.produce_messages(TOPIC, 0, messages).unwrap();
    }
    cluster
}

/// Returns the mean number of running handlers.
fn busy_handlers(cluster: &EmbeddedCluster, load: Load, is_async: bool, limit: usize) -> f64 {
    let config = cluster.consumer_config(&Uuid::new_v4().to_string());
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    let mut stream = connector.create_message_stream(TOPIC).unwrap();
    let time_of = |message: &Message| match load {
        Load::HeavyTail if message.offset() % 100 == 0 => 20 * WORK,
        _ => WORK,
    };
    let counts = |message: &Message| load != Load::BusyKey || message.offset() % 5 == 0;
    let meter = Meter::default();
    let outcome = if is_async {
        let mut stream = AsyncMessageStream::from(stream);
        async_io::block_on(stream.process_concurrently(limit, async |message| {
            let began = meter.begin();
            async_io::Timer::after(time_of(message)).await;
            meter.finish(began, counts(message))
        }))
    } else {
        stream.process_concurrently(limit, |message| {
            let began = meter.begin();
            thread::sleep(time_of(message));
            meter.finish(began, counts(message))
        })
    };
    assert_eq!(outcome, Err(StreamError::Timeout));
    meter.busy_micros.into_inner() as f64 / MEASURED.as_micros() as f64
}

/// Returns the time from the first handler to the last one, in a plain loop or with a number of `threads`.
fn time_short_work(cluster: &EmbeddedCluster, threads: Option<usize>) -> Duration {
    let config = cluster.consumer_config(&Uuid::new_v4().to_string());
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    let mut stream = connector.create_message_stream(TOPIC).unwrap();
    let (first, last) = (OnceLock::new(), OnceLock::new());
    let steps = *STEPS_OF_SHORT_WORK;
    let handle = |message: &Message| {
        first.get_or_init(Instant::now);
        compute(steps);
        if message.offset() < SHORT_MESSAGES - 1 {
            return Ok(());
        }
        last.get_or_init(Instant::now);
        Err(StreamError::Timeout)
    };
    let outcome = match threads {
        Some(threads) => stream.process_concurrently(threads, handle),
        None => stream.try_for_each(|it| handle(&it?)),
    };
    assert_eq!(outcome, Err(StreamError::Timeout));
    *last.wait() - *first.wait()
}

/// A handler that watched the clock instead would also count the time in which another thread has its core.
static STEPS_OF_SHORT_WORK: LazyLock<u64> = LazyLock::new(|| {
    const STEPS: u64 = 100_000_000;
    let began = Instant::now();
    compute(STEPS);
    (STEPS as f64 * SHORT_WORK.div_duration_f64(began.elapsed())) as u64
});

fn compute(steps: u64) {
    (0..steps).fold(1_u64, |state, step| {
        black_box(state.wrapping_mul(31) ^ step)
    });
}

/// Adds up the time of the handlers, from the start of the first one until `MEASURED` later.
#[derive(Default)]
struct Meter {
    end: OnceLock<Instant>,
    busy_micros: AtomicU64,
}

impl Meter {
    fn begin(&self) -> Instant {
        let now = Instant::now();
        self.end.get_or_init(|| now + MEASURED);
        now
    }

    /// Ends the call with `Timeout` when the time is over.
    fn finish(&self, began: Instant, counts: bool) -> Result<(), StreamError> {
        let (now, end) = (Instant::now(), *self.end.get().unwrap());
        let busy = now.min(end).saturating_duration_since(began);
        if counts {
            self.busy_micros
                .fetch_add(busy.as_micros() as u64, Ordering::Relaxed);
        }
        if now < end {
            Ok(())
        } else {
            Err(StreamError::Timeout)
        }
    }
}

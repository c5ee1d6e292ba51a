//! Writes numbered messages continuously.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kafka_zk_consumer::for_kzc::{SendDeadline, TopicLeaders};
use kafka_zk_consumer::net::BrokerAddress;
use kafka_zk_consumer::protocol::{MessageSet, MessageSetBuilder};
use kafka_zk_consumer::{ConsumerConfig, Error};

use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::produce::line_sender::{CLIENT_ID, DELIVERY_TIMEOUT};
use crate::cli::exit_error::ExitError;

const PAUSE: Duration = Duration::from_millis(20);

/// The size and the length of a burst.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// Number of messages per partition.
    pub(crate) messages: usize,
    pub(crate) pause: Duration,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            messages: 8,
            pause: PAUSE,
        }
    }
}

/// Time limit for the retries after the last burst.
const LAST_TRY: Duration = Duration::from_secs(5);

/// The thread that writes. It resends unacknowledged messages before new ones for their partition.
#[derive(Debug)]
pub(super) struct MessageWriter {
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl MessageWriter {
    pub(super) fn start(
        topic: &str,
        brokers: Vec<BrokerAddress>,
        pace: Pace,
        ledger: &Arc<Ledger>,
    ) -> Result<Self, ExitError> {
        let servers = Vec::from_iter(brokers.iter().map(ToString::to_string)).join(",");
        let config = ConsumerConfig::builder().bootstrap_servers(servers);
        let config = config.group_id("unused").build();
        let config = config.map_err(|error| ExitError::library(&error))?;
        let failed = |error: Error| ExitError::runtime("looking for leaders", &error);
        let mut leaders = TopicLeaders::connect(&config, topic, CLIENT_ID).map_err(failed)?;
        leaders.await_partitions().map_err(failed)?;
        let mut bursts = Bursts {
            leaders,
            pending: BTreeMap::new(),
            ledger: Arc::clone(ledger),
        };
        let is_over = Arc::new(AtomicBool::new(false));
        let is_finished = Arc::clone(&is_over);
        let thread = thread::Builder::new()
            .name(String::from("writer"))
            .spawn(move || bursts.write(pace, &is_finished))
            .map_err(|error| ExitError::runtime("starting a thread", &error))?;
        Ok(Self {
            is_over,
            thread: Some(thread),
        })
    }
}

impl Drop for MessageWriter {
    /// Stops the writer after the last retries.
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            log::error!("the writer panicked");
        }
    }
}

struct Bursts {
    leaders: TopicLeaders,
    /// Unacknowledged message numbers by partition.
    pending: BTreeMap<i32, Vec<usize>>,
    ledger: Arc<Ledger>,
}

impl Bursts {
    fn write(&mut self, pace: Pace, is_over: &AtomicBool) {
        loop {
            let began = Instant::now();
            for partition in self.leaders.partitions() {
                let pending = self.pending.entry(partition).or_default();
                if pending.is_empty() {
                    pending.extend(self.ledger.allocate(pace.messages));
                }
            }
            self.send();
            while began.elapsed() < pace.pause && !is_over.load(Ordering::SeqCst) {
                thread::sleep(PAUSE.min(pace.pause.saturating_sub(began.elapsed())));
            }
            // After the burst, because a run without messages fails.
            if is_over.load(Ordering::SeqCst) {
                break;
            }
        }
        let deadline = Instant::now() + LAST_TRY;
        while !self.pending.is_empty() && Instant::now() < deadline {
            self.send();
            if !self.pending.is_empty() {
                thread::sleep(PAUSE);
            }
        }
    }

    fn send(&mut self) {
        self.pending.retain(|_, numbers| !numbers.is_empty());
        let sets = self
            .pending
            .iter()
            .map(|(partition, numbers)| {
                let values = numbers.iter().map(usize::to_string);
                Ok((*partition, message_set(MessageSetBuilder::new(), values)?))
            })
            .collect::<Result<_, Error>>();
        let mut deadline = SendDeadline::new(Instant::now(), DELIVERY_TIMEOUT);
        let failures = match sets {
            Ok(sets) => self.leaders.send(sets, &mut deadline),
            Err(error) => return log::error!("making messages: {}", error.chain()),
        };
        let is_refused = |partition: &i32| failures.iter().any(|(it, _)| it == partition);
        for (_, numbers) in self.pending.iter().filter(|(it, _)| !is_refused(it)) {
            self.ledger.written(numbers);
        }
        self.pending.retain(|partition, _| is_refused(partition));
        if let Some((_, failure)) = failures.first() {
            log::info!("writing again: {}", failure.reason);
            if let Err(error) = self.leaders.refresh(DELIVERY_TIMEOUT) {
                log::info!("looking for leaders: {}", error.chain());
            }
        }
    }
}

/// Builds a set of messages without keys.
pub(crate) fn message_set(
    mut builder: MessageSetBuilder,
    values: impl Iterator<Item = String>,
) -> Result<MessageSet, Error> {
    for (offset, value) in (0..).zip(values) {
        builder.message(offset, None, Some(value.as_bytes()))?;
    }
    builder.build()
}

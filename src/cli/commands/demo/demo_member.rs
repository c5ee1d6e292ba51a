//! A member of the group that only counts messages.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use console::style;
use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::net::BrokerAddress;
use kafka_zk_consumer::{
    BatchLimits, ConsumerConfig, ConsumerConfigBuilder, ConsumerConnector, MessageStream,
    StreamError,
};

use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::partition_list::numbers;
use crate::cli::commands::demo::report::Rebalance;
use crate::cli::commands::demo::transcript::Transcript;
use crate::cli::exit_error::ExitError;

pub(super) const GROUP: &str = "demo";

/// Longest wait for messages before the thread checks for the shutdown.
const SLICE: Duration = Duration::from_millis(50);

/// A connector with one stream, the thread that reads it, and the thread that reports its events.
pub(super) struct DemoMember {
    pub(super) name: String,
    pub(super) connector: ConsumerConnector,
    threads: Vec<JoinHandle<()>>,
}

impl DemoMember {
    /// Joins the group, and returns after the first rebalance.
    pub(super) fn join(
        name: String,
        zookeeper: &str,
        topic: &str,
        ledger: &Arc<Ledger>,
        transcript: &Arc<Transcript>,
    ) -> Result<Self, ExitError> {
        transcript.print(&format!("{name} joins the group"));
        let config = config(&name, zookeeper).build();
        let config = config.map_err(|error| ExitError::usage(&error))?;
        let connector = ConsumerConnector::connect(config)
            .map_err(|error| ExitError::runtime("connecting", &error))?;
        let mut member = Self {
            name,
            connector,
            threads: Vec::new(),
        };
        member.start_reporting(ledger, transcript)?;
        let streams = member.connector.create_message_streams([(topic, 1)]);
        let streams = streams.map_err(|error| ExitError::runtime("joining the group", &error))?;
        for stream in streams.into_values().flatten() {
            member.start_reading(stream, ledger)?;
        }
        Ok(member)
    }

    fn start_reporting(
        &mut self,
        ledger: &Arc<Ledger>,
        transcript: &Arc<Transcript>,
    ) -> Result<(), ExitError> {
        let mut reporter = Reporter {
            member: self.name.clone(),
            trigger: String::new(),
            brokers: HashMap::new(),
            ledger: Arc::clone(ledger),
            transcript: Arc::clone(transcript),
        };
        let events = self.connector.events();
        self.start("events", move || {
            events.for_each(|event| reporter.report(event))
        })
    }

    fn start_reading(
        &mut self,
        mut stream: MessageStream,
        ledger: &Arc<Ledger>,
    ) -> Result<(), ExitError> {
        let ledger = Arc::clone(ledger);
        self.start("stream", move || {
            while read_batch(&mut stream, SLICE.into(), &ledger) {}
        })
    }

    fn start(&mut self, what: &str, body: impl FnOnce() + Send + 'static) -> Result<(), ExitError> {
        let thread = thread::Builder::new()
            .name(format!("{}-{what}", self.name))
            .spawn(body)
            .map_err(|error| ExitError::runtime("starting a thread", &error))?;
        self.threads.push(thread);
        Ok(())
    }
}

impl Drop for DemoMember {
    /// Leaves the group after a last commit.
    fn drop(&mut self) {
        self.connector.shutdown();
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                log::error!("a thread of {} panicked", self.name);
            }
        }
    }
}

/// Returns a default configuration with shorter intervals, which suit a short demo.
pub(super) fn config(name: &str, zookeeper: &str) -> ConsumerConfigBuilder {
    ConsumerConfig::builder()
        .zookeeper_connect(zookeeper)
        .group_id(GROUP)
        .consumer_id(name)
        .client_id(name)
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .auto_commit_interval(Duration::from_secs(1))
        .rebalance_backoff(Duration::from_millis(250))
        // The demo stops streams on purpose, and a rebalance would wait 45 s for their messages.
        .drain_timeout(Duration::from_millis(250))
}

/// Records the next messages in the ledger. Returns `false` after the shutdown.
pub(super) fn read_batch(stream: &mut MessageStream, limits: BatchLimits, ledger: &Ledger) -> bool {
    let batch = match stream.next_batch(limits) {
        Ok(batch) => batch,
        Err(error @ StreamError::ThreadFailed { .. }) => {
            ledger.member_failed(error.to_string());
            None
        }
        // The ledger detects missing messages.
        Err(_) => Some(Vec::new()),
    };
    for message in batch.iter().flatten() {
        let number = message.value().and_then(parse);
        ledger.read(number, message.partition(), message.offset());
    }
    batch.is_some()
}

fn parse(value: &[u8]) -> Option<usize> {
    std::str::from_utf8(value).ok()?.parse().ok()
}

struct Reporter {
    member: String,
    trigger: String,
    brokers: HashMap<BrokerAddress, i32>,
    ledger: Arc<Ledger>,
    transcript: Arc<Transcript>,
}

impl Reporter {
    fn report(&mut self, event: Event) {
        if let Some(text) = self.describe(&event) {
            self.transcript.print(&format!("{} {text}", self.member));
        }
        match event {
            Event::RebalanceStarted { trigger } => self.trigger = trigger,
            Event::RebalanceFinished {
                generation,
                owned,
                took,
            } => self.ledger.rebalanced(Rebalance {
                member: self.member.clone(),
                generation,
                trigger: self.trigger.clone(),
                partitions: owned.len(),
                took,
            }),
            _ => {}
        }
    }

    /// Describes an event, without the name of the member. `None` for normal steps of a rebalance.
    fn describe(&mut self, event: &Event) -> Option<String> {
        match event {
            // Another member releases its partitions a moment later.
            Event::RebalanceAttemptFailed { .. }
            | Event::RebalanceStarted { .. }
            | Event::Registered { .. } => None,
            Event::RebalanceFinished { owned, .. } => Some(format!("owns {}", numbers(owned))),
            Event::FetchingFrom { broker, partitions } => {
                self.brokers.insert(broker.address.clone(), broker.id);
                let partitions = numbers(partitions);
                Some(format!("fetches {partitions} from broker {}", broker.id))
            }
            Event::FetchFailed {
                address,
                partitions,
                ..
            } => {
                let broker = self.brokers.get(address);
                let broker = broker.map_or_else(|| address.to_string(), i32::to_string);
                let partitions = numbers(partitions);
                let text = format!("lost broker {broker}, finds the new leader of {partitions}");
                Some(style(text).yellow().to_string())
            }
            event => Some(format!("reports: {event}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_zk_consumer::TopicPartition;

    #[test]
    fn describes_only_the_result_of_a_rebalance() {
        let waits = Event::RebalanceAttemptFailed {
            attempt: 1,
            reason: String::from("/consumers/demo/owners/demo/3 is owned by demo_member-1-0"),
        };
        let mut reporter = Reporter {
            member: String::from("member-1"),
            trigger: String::new(),
            brokers: HashMap::new(),
            ledger: Arc::default(),
            transcript: Arc::new(Transcript::new()),
        };
        assert_eq!(reporter.describe(&waits), None);
        let finished = Event::RebalanceFinished {
            generation: 1,
            owned: (3..6).map(|it| TopicPartition::new("demo", it)).collect(),
            took: Duration::from_millis(9),
        };
        assert_eq!(reporter.describe(&finished).unwrap(), "owns 3-5");
    }
}

//! Sends batches of lines until the input or the run ends.

use std::collections::{BTreeMap, HashSet};
use std::io::IsTerminal;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{io, iter};

use kafka_zk_consumer::net::{BrokerAddress, registered_brokers};
use kafka_zk_consumer::protocol::{MessageFormat, MessageSet, MessageSetBuilder, NewMessage};
use kafka_zk_consumer::{ConsumerConfig, Error, ErrorCode, GroupCoordination};

use crate::cli::commands::produce::input_message::InputMessage;
use crate::cli::commands::produce::lines::{LineBatches, NoLine};
use crate::cli::commands::produce::produce_settings::ProduceSettings;
use crate::cli::commands::produce::producer::{Producer, SendFailure, chain};
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::message_progress::MessageProgress;
use crate::cli::produce_arguments::ProduceArguments;
use crate::cli::status_line::print_status;

/// Maximum number of attempts to send a batch. They outlast the session of a killed broker.
const ATTEMPTS: usize = 60;

/// Maximum number of lookups of an unknown topic. Brokers since 2.8 report it as unknown while they create it.
const CREATION_ATTEMPTS: usize = 12;

const BACKOFF: Duration = Duration::from_millis(250);

/// Time limit for connecting to a broker that refuses the connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// Sends lines to the brokers.
struct Production<'a> {
    producer: Producer,
    arguments: &'a ProduceArguments,
    settings: &'a ProduceSettings,
    /// Number of messages without a key so far. It selects the partition of the next one.
    keyless: usize,
    /// The default partitioner has selected a partition.
    has_hashed: bool,
    /// A line has contained a timestamp.
    has_timestamps: bool,
    /// The warning about the version of the brokers was logged.
    has_warned: bool,
    produced: u64,
    progress: MessageProgress,
    ending: &'a Ending,
}

/// Writes the lines of standard input until it or the run ends.
pub(crate) fn produce(arguments: &ProduceArguments, ending: &Ending) -> Result<(), ExitError> {
    let settings = ProduceSettings::new(arguments)?;
    let key_separator = arguments.key_separator.as_deref();
    let format = arguments.console.format(key_separator, arguments.json)?;
    let config = &settings.config;
    let mut producer = Producer::new(&arguments.topic, brokers(config)?);
    producer.address_map = config.broker_address_map().clone();
    producer.security = config.security().clone();
    let mut production = Production {
        producer,
        arguments,
        settings: &settings,
        keyless: 0,
        has_hashed: false,
        has_timestamps: false,
        has_warned: false,
        produced: 0,
        // A bar would disturb the typing of lines.
        progress: MessageProgress::new(!io::stdin().is_terminal(), None),
        ending,
    };
    production.await_partitions(&arguments.topic)?;
    production.check_partition()?;
    if io::stdin().is_terminal() {
        print_status("kzc: type one message per line; Ctrl-D ends the input");
    }
    let mut batches = LineBatches::of_standard_input(format)?;
    ending.defer_signals();
    let result = production.run(&mut batches);
    print_status(&format!(
        "Produced a total of {} messages",
        production.produced
    ));
    result
}

fn brokers(config: &ConsumerConfig) -> Result<Vec<BrokerAddress>, ExitError> {
    let (GroupCoordination::ZooKeeper, Some(zookeeper)) =
        (config.group_coordination(), config.zookeeper_connect())
    else {
        return config
            .bootstrap_addresses()
            .map_err(|error| ExitError::usage(&error));
    };
    let brokers = registered_brokers(config).map_err(|error| ExitError::library(&error))?;
    if brokers.is_empty() {
        return Err(ExitError::Runtime(format!(
            "no usable broker is registered in zookeeper {zookeeper}"
        )));
    }
    Ok(brokers.into_iter().map(|broker| broker.address).collect())
}

/// Describes a missing topic. The brokers did not create it automatically.
fn no_such(topic: &str) -> ExitError {
    let in_dev_cluster = if cfg!(feature = "embedded") {
        format!(" (`kzc dev-cluster --topic {topic}:1` does)")
    } else {
        String::new()
    };
    ExitError::Runtime(format!(
        "topic {topic} does not exist: correct --topic, create the topic{in_dev_cluster}, or set \
         auto.create.topics.enable=true on the brokers"
    ))
}

fn is_refused(error: &Error) -> bool {
    match error {
        Error::Bootstrap { failures } => {
            failures.iter().any(is_refused) && failures.iter().all(Error::is_retriable)
        }
        Error::Broker { source, .. } => source.kind() == io::ErrorKind::ConnectionRefused,
        _ => false,
    }
}

impl Production<'_> {
    /// Waits until the topic has partitions, because brokers need time to create it.
    fn await_partitions(&mut self, topic: &str) -> Result<(), ExitError> {
        for attempt in 1..=ATTEMPTS {
            match self.request_leaders()? {
                None if !self.producer.partitions().is_empty() => return Ok(()),
                None | Some(ErrorCode::LeaderNotAvailable) => {}
                Some(ErrorCode::UnknownTopicOrPartition) if attempt < CREATION_ATTEMPTS => {}
                Some(ErrorCode::UnknownTopicOrPartition) => return Err(no_such(topic)),
                Some(code) => return Err(ExitError::Runtime(format!("topic {topic}: {code}"))),
            }
            if !self.ending.pause(BACKOFF) {
                break;
            }
        }
        Err(ExitError::Runtime(format!(
            "topic {topic} has no partitions"
        )))
    }

    /// Fails if the partition of `--partition` does not exist.
    fn check_partition(&self) -> Result<(), ExitError> {
        let (topic, partitions) = (&self.arguments.topic, self.producer.partitions());
        match (self.arguments.partition, partitions.last()) {
            (Some(number), Some(last)) if !partitions.contains(&number) => Err(ExitError::Usage(
                format!("{topic}/{number} does not exist; the last --partition is {last}"),
            )),
            _ => Ok(()),
        }
    }

    /// Requests the leaders. Retries a refused connection, because the broker can be about to start.
    fn request_leaders(&mut self) -> Result<Option<ErrorCode>, ExitError> {
        let deadline = Instant::now() + CONNECTION_TIMEOUT;
        let mut is_reported = false;
        loop {
            let error = match self.producer.refresh() {
                Ok(code) => return Ok(code),
                Err(error) => error,
            };
            let reason = format!("cannot find the leaders: {}", chain(&error));
            if !is_refused(&error) || Instant::now() > deadline {
                return Err(ExitError::Runtime(reason));
            }
            if !std::mem::replace(&mut is_reported, true) {
                log::warn!("{reason}; retrying");
            }
            self.ending.pause(BACKOFF);
        }
    }

    fn run(&mut self, batches: &mut LineBatches) -> Result<(), ExitError> {
        let mut is_last = false;
        loop {
            if !is_last && self.ending.is_due() {
                is_last = true;
                if !batches.release_held_lines() {
                    break;
                }
            }
            match batches.next() {
                Ok(batch) if !self.await_quota() => {
                    let text = format!(
                        "{} messages not appended: interrupted during the wait for a quota",
                        batch.len()
                    );
                    return Err(ExitError::Runtime(text));
                }
                Ok(batch) => self.send(batch)?,
                Err(NoLine::Timeout) => {}
                Err(NoLine::End) => break,
                Err(NoLine::Failed(failure)) => return Err(failure),
            }
        }
        Ok(())
    }

    /// Waits for the throttle time. Returns `false` after a signal, which would not end the wait of a request.
    fn await_quota(&self) -> bool {
        let time = self.producer.throttle_time();
        time.is_none_or(|time| self.ending.pause(time))
    }

    /// Sends a batch until all messages are acknowledged. Fails after a permanent error or too many attempts.
    fn send(&mut self, batch: Vec<InputMessage>) -> Result<(), ExitError> {
        let mut left = self.distribute(batch);
        // Maximum number of messages for each partition in one request.
        let mut most = usize::MAX;
        let mut attempt = 1;
        let mut reported = HashSet::new();
        while !left.is_empty() {
            let failures = self.send_once(&mut left, most)?;
            // Permanent errors have priority over retriable ones.
            let Some(failure) = failures.into_iter().min_by_key(|it| it.is_retriable) else {
                continue;
            };
            let sent = left.get(&failure.partition).map_or(0, Vec::len).min(most);
            if failure.is_too_large && sent > 1 {
                most = sent / 2;
                continue;
            }
            let is_last = attempt == ATTEMPTS || self.settings.retries == Some(attempt - 1);
            let is_hopeless = !failure.is_retriable || is_last;
            if is_hopeless || !self.ending.pause(BACKOFF) {
                let lost: usize = left.values().map(Vec::len).sum();
                let first = left.get(&failure.partition).and_then(|it| it.first());
                let line = first.filter(|_| failure.is_too_large);
                let line = line.map_or_else(String::new, |it| format!("line {}: ", it.line));
                let text = format!("{lost} messages not appended: {line}{}", failure.reason);
                return Err(ExitError::Runtime(text));
            }
            let refreshed = self.producer.refresh().err();
            let refreshed = refreshed.map(|it| format!("cannot find the leaders: {}", chain(&it)));
            let refused = format!("retrying: {}", failure.reason);
            for warning in iter::once(refused).chain(refreshed) {
                if !reported.contains(&warning) {
                    log::warn!("{warning}");
                    reported.insert(warning);
                }
            }
            attempt += 1;
        }
        Ok(())
    }

    /// Sends up to `most` messages of each partition, and removes acknowledged ones.
    fn send_once(
        &mut self,
        left: &mut BTreeMap<i32, Vec<InputMessage>>,
        most: usize,
    ) -> Result<Vec<SendFailure>, ExitError> {
        let sets = left
            .iter()
            .map(|(partition, lines)| {
                let lines = lines.get(..most).unwrap_or(lines);
                Ok((*partition, self.message_set(lines)?))
            })
            .collect::<Result<_, Error>>()
            .map_err(|error| ExitError::runtime("making messages", &error))?;
        let failures = self.producer.send(sets);
        self.warn_of_version();
        for (partition, lines) in left.iter_mut() {
            if failures.iter().all(|it| it.partition != *partition) {
                let appended = lines.drain(..most.min(lines.len())).len();
                let appended = u64::try_from(appended).unwrap_or(u64::MAX);
                self.produced += appended;
                self.progress.add(appended);
            }
        }
        left.retain(|_, lines| !lines.is_empty());
        Ok(failures)
    }

    fn distribute(&mut self, batch: Vec<InputMessage>) -> BTreeMap<i32, Vec<InputMessage>> {
        let partitions = self.producer.partitions();
        let partitioner = self.settings.partitioner;
        let mut distributed: BTreeMap<i32, Vec<InputMessage>> = BTreeMap::new();
        for message in batch {
            self.has_timestamps |= message.timestamp.is_some();
            let partition = match (self.arguments.partition, &message.key) {
                (Some(partition), _) => Some(partition),
                (None, Some(key)) => {
                    self.has_hashed |= partitioner.is_none();
                    partitioner.unwrap_or_default().select(key, &partitions)
                }
                (None, None) => {
                    let turn = self.keyless.checked_rem(partitions.len()).unwrap_or(0);
                    self.keyless = self.keyless.wrapping_add(1);
                    partitions.get(turn).copied()
                }
            };
            let partition = partition.unwrap_or(0);
            distributed.entry(partition).or_default().push(message);
        }
        distributed
    }

    /// Warns once if the version of the brokers does not suit the messages so far.
    fn warn_of_version(&mut self) {
        let warning = match self.producer.message_format() {
            Some(MessageFormat::V0) if self.has_timestamps => {
                "brokers before Kafka 0.10 cannot store timestamps; the messages are written without them"
            }
            Some(format) if format > MessageFormat::V0 && self.has_hashed => {
                "keys select their partitions as in Kafka 0.8; pass --partitioner murmur2 to match \
                 Java's producer, crc32 to match librdkafka, or hash-code to keep this"
            }
            _ => return,
        };
        if !std::mem::replace(&mut self.has_warned, true) {
            log::warn!("{warning}");
        }
    }

    /// Builds a message set in the latest format, which [`Producer`] converts for older brokers.
    fn message_set(&self, messages: &[InputMessage]) -> Result<MessageSet, Error> {
        let builder = match self.settings.codec {
            None => MessageSetBuilder::new(),
            Some(codec) => MessageSetBuilder::compressed(codec),
        };
        let mut builder = builder.in_format(MessageFormat::V2);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).ok();
        let now = now.and_then(|time| i64::try_from(time.as_millis()).ok());
        let mut headers = Vec::new();
        for (offset, message) in (0..).zip(messages) {
            let (own, common) = (message.headers.iter(), self.arguments.headers.iter());
            headers.clear();
            headers.extend(own.map(|(name, value)| (name.as_str(), value.as_deref())));
            headers.extend(common.map(|(name, value)| (name.as_str(), Some(value.as_bytes()))));
            let message = NewMessage {
                key: message.key.as_deref(),
                value: message.value.as_deref(),
                timestamp: message.timestamp.or(now),
                headers: &headers,
            };
            builder.add(offset, &message)?;
        }
        builder.build()
    }
}

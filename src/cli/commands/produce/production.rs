//! Sends batches of lines until the input or the run ends.

use std::io::IsTerminal;
use std::time::{Duration, Instant};
use std::{io, panic, thread};

use kafka_zk_consumer::for_kzc::{
    BatchFormat, GRANT_WRITE, MessageBatch, TopicLeaders, shell_option,
};
use kafka_zk_consumer::net::Partitioner;
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::MessageFormat;
use kafka_zk_consumer::{ConsumerConfig, Error};

use crate::cli::commands::produce::arguments::ProduceArguments;
use crate::cli::commands::produce::line_batch::LineBatch;
use crate::cli::commands::produce::line_format::LineFormat;
use crate::cli::commands::produce::line_sender::{CLIENT_ID, LineSender, with_options};
use crate::cli::commands::produce::lines::LineReader;
use crate::cli::commands::produce::produce_settings::{ProduceSettings, partitioner_of_class};
use crate::cli::commands::produce::standard_input::{has_unread_bytes, read_ahead};
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::terminal::message_progress::MessageProgress;
use crate::cli::terminal::status_line::print_status;

/// Time limit for connecting to a broker that refuses the connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(6);

/// Longest wait for the first line of a batch.
const SLICE: Duration = Duration::from_millis(100);

/// Time in which more lines can join the first one of a batch.
const LINGER: Duration = Duration::from_millis(2);

/// Longest wait for a line before checking whether the batch is due.
const POLL: Duration = Duration::from_millis(1);

/// Collects the next batch while another thread sends the current one.
struct Production<'a> {
    lines: LineReader,
    sender: LineSender<'a>,
    format: BatchFormat<'a>,
    /// The partition of all messages. `None` uses all partitions.
    partition: Option<i32>,
    keeps_partitions: bool,
}

/// Writes the lines of standard input until it or the run ends.
pub(crate) fn produce(arguments: &ProduceArguments, ending: &Ending) -> Result<(), ExitError> {
    let settings = ProduceSettings::new(arguments)?;
    let key_separator = arguments.key_separator.as_deref();
    let format = arguments.console.format(key_separator, arguments.json)?;
    let leaders = find_leaders(&settings.config, &arguments.topic, ending)?;
    check_partition(arguments, &leaders.partitions())?;
    let partitioner = choose_partitioner(arguments, &settings, &format, &leaders, ending)?;
    if io::stdin().is_terminal() {
        print_status("kzc: type one message per line; Ctrl-D ends the input");
    }
    // A bar would disturb the typing of lines.
    let progress = MessageProgress::new(!io::stdin().is_terminal(), None);
    let mut sender = LineSender::new(leaders, progress, ending);
    sender.batches.retries = settings.retries;
    let mut production = Production {
        lines: LineReader::new(read_ahead(ending.interruption())?, format),
        sender,
        format: BatchFormat {
            codec: settings.codec,
            partitioner,
            has_fixed_partitions: arguments.has_fixed_partitions(),
            headers: &arguments.headers,
        },
        partition: arguments.partition,
        keeps_partitions: arguments.keep_partitions,
    };
    ending.defer_signals();
    let result = production.run();
    let produced = production.sender.produced();
    print_status(&format!("Produced a total of {produced} messages"));
    // Last, because the exit discards what a writer adds to the pipe after this check.
    result.and_then(|()| check_rest(&production.lines))
}

/// Fails if a signal has left input unsent. Its writer may have committed it.
fn check_rest(lines: &LineReader) -> Result<(), ExitError> {
    match lines.stopped_at() {
        Some((line, has_part)) if has_part || has_unread_bytes() => Err(ExitError::Runtime(
            format!("interrupted by a signal: the input from line {line} on was not sent"),
        )),
        _ => Ok(()),
    }
}

impl<'a> Production<'a> {
    fn run(&mut self) -> Result<(), ExitError> {
        let mut batch = self.batch_after(0, 0);
        loop {
            if batch.is_empty() {
                if let Some(result) = self.lines.take_end() {
                    return result;
                }
                batch = self.batch_after(0, batch.messages.keyless_total());
                self.lines.fill(&mut batch, SLICE);
                let due = Instant::now() + LINGER;
                if !batch.is_empty() {
                    fill_until(&mut self.lines, &mut batch, || Instant::now() >= due);
                }
            }
            if !batch.is_empty() {
                batch = self.send(batch.messages)?;
            }
        }
    }

    /// Sends a batch, and returns the next one with the lines that have arrived in that time.
    fn send(&mut self, batch: MessageBatch<'a>) -> Result<LineBatch<'a>, ExitError> {
        let mut next = self.batch_after(batch.bytes(), batch.keyless_total());
        thread::scope(|scope| {
            let sending = thread::Builder::new()
                .name(String::from("sender"))
                .spawn_scoped(scope, || self.sender.send(batch))
                .map_err(|error| ExitError::runtime("starting a thread", &error))?;
            fill_until(&mut self.lines, &mut next, || sending.is_finished());
            if next.is_full() || self.lines.has_ended() {
                // The sender gets the same error, and reports it after the earlier lines.
                let _ = next.prepare();
            }
            sending.join().unwrap_or_else(|it| panic::resume_unwind(it))
        })?;
        Ok(next)
    }

    /// Starts the batch that follows `bytes` unsent ones.
    fn batch_after(&self, bytes: usize, keyless_before: usize) -> LineBatch<'a> {
        let batches = &self.sender.batches;
        let leaders = batches.leaders();
        let partitions = self
            .partition
            .map_or_else(|| leaders.partitions(), |it| vec![it]);
        let mut messages = MessageBatch::new(self.format, partitions, keyless_before);
        // Otherwise the sender would encode each prepared batch again while a partition lacks its leader.
        messages.set_partitions(leaders.partitions(), leaders.keyless_partitions());
        LineBatch::new(messages, batches.limits_after(bytes), self.keeps_partitions)
    }
}

/// Adds lines until the batch is full, the input ends, or the batch is due and no line is waiting.
fn fill_until(lines: &mut LineReader, batch: &mut LineBatch<'_>, is_due: impl Fn() -> bool) {
    lines.fill(batch, Duration::ZERO);
    while !batch.is_full() && !lines.has_ended() && !is_due() {
        lines.fill(batch, POLL);
    }
}

/// Describes a missing topic. The brokers did not create it automatically.
fn no_such(topic: &str) -> ExitError {
    let in_dev_cluster = if cfg!(feature = "embedded") {
        let option = shell_option("--topic", &format!("{topic}:1"));
        format!(" (`kzc dev-cluster {option}` does)")
    } else {
        String::new()
    };
    let topic = printable(topic);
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
        Error::Metadata { source, .. } => source.as_deref().is_some_and(is_refused),
        Error::Broker { source, .. } => source.kind() == io::ErrorKind::ConnectionRefused,
        _ => false,
    }
}

/// Connects, and waits until the topic has partitions.
fn find_leaders(
    config: &ConsumerConfig,
    topic: &str,
    ending: &Ending,
) -> Result<TopicLeaders, ExitError> {
    let mut leaders = retry_refused(ending, || TopicLeaders::connect(config, topic, CLIENT_ID))?;
    let name = printable(topic);
    let reason = match retry_refused(ending, || leaders.await_partitions())? {
        None => return Ok(leaders),
        Some(ErrorCode::UnknownTopicOrPartition) => return Err(no_such(topic)),
        Some(ErrorCode::LeaderNotAvailable) => format!("topic {name} has no partitions"),
        Some(code @ ErrorCode::TopicAuthorizationFailed) => {
            format!("topic {name}: {code}; {GRANT_WRITE}")
        }
        Some(code) => format!("topic {name}: {code}"),
    };
    Err(ExitError::Runtime(reason))
}

/// Fails if the partition of `--partition` does not exist.
fn check_partition(arguments: &ProduceArguments, partitions: &[i32]) -> Result<(), ExitError> {
    let topic = &arguments.topic;
    match (arguments.partition, partitions.last()) {
        (Some(number), Some(last)) if !partitions.contains(&number) => Err(ExitError::Usage(
            format!("{topic}/{number} does not exist; the last --partition is {last}"),
        )),
        _ => Ok(()),
    }
}

/// Returns the partitioner that the run names, or else the default for its brokers.
///
/// With another hash than the topic's other producers, a key loses its order, and a tombstone deletes nothing. Current
/// producers differ in their hash, so we fail if only a guess is left.
fn choose_partitioner(
    arguments: &ProduceArguments,
    settings: &ProduceSettings,
    format: &LineFormat,
    leaders: &TopicLeaders,
    ending: &Ending,
) -> Result<Partitioner, ExitError> {
    let mut class = settings.property_class.as_deref();
    if let Some(chosen) = settings.partitioner
        && (class.is_none() || arguments.partitioner.is_some())
    {
        return Ok(chosen);
    }
    let (has_keys, has_parse_key) = match format {
        LineFormat::Text(text) => (text.key_separator.is_some(), text.has_parse_key),
        LineFormat::Json => (true, false),
    };
    if !has_keys || arguments.has_fixed_partitions() {
        // No message needs the hash.
        return Ok(Partitioner::Murmur2);
    }
    let is_format_0 =
        retry_refused(ending, || leaders.request_message_format())? == MessageFormat::V0;
    if class.is_some() && has_parse_key && !is_format_0 {
        // As in Kafka: only the tool of 0.8 passes `--property` to its producer, so a later command line keeps its keys.
        log::warn!("property partitioner.class is ignored in --property; use --producer-property");
        class = None;
    }
    if let Some(chosen) = partitioner_of_class(class)?.or(settings.partitioner) {
        return Ok(chosen);
    }
    if is_format_0 {
        return Ok(Partitioner::HashCode);
    }
    if has_parse_key || leaders.partitions() == [0] {
        return Ok(Partitioner::Murmur2);
    }
    Err(ExitError::Usage(format!(
        "topic {} has several partitions, so keys need the hash of its other producers; pass --partitioner murmur2 \
         for Java's producer, crc32 for librdkafka or hash-code for Kafka 0.8, or pass {}",
        printable(&arguments.topic),
        if arguments.json {
            "--keep-partitions"
        } else {
            "--partition"
        }
    )))
}

/// Repeats `request` after a refused connection, because the broker can be about to start.
fn retry_refused<T>(
    ending: &Ending,
    request: impl FnMut() -> Result<T, Error>,
) -> Result<T, ExitError> {
    let retries = ending.retries(CONNECTION_TIMEOUT, None);
    let result = retries.run_while(request, |result| {
        result.as_ref().err().filter(|it| is_refused(it))
    });
    result.map_err(|error| match error {
        Error::InvalidConfig { .. } | Error::ZooKeeper { .. } | Error::MissingChroot { .. } => {
            ExitError::library(&error)
        }
        _ => {
            let cause = printable(&with_options(&error.chain()));
            ExitError::Runtime(format!("cannot find the leaders: {cause}"))
        }
    })
}

//! Prints the messages of all streams until the run ends.

use std::fs::File;
use std::io;
use std::io::IsTerminal;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_zk_consumer::{
    BatchLimits, ConsumerConfig, ConsumerConnector, GroupAdmin, Message, MessageStream,
    OnBadMessage, StreamError, TopicFilter, TopicPartition,
};
use parking_lot::Mutex;

use crate::cli::commands::consume::incomplete_report::incomplete_lines;
use crate::cli::commands::consume::output::Output;
use crate::cli::commands::consume::output_format::Record;
use crate::cli::consume_arguments::ConsumeArguments;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::files::ranges_file::{RangesFile, format_ranges};
use crate::cli::files::result_file::ResultFile;
use crate::cli::limits::{IdleTimeout, MessageLimit};
use crate::cli::message_progress::MessageProgress;
use crate::cli::printable::printable;
use crate::cli::session::Subscription;
use crate::cli::settings::Settings;
use crate::cli::status_line::print_status;
use crate::cli::{session, standard_output, start_position};

/// Maximum number of messages in a batch.
const BATCH: usize = 1_000;

/// State that the threads of all streams share.
struct Consumption<'a> {
    output: Output<File>,
    message_limit: MessageLimit,
    idle: IdleTimeout,
    on_bad_message: OnBadMessage,
    stop_at_end: bool,
    /// One error for each partition that was not read to its end.
    incomplete: Mutex<Vec<StreamError>>,
    /// Number of streams that have not ended. Not 0 before they exist.
    open_streams: AtomicUsize,
    is_output_closed: AtomicBool,
    ending: &'a Ending,
    progress: MessageProgress,
}

/// The file of `--ranges-out`.
struct RangesOut<'a> {
    path: &'a Path,
    file: ResultFile,
}

/// Prints messages until the run ends.
pub(crate) fn consume(arguments: &ConsumeArguments, ending: &Ending) -> Result<(), ExitError> {
    let output = standard_output::open()?;
    let settings = Settings::for_consume(arguments)?;
    let (console, config) = (&arguments.console, &settings.config);
    console.check((!settings.is_temporary).then(|| config.group_id()))?;
    let format = console.format(
        &arguments.common.properties,
        &arguments.print,
        arguments.json,
    )?;
    let subscription = subscription(arguments, config)?;
    let ranges_out = arguments.ranges_out.as_deref();
    let ranges_out = ranges_out.map(RangesOut::check).transpose()?;
    let consumption = Consumption {
        output: Output::new(output, format, config.on_bad_message()),
        message_limit: MessageLimit::new(arguments.max_messages.flatten()),
        idle: IdleTimeout::new(settings.config.consumer_timeout()),
        on_bad_message: settings.config.on_bad_message(),
        stop_at_end: settings.config.stop_at_end(),
        incomplete: Mutex::default(),
        open_streams: AtomicUsize::new(1),
        is_output_closed: AtomicBool::new(false),
        ending,
        // Messages on the terminal already show the progress.
        progress: MessageProgress::new(
            settings.config.stop_at_end() && !io::stdout().is_terminal(),
            arguments.max_messages.flatten(),
        ),
    };
    let mut reader = None;
    let join = |connector: &ConsumerConnector| {
        let streams = subscription.join(connector)?;
        start_position::seek(connector, arguments, settings.config.stop_at_time())?;
        reader = Some(connector.clone());
        consumption
            .open_streams
            .store(streams.len(), Ordering::Relaxed);
        Ok(streams)
    };
    let read = |_, stream: &mut MessageStream| consumption.read(stream);
    let mut result = session::run(&settings, join, ending, &consumption.progress, read)
        .and_then(|()| consumption.check_complete())
        .map_err(|failure| name_time_option(arguments, failure));
    if let (Some(ranges_out), Some(connector)) = (ranges_out, reader) {
        result = ranges_out.write(&connector, result);
    }
    let written = consumption.output.written();
    if result.is_ok() || written > 0 {
        if written == 0 && settings.starts_at_end(arguments) {
            print_status(
                "kzc: the run began after the newest message; --from-beginning reads the old ones",
            );
        }
        print_status(&format!("Processed a total of {written} messages"));
    }
    result
}

/// Replaces the key in an error of the library with the option that has set it.
fn name_time_option(arguments: &ConsumeArguments, failure: ExitError) -> ExitError {
    let named = |text: String| text.replace("configuration `stop.at.time`", "--until-time");
    match (arguments.until_time, failure) {
        (Some(_), ExitError::Usage(text)) => ExitError::Usage(named(text)),
        (Some(_), ExitError::Runtime(text)) => ExitError::Runtime(named(text)),
        (_, failure) => failure,
    }
}

/// Returns the topics, partition or ranges to read. Fails if a regular expression or the file is invalid.
fn subscription(
    arguments: &ConsumeArguments,
    config: &ConsumerConfig,
) -> Result<Subscription, ExitError> {
    let streams = arguments.common.streams;
    let topics = &arguments.topics;
    if let Some(path) = &topics.ranges {
        return Ok(Subscription::Ranges(RangesFile::read(path)?, streams));
    }
    let filter = match (&topics.whitelist, &topics.blacklist) {
        (Some(regex), _) => TopicFilter::whitelist(regex),
        (None, Some(regex)) => TopicFilter::blacklist(regex),
        (None, None) => return of_topic(arguments, config),
    };
    filter
        .map(|filter| Subscription::Filter(filter, streams))
        .map_err(|error| ExitError::usage(&error))
}

fn of_topic(
    arguments: &ConsumeArguments,
    config: &ConsumerConfig,
) -> Result<Subscription, ExitError> {
    let topic = arguments.topics.topic.clone().unwrap_or_default();
    if topic.contains([',', '|', '*']) {
        return Err(ExitError::Usage(format!(
            "invalid topic name `{}`: --topic takes one name; for several topics, pass --include",
            printable(&topic)
        )));
    }
    let streams = arguments.common.streams;
    Ok(match arguments.partition {
        Some(number) => Subscription::Partitions(vec![TopicPartition::new(topic, number)], 1),
        None if arguments.chooses_partitions() => {
            let logs = GroupAdmin::connect(config)?.topics(&[topic])?;
            Subscription::Partitions(logs.into_keys().collect(), streams)
        }
        None => Subscription::Topic(topic, streams),
    })
}

impl<'a> RangesOut<'a> {
    fn check(path: &'a Path) -> Result<Self, ExitError> {
        match ResultFile::check(path) {
            Ok(file) => Ok(Self { path, file }),
            Err(error) => Err(ExitError::Usage(Self::failure(path, &error))),
        }
    }

    /// Writes the ranges of a run with this result, and adds a failure to it.
    ///
    /// Keeps an earlier file if the run has failed without reading anything.
    fn write(
        self,
        connector: &ConsumerConnector,
        result: Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        let ranges = connector.ranges_read();
        if result.is_err() && ranges.is_empty() && self.file.exists() {
            return result;
        }
        let text = format_ranges(&ranges);
        let Err(error) = self.file.write(&text) else {
            return result;
        };
        // The group has moved, so these ranges cannot be found again.
        let failure = Self::failure(self.path, &error);
        let failure = format!("{failure}; the ranges are:\n{}", text.trim_end());
        Err(ExitError::Runtime(match result {
            Ok(()) => failure,
            Err(first) => format!("{}\n{failure}", first.text()),
        }))
    }

    fn failure(path: &Path, error: &io::Error) -> String {
        format!("cannot write --ranges-out {}: {error}", path.display())
    }
}

impl Consumption<'_> {
    /// Fails if a partition was not read to its end.
    fn check_complete(&self) -> Result<(), ExitError> {
        let mut incomplete = incomplete_lines(&self.incomplete.lock());
        if self.is_cut_short() {
            incomplete.push(String::from(if self.ending.is_interrupted() {
                "stopped before the end: interrupted by a signal"
            } else {
                "stopped before the end: timed out; raise --timeout-ms or consumer.timeout.ms"
            }));
        }
        if incomplete.is_empty() {
            Ok(())
        } else {
            Err(ExitError::Runtime(incomplete.join("\n")))
        }
    }

    /// Returns whether the run has ended before its job, except by a limit or a closed output.
    fn is_cut_short(&self) -> bool {
        self.stop_at_end
            && self.open_streams.load(Ordering::Relaxed) > 0
            && !self.message_limit.is_spent()
            && !self.is_output_closed.load(Ordering::Relaxed)
    }

    /// Returns whether the stream has ended.
    fn read(&self, stream: &mut MessageStream) -> bool {
        let mut piece = Vec::new();
        self.idle.restart();
        while !self.ending.is_due() {
            if self.message_limit.is_spent() {
                self.ending.end();
                break;
            }
            match stream.next_batch(self.limits()) {
                Ok(None) => {
                    self.open_streams.fetch_sub(1, Ordering::Relaxed);
                    return true;
                }
                Ok(Some(batch)) if batch.is_empty() => {
                    // No write detects a closed output while there are no messages.
                    if self.output.is_closed() {
                        self.end_output();
                    } else if self.idle.has_expired() {
                        self.ending.end();
                    }
                }
                Ok(Some(batch)) => {
                    let write = || self.deliver(stream, &batch, &mut piece);
                    self.idle.while_busy(write);
                }
                Err(error) => self.report(error),
            }
        }
        false
    }

    fn limits(&self) -> BatchLimits {
        BatchLimits {
            wait: self.idle.poll_interval(),
            messages: Some(self.message_limit.at_most(BATCH)),
            ..BatchLimits::default()
        }
    }

    /// Writes as much of the batch as the limit and the output allow, and returns the rest to its partitions.
    fn deliver(&self, stream: &mut MessageStream, batch: &[Message], piece: &mut Vec<u8>) {
        let granted = self.message_limit.claim(batch.len());
        let records = batch.iter().take(granted).map(Record::from);
        let (written, result) = self.output.write(records, piece);
        self.progress
            .add(u64::try_from(written).unwrap_or(u64::MAX));
        if let Some(rest @ [_, ..]) = batch.get(written..) {
            stream.put_back(rest);
            self.ending.end();
        }
        match result {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.end_output(),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                let text = format!("{error}; to skip bad messages, pass --skip-message-on-error");
                self.ending.fail(ExitError::Runtime(text));
            }
            Err(error) => self.ending.fail(standard_output::failure(&error)),
        }
    }

    /// Ends the run because standard output is closed.
    fn end_output(&self) {
        log::info!("standard output is closed");
        self.is_output_closed.store(true, Ordering::Relaxed);
        self.ending.end();
    }

    fn report(&self, error: StreamError) {
        match error {
            StreamError::Incomplete { .. } => {
                log::info!("{error}");
                self.incomplete.lock().push(error);
            }
            // The stream reads the other partitions, and reports this one at the end.
            _ if self.stop_at_end => {}
            StreamError::NoOffset { .. } => self.ending.fail(ExitError::stream(&error)),
            _ if self.on_bad_message == OnBadMessage::Fail => {
                self.ending.fail(ExitError::stream(&error));
            }
            // The library logs skipped messages.
            _ => {}
        }
    }
}

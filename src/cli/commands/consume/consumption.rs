//! Prints the messages of all streams until the run ends.

use std::fs::File;
use std::io;
use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_zk_consumer::{BatchLimits, Message, MessageStream, OnBadMessage, StreamError};
use parking_lot::Mutex;

use crate::cli::commands::consume::checkpoint::Checkpoint;
use crate::cli::commands::consume::incomplete_report::incomplete_lines;
use crate::cli::commands::consume::output::Output;
use crate::cli::commands::consume::output_format::Record;
use crate::cli::consume_arguments::ConsumeArguments;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::limits::{IdleTimeout, MessageLimit};
use crate::cli::message_progress::MessageProgress;
use crate::cli::settings::Settings;
use crate::cli::standard_output;

/// Maximum number of messages in a batch.
const BATCH: usize = 1_000;

/// State that the threads of all streams share.
pub(super) struct Consumption<'a> {
    output: &'a Output<File>,
    checkpoint: &'a Checkpoint,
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
    pub(super) progress: MessageProgress,
}

impl<'a> Consumption<'a> {
    pub(super) fn new(
        arguments: &ConsumeArguments,
        settings: &Settings,
        output: &'a Output<File>,
        checkpoint: &'a Checkpoint,
        ending: &'a Ending,
    ) -> Self {
        let (config, limit) = (&settings.config, arguments.max_messages.flatten());
        // Messages on the terminal already show the progress.
        let shows_progress = config.stop_at_end() && !io::stdout().is_terminal();
        Self {
            output,
            checkpoint,
            message_limit: MessageLimit::new(limit),
            idle: IdleTimeout::new(config.consumer_timeout()),
            on_bad_message: config.on_bad_message(),
            stop_at_end: config.stop_at_end(),
            incomplete: Mutex::default(),
            open_streams: AtomicUsize::new(1),
            is_output_closed: AtomicBool::new(false),
            ending,
            progress: MessageProgress::new(shows_progress && !arguments.quiet, limit),
        }
    }

    /// Records the number of streams, before they are read.
    pub(super) fn set_streams(&self, count: usize) {
        self.open_streams.store(count, Ordering::Relaxed);
    }

    /// Fails if a partition was not read to its end.
    pub(super) fn check_complete(&self) -> Result<(), ExitError> {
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

    /// Prints the messages of a stream until the run ends. Returns whether the stream has ended.
    pub(super) fn read(&self, stream: &mut MessageStream) -> bool {
        let has_ended = self.print_batches(stream);
        // The last commit has a time limit, which the sync of a large file would exceed.
        if let Err(failure) = self.checkpoint.sync() {
            self.ending.fail(failure);
        }
        has_ended
    }

    fn print_batches(&self, stream: &mut MessageStream) -> bool {
        let mut piece = Vec::new();
        self.idle.restart();
        while !self.ending.is_due() {
            if self.message_limit.is_spent() || self.checkpoint.has_failed() {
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

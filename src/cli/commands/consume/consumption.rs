//! Prints the messages of all streams until the run ends.

use std::fs::File;
use std::io;
use std::io::IsTerminal;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use kafka_zk_consumer::configuration::OnBadMessage;
use kafka_zk_consumer::monitoring::{Event, IncompleteReason};
use kafka_zk_consumer::{BatchLimits, ConsumerConnector, Message, MessageStream, StreamError};
use parking_lot::Mutex;

use crate::cli::commands::consume::incomplete_report::incomplete_lines;
use crate::cli::commands::consume::output::Output;
use crate::cli::commands::consume::output_pipe::{FIRST_BATCH, OutputPipe, PipeWait};
use crate::cli::commands::consume::output_sync::OutputSync;
use crate::cli::commands::consume::pipe_watch::while_watching;
use crate::cli::commands::consume::record::Record;
use crate::cli::commands::consume::summary::{RunEnd, RunSummary};
use crate::cli::commands::consume::timeout_check::{EXTRA_WAIT, TimeoutCheck};
use crate::cli::commands::consume::transaction_check::HidingTransaction;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::options::consume_arguments::ConsumeArguments;
use crate::cli::session::limits::{IdleTimeout, MessageLimit, batch_limits};
use crate::cli::settings::Settings;
use crate::cli::terminal::message_progress::MessageProgress;
use crate::cli::terminal::standard_output;

/// Maximum number of messages in a batch.
const BATCH: usize = 1_000;

/// The target of the library's log line for each batch.
const BATCH_LINE: &str = "kafka_zk_consumer::stream::message_stream";

const DROPPED_LINES: &str = "the reader of standard output has closed the pipe, and may have dropped lines; \
                             the run has refused its last commit; in place of `head`, pass --max-messages";

const ONLY_SHARE: &str = "printed only a share of the messages, because other members of the group own partitions, \
                          and a job without commits cannot wait for them; stop those members, \
                          or read all messages without the group";

/// State that the threads of all streams share.
pub(super) struct Consumption<'a> {
    output: &'a Output<File>,
    output_sync: &'a OutputSync,
    max_messages: Option<u64>,
    message_limit: MessageLimit,
    batch_size: usize,
    idle: IdleTimeout,
    on_bad_message: OnBadMessage,
    stop_at_end: bool,
    /// One error for each partition that was not read to its end.
    incomplete: Mutex<Vec<StreamError>>,
    /// Set once the streams exist.
    timeout_check: OnceLock<TimeoutCheck>,
    /// The lines of that check.
    unread_at_timeout: OnceLock<Vec<String>>,
    /// Number of streams that have not ended. Not 0 before they exist.
    open_streams: AtomicUsize,
    /// Whether the job has left partitions to other members.
    is_share: AtomicBool,
    /// The first reason, except the limit, for which a stream has ended the run.
    early_end: OnceLock<RunEnd>,
    ending: &'a Ending,
    pub(super) progress: MessageProgress,
}

impl<'a> Consumption<'a> {
    pub(super) fn new(
        arguments: &ConsumeArguments,
        settings: &Settings,
        output: &'a Output<File>,
        output_sync: &'a OutputSync,
        ending: &'a Ending,
    ) -> Self {
        let (config, limit) = (&settings.config, arguments.max_messages.flatten());
        // Messages on the terminal already show the progress.
        let shows_progress = config.stop_at_end() && !io::stdout().is_terminal();
        Self {
            output,
            output_sync,
            max_messages: limit,
            message_limit: MessageLimit::new(limit),
            batch_size: batch_size(settings),
            idle: IdleTimeout::new(config.consumer_timeout()),
            on_bad_message: config.on_bad_message(),
            stop_at_end: config.stop_at_end(),
            incomplete: Mutex::default(),
            timeout_check: OnceLock::new(),
            unread_at_timeout: OnceLock::new(),
            open_streams: AtomicUsize::new(1),
            is_share: AtomicBool::new(false),
            early_end: OnceLock::new(),
            ending,
            progress: MessageProgress::new(shows_progress && !arguments.quiet, limit),
        }
    }

    /// Records the number of streams and their check, before they are read.
    pub(super) fn set_streams(&self, count: usize, check: TimeoutCheck) {
        self.open_streams.store(count, Ordering::Relaxed);
        self.timeout_check.get_or_init(|| check);
    }

    /// Calls `run`, and warns if the reader of a group's pipe takes no lines during it.
    pub(super) fn watch_pipe<T>(&self, run: impl FnOnce() -> T) -> T {
        match self.pipe() {
            Some(pipe) => while_watching(pipe, || self.output.written(), run),
            None => run(),
        }
    }

    pub(super) fn on_event(&self, event: &Event) {
        if matches!(event, Event::OnlyShareRead { .. }) {
            self.is_share.store(true, Ordering::Relaxed);
        }
        // `check_complete` decides about a closed pipe, and names it as the cause.
        if self.pipe().is_some_and(OutputPipe::has_dropped_lines) {
            self.ending.waive_last_commit();
        }
    }

    /// Fails if a partition was not read to its end. `unread` are the errors after an early end of the run.
    pub(super) fn check_complete(&self, mut unread: Vec<StreamError>) -> Result<(), ExitError> {
        // The next run continues after these, but cannot find a loss that a commit has passed, or a deleted topic.
        unread.retain(|error| {
            matches!(
                error.incomplete_reason(),
                Some(IncompleteReason::MissingMessages | IncompleteReason::TopicDeleted)
            )
        });
        self.incomplete.lock().extend(unread);
        let mut incomplete = incomplete_lines(&self.incomplete.lock());
        incomplete.extend(self.unread_at_timeout.get().cloned().unwrap_or_default());
        let cause = match self.ended_by() {
            RunEnd::Signal => Some("interrupted by a signal"),
            RunEnd::Timeout => Some("timed out; raise --timeout-ms or consumer.timeout.ms"),
            RunEnd::End | RunEnd::Share | RunEnd::Limit | RunEnd::ClosedOutput | RunEnd::Error => {
                None
            }
        };
        let cause = cause.filter(|_| self.stop_at_end);
        incomplete.extend(cause.map(|cause| format!("stopped before the end: {cause}")));
        if self.ended_by() == RunEnd::Share {
            incomplete.push(ONLY_SHARE.into());
        }
        // Ctrl-C ends the reader too.
        if self.pipe().is_some_and(OutputPipe::has_dropped_lines) && !self.ending.is_interrupted() {
            incomplete.push(DROPPED_LINES.into());
        }
        if incomplete.is_empty() {
            Ok(())
        } else {
            Err(ExitError::Runtime(incomplete.join("\n")))
        }
    }

    /// Returns the results after the run. `connector` is `None` if it had no streams.
    pub(super) fn summary(&self, connector: Option<&ConsumerConnector>) -> RunSummary {
        let stats = connector.map(ConsumerConnector::stats).unwrap_or_default();
        let skips = self.on_bad_message != OnBadMessage::Fail;
        let lacks_end = |it: &StreamError| matches!(it, StreamError::Incomplete { end: None, .. });
        let has_ends = !self.incomplete.lock().iter().any(lacks_end);
        RunSummary {
            ended_by: self.ended_by(),
            messages: self.output.written() - self.output.skipped(),
            skipped: self.output.skipped() + if skips { stats.bad_messages } else { 0 },
            remaining: stats.remaining.filter(|_| has_ends),
            ranges: connector.map(|it| it.ranges_read()).unwrap_or_default(),
            incomplete: self.incomplete.lock().clone(),
        }
    }

    fn ended_by(&self) -> RunEnd {
        match self.early_end.get() {
            Some(end) => *end,
            None if self.is_share.load(Ordering::Relaxed) => RunEnd::Share,
            None if self.open_streams.load(Ordering::Relaxed) == 0 => RunEnd::End,
            None if self.message_limit.is_spent() => RunEnd::Limit,
            None if self.ending.is_interrupted() => RunEnd::Signal,
            None => RunEnd::Error,
        }
    }

    /// Prints the messages of a stream until the run ends. Returns whether the stream has ended.
    pub(super) fn read(&self, stream: &mut MessageStream) -> bool {
        let has_ended = self.print_batches(stream);
        // The last commit has a time limit, which the sync of a large file would exceed.
        if let Err(failure) = self.output_sync.sync() {
            self.fail(failure);
        }
        has_ended
    }

    fn print_batches(&self, stream: &mut MessageStream) -> bool {
        let mut piece = Vec::new();
        let mut batch_size = match self.pipe() {
            Some(_) => self.batch_size.min(FIRST_BATCH),
            None => self.batch_size,
        };
        self.idle.restart();
        while !self.message_limit.is_spent() {
            if self.ending.is_due() || self.output_sync.has_failed() {
                return false;
            }
            match stream.next_batch(self.limits(batch_size)) {
                Ok(None) => {
                    self.open_streams.fetch_sub(1, Ordering::Relaxed);
                    return true;
                }
                Ok(Some(batch)) if batch.is_empty() => {
                    // No write detects a closed output while there are no messages.
                    if self.output.is_closed() {
                        self.end_output();
                    } else if self.idle.has_expired() {
                        self.time_out();
                    }
                }
                Ok(Some(batch)) => {
                    let write = || self.deliver(stream, &batch, &mut piece);
                    self.idle.while_busy(write);
                    batch_size = batch_size.max(2 * batch.len()).min(self.batch_size);
                }
                Err(error) => self.report(error),
            }
        }
        self.ending.end();
        false
    }

    /// Ends the run at its timeout, unless it still waits for unread partitions.
    fn time_out(&self) {
        let Some(check) = self.timeout_check.get() else {
            return self.end(RunEnd::Timeout);
        };
        if self.stop_at_end {
            // A job fails at any timeout, which can come before the library warns of the transaction that it waits for.
            self.unread_at_timeout
                .get_or_init(|| check.awaited_transactions());
        } else {
            let mut unread = check.unread();
            let extra = if unread.fails_run() {
                EXTRA_WAIT
            } else {
                Duration::ZERO
            };
            // Another stream can have received messages during the check.
            if !self.idle.has_expired_for(extra) {
                return;
            }
            self.unread_at_timeout.get_or_init(|| {
                unread.transactions.iter().for_each(HidingTransaction::warn);
                unread.errors.extend(check.missing_topics());
                unread.into_lines()
            });
        }
        self.end(RunEnd::Timeout);
    }

    fn limits(&self, batch_size: usize) -> BatchLimits {
        let mut messages = batch_size;
        let remaining = self.message_limit.at_most(batch_size + 1);
        if remaining <= batch_size {
            // Request one message more than the limit allows, so that the stream passes the transaction markers after
            // our last one. A commit before a marker would fail the next job once that marker has expired.
            messages = remaining + 1;
        }
        batch_limits(messages, self.idle.poll_interval())
    }

    /// Writes as much of the batch as the limit and the output allow, and returns the rest to its partitions.
    fn deliver(&self, stream: &mut MessageStream, batch: &[Message], piece: &mut Vec<u8>) {
        let granted = self.message_limit.claim(batch.len());
        let granted = batch.get(..granted).unwrap_or(batch);
        let (delivered, result) = match self.pipe() {
            Some(pipe) => self.print_into_pipe(pipe, granted, piece),
            None => self.print(granted, piece),
        };
        if let Some(rest @ [_, ..]) = batch.get(delivered..) {
            stream.put_back(rest);
        }
        match result {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                if let Some(pipe) = self.pipe() {
                    pipe.set_refused();
                }
                self.end_output();
            }
            Err(error) if is_unprintable(&error) => {
                let text = format!(
                    "{error}; check the deserializer or formatter; to skip such messages, pass --skip-message-on-error"
                );
                self.fail(ExitError::Runtime(text));
            }
            Err(error) => self.fail(standard_output::failure(&error)),
        }
    }

    /// Returns the number of written messages, and the error that stopped the rest.
    fn print(&self, messages: &[Message], piece: &mut Vec<u8>) -> (usize, io::Result<()>) {
        let (written, result) = self.output.write(messages.iter().map(Record::from), piece);
        self.progress
            .add(u64::try_from(written).unwrap_or(u64::MAX));
        if let Some(pipe) = self.pipe()
            && self.max_messages == Some(self.output.written())
        {
            pipe.set_complete();
        }
        (written, result)
    }

    /// Writes the last line after the reader has taken the others. Returns how many messages a commit may cover.
    fn print_into_pipe(
        &self,
        pipe: &OutputPipe,
        messages: &[Message],
        piece: &mut Vec<u8>,
    ) -> (usize, io::Result<()>) {
        pipe.set_used();
        // A rebalance waits for our batch, so a slow reader would stop the whole group. The batch repeats instead.
        let must_stop =
            || self.ending.is_interrupted() || messages.iter().any(Message::is_revoking);
        let (others, last) = messages.split_at(self.output.last_line(messages));
        let mut written = 0;
        for part in [others, last].into_iter().filter(|it| !it.is_empty()) {
            let (count, result) = self.print(part, piece);
            written += count;
            match pipe.await_reader(must_stop) {
                Ok(PipeWait::Read) if result.is_ok() => {}
                // The line before an unprintable message was written alone, so the reader has finished the others.
                Ok(PipeWait::Read) if result.as_ref().is_err_and(is_unprintable) => {
                    return (written, result);
                }
                // After a failed write, the lines that have left the pipe can still be in the reader's buffer.
                Ok(PipeWait::Read) => return (0, result),
                Ok(PipeWait::Stopped) => {
                    // `--max-messages` has counted the whole batch, so the output must not lack its last line.
                    let (_, rest) = messages.split_at(written);
                    let result = result.and_then(|()| self.print(rest, piece).1);
                    // The lines that have left the pipe can still be in the reader's buffer, which Ctrl-C discards.
                    return (0, result);
                }
                Ok(PipeWait::Closed) => {
                    return (0, result.and(Err(io::ErrorKind::BrokenPipe.into())));
                }
                Err(error) => return (0, Err(error)),
            }
        }
        (written, Ok(()))
    }

    fn pipe(&self) -> Option<&OutputPipe> {
        self.output_sync.pipe.as_ref()
    }

    /// Ends the run because standard output is closed.
    fn end_output(&self) {
        log::info!("standard output is closed");
        // A signal to the whole pipeline also closes the output, and must not make a job succeed.
        self.end(if self.ending.is_interrupted() {
            RunEnd::Signal
        } else {
            RunEnd::ClosedOutput
        });
    }

    fn end(&self, end: RunEnd) {
        self.early_end.get_or_init(|| end);
        self.ending.end();
    }

    fn fail(&self, failure: ExitError) {
        self.ending.fail(failure);
        self.end(RunEnd::Error);
    }

    pub(super) fn report(&self, error: StreamError) {
        match error {
            StreamError::Incomplete { .. } => {
                log::info!("{error}");
                self.incomplete.lock().push(error);
            }
            StreamError::ThreadFailed { .. } | StreamError::TopicRecreated { .. } => {
                self.fail(ExitError::stream(&error))
            }
            // The stream reads the other partitions, and reports this one at the end.
            _ if self.stop_at_end => {}
            StreamError::NoOffset { .. } => self.fail(ExitError::stream(&error)),
            _ if self.on_bad_message == OnBadMessage::Fail => {
                self.fail(ExitError::stream(&error));
            }
            // The library logs skipped messages.
            _ => {}
        }
    }
}

fn is_unprintable(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}

/// Returns the maximum number of messages in a batch. `max.poll.records` lowers it only if the log shows the batches.
///
/// The key often comes from the file of an application with a slow handler, and its value would slow an export down.
fn batch_size(settings: &Settings) -> usize {
    let logs_batches = log::log_enabled!(target: BATCH_LINE, log::Level::Trace);
    match settings.max_poll_records {
        Some(limit) if logs_batches => limit.min(BATCH),
        _ => BATCH,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::arguments::{Arguments, Command};

    #[test]
    fn max_poll_records_does_not_limit_unlogged_batches() {
        let line = "kzc consume --zookeeper h:1 --topic t --property max.poll.records=1";
        let Command::Consume(arguments) = Arguments::parse_from(line.split(' ')).command else {
            panic!("{line}");
        };
        let settings = Settings::for_consume(&arguments).unwrap();
        assert_eq!(batch_size(&settings), BATCH);
    }
}

//! Moves the messages of one partition into receipts.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::time::Duration;

use kafka_zk_consumer::{
    BatchLimits, IncompleteReason, Message, MessageStream, OnBadMessage, StreamError,
};
use parking_lot::Mutex;

use crate::cli::commands::archive::advisory_lock::AdvisoryLock;
use crate::cli::commands::archive::chain::Chain;
use crate::cli::commands::archive::file_name::UNDATED;
use crate::cli::commands::archive::local_disk::LocalDisk;
use crate::cli::commands::archive::log_mark::{LastMessage, LogMark};
use crate::cli::commands::archive::receipt::Receipt;
use crate::cli::commands::archive::report::{LostRange, Totals};
use crate::cli::commands::archive::setback::Setback;
use crate::cli::commands::archive::source::RangeConnector;
use crate::cli::commands::archive::stage::{FileRules, Stage};
use crate::cli::commands::consume::record::Record;
use crate::cli::ending::Ending;
use crate::cli::limits::batch_limits;
use crate::cli::message_progress::MessageProgress;
use crate::cli::warning_kind::{WarningKind, warning};

pub(super) const BATCH: BatchLimits = batch_limits(2_000, Duration::from_millis(100));

/// The result of `next_batch`.
pub(super) type Polled = Result<Option<Vec<Message>>, StreamError>;

/// What a partition lacks.
#[derive(Debug)]
pub(super) struct Leg {
    /// The end of the archive.
    pub(super) start: i64,
    /// The offsets to fetch. They begin before `start` at the last archived message, or after it if some have expired.
    pub(super) range: Range<i64>,
    pub(super) log: LogMark,
    /// The time without messages after which other partitions go first.
    pub(super) grace: Duration,
}

/// What all transfers of a run share.
pub(super) struct TransferContext<'a> {
    pub(super) rules: FileRules,
    pub(super) on_bad_message: OnBadMessage,
    pub(super) ending: &'a Ending,
    pub(super) progress: &'a MessageProgress,
    pub(super) totals: &'a Mutex<Totals>,
    /// The topics whose messages without a day have caused a warning.
    pub(super) undated: Mutex<BTreeSet<String>>,
}

/// Why a transfer has stopped before its end, and whether its staged messages may be committed.
enum EarlyEnd {
    Keep(Setback),
    Discard(Setback),
}

pub(super) struct Transfer<'a> {
    context: &'a TransferContext<'a>,
    connector: &'a RangeConnector<'a>,
    chain: &'a mut Chain<LocalDisk>,
    lock: AdvisoryLock,
    stage: Stage<LocalDisk>,
    /// The last message of the stage.
    last: Option<Message>,
    /// Whether the stream has skipped a bad message after it.
    has_skipped: bool,
}

impl<'a> Transfer<'a> {
    pub(super) fn new(
        context: &'a TransferContext<'a>,
        connector: &'a RangeConnector<'a>,
        chain: &'a mut Chain<LocalDisk>,
        lock: AdvisoryLock,
        leg: &Leg,
    ) -> Self {
        let mut stage = Stage::new(chain, context.rules, leg.start, leg.log.clone());
        stage.lose_until(leg.range.start);
        Self {
            context,
            connector,
            chain,
            lock,
            stage,
            last: None,
            has_skipped: false,
        }
    }

    /// Archives `first` and the rest of `stream`, which is `None` if all messages have expired.
    pub(super) fn run(
        mut self,
        stream: Option<&mut MessageStream>,
        first: Polled,
        leg: &Leg,
    ) -> Result<(), Setback> {
        let read = stream.map_or(Ok(()), |it| self.read(it, first, leg.grace));
        let end = leg.range.end;
        let Receipt {
            start, end: staged, ..
        } = self.stage.receipt;
        let result = match read {
            Ok(()) if self.connector.has_identity(self.chain.partition.topic()) => self.cut(end),
            // Without an identity of the topic, the stream cannot notice a wiped cluster.
            Ok(()) => self.confirm().and_then(|()| self.cut(end)),
            Err(EarlyEnd::Keep(setback)) if staged > start => {
                let cut = self.confirm().and_then(|()| self.cut(staged));
                cut.and(Err(setback))
            }
            Err(EarlyEnd::Keep(setback) | EarlyEnd::Discard(setback)) => Err(setback),
        };
        self.stage.discard(self.chain);
        result
    }

    fn read(
        &mut self,
        stream: &mut MessageStream,
        first: Polled,
        grace: Duration,
    ) -> Result<(), EarlyEnd> {
        let (mut first, mut silence) = (Some(first), Duration::ZERO);
        while !self.context.ending.is_due() {
            match first.take().unwrap_or_else(|| stream.next_batch(BATCH)) {
                Ok(None) => return Ok(()),
                Ok(Some(batch)) if batch.is_empty() => {
                    silence += BATCH.wait;
                    if silence >= grace {
                        return Err(EarlyEnd::Keep(Setback::Silent));
                    }
                }
                Ok(Some(batch)) => {
                    silence = Duration::ZERO;
                    self.context.progress.add(batch.len() as u64);
                    let taken = batch.into_iter().try_for_each(|it| self.take(it));
                    taken.map_err(EarlyEnd::Discard)?;
                    self.lock.show(self.chain.count(), self.stage.receipt.end);
                }
                Err(
                    error @ (StreamError::Incomplete { .. } | StreamError::ThreadFailed { .. }),
                ) => return Err(self.stopped(&error)),
                Err(StreamError::Corrupt { .. } | StreamError::TooLarge { .. }) => {
                    self.has_skipped |= self.context.on_bad_message == OnBadMessage::Skip;
                }
                // `Incomplete` follows.
                Err(_) => {}
            }
        }
        Err(EarlyEnd::Keep(Setback::Postponed))
    }

    /// Keeps the staged messages unless the log was truncated, because newer messages can then have their offsets.
    fn stopped(&self, error: &StreamError) -> EarlyEnd {
        let (partition, end) = (&self.chain.partition, self.stage.receipt.end);
        match incomplete(error) {
            Setback::Changed(reason) if !self.connector.has_expired(partition, end) => {
                EarlyEnd::Discard(self.confirm().err().unwrap_or(Setback::Failed(reason)))
            }
            setback => EarlyEnd::Keep(setback),
        }
    }

    /// Checks that the topic is still the same, which a stream does only at its end.
    fn confirm(&self) -> Result<(), Setback> {
        let topic = self.chain.partition.topic();
        self.connector
            .check_same_topics(&[topic.to_owned()])
            .map_err(|it| it.setback)
    }

    fn take(&mut self, message: Message) -> Result<(), Setback> {
        let receipt = &mut self.stage.receipt;
        if message.offset() < receipt.start {
            return receipt.log.check(&message);
        }
        self.pass_skipped(message.offset());
        let record = Record::from(&message);
        if !self.stage.has_room() {
            self.confirm()?;
            self.cut(message.offset())?;
        }
        let appended = self.stage.append(self.chain, &record);
        appended.map_err(|error| self.setback(error))?;
        self.last = Some(message);
        Ok(())
    }

    fn pass_skipped(&mut self, offset: i64) {
        if self.has_skipped && self.stage.receipt.end < offset {
            self.stage.lose_until(offset);
            self.last = None;
        }
        self.has_skipped = false;
    }

    /// Commits and publishes the stage with this `end`, and begins the next one.
    fn cut(&mut self, end: i64) -> Result<(), Setback> {
        self.pass_skipped(end);
        let receipt = &mut self.stage.receipt;
        receipt.log.require_proof()?;
        receipt.end = end;
        if let Some(last) = self.last.take() {
            receipt.log.last_message = Some(LastMessage::of(&last));
        }
        let committed = self.stage.commit(self.chain);
        let has_won = committed.map_err(|error| self.setback(error))?;
        if has_won {
            self.report_commit();
        }
        self.chain.finish()?;
        if !has_won {
            return Err(Setback::OtherWorker);
        }
        self.lock.show(self.chain.count(), end);
        let log = self.stage.receipt.log.clone();
        self.stage = Stage::new(self.chain, self.context.rules, end, log);
        Ok(())
    }

    fn report_commit(&self) {
        let receipt = &self.stage.receipt;
        let mut totals = self.context.totals.lock();
        totals.add(receipt);
        totals.base64_values += self.stage.base64_values;
        drop(totals);
        for range in &receipt.lost {
            log::error!("{}", LostRange::new(&self.chain.partition, range));
        }
        let topic = &receipt.topic;
        if self.stage.has_undated() && self.context.undated.lock().insert(topic.clone()) {
            warning!(
                WarningKind::Content,
                "topic {topic} has messages without a usable timestamp, which --by-day stores in {topic}/{UNDATED}/; \
                 timestamps need the message format of Kafka 0.10"
            );
        }
    }

    /// A worker that was first deletes the staged files of the others, which NFS reports as an error.
    fn setback(&self, error: io::Error) -> Setback {
        if self.chain.is_overtaken() {
            return Setback::OtherWorker;
        }
        match error.kind() {
            // A starting worker has not seen our lock, and has evicted the files.
            ErrorKind::AlreadyExists | ErrorKind::StaleNetworkFileHandle => {
                Setback::Changed(error.to_string())
            }
            _ => error.into(),
        }
    }
}

/// Converts the error with which a stream has ended.
pub(super) fn incomplete(error: &StreamError) -> Setback {
    let reason = match error {
        StreamError::Incomplete { reason, .. } => reason.clone(),
        error => error.to_string(),
    };
    match error.incomplete_reason() {
        Some(IncompleteReason::MissingMessages) => Setback::Changed(reason),
        Some(IncompleteReason::Stalled) => Setback::TimedOut(reason),
        Some(IncompleteReason::BadMessage) => Setback::Failed(format!(
            "{reason}; raise the limit if the error above names one; to record it as lost, pass --property on.bad.message=skip"
        )),
        _ => Setback::Failed(reason),
    }
}

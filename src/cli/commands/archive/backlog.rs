//! A partition that a run has not finished.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use kafka_zk_consumer::TopicPartition;

use crate::cli::commands::archive::advisory_lock::{
    AdvisoryLock, least_receipts, sign_of_progress,
};
use crate::cli::commands::archive::chain::Chain;
use crate::cli::commands::archive::local_disk::LocalDisk;
use crate::cli::commands::archive::report::{ArchivePosition, LostRange, RunReport};
use crate::cli::terminal_log::warn_once_for_topic;
use crate::cli::warning_kind::{WarningKind, warning};

#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) chain: Chain<LocalDisk>,
    /// The log when the run has first found it. Its end is the goal.
    first_log: Option<LogExtent>,
    /// The position before the first receipt.
    pub(super) start: Option<i64>,
    /// The number of receipts when the run started.
    earlier: u64,
    /// The last sign of the worker that has the lock, and when it appeared.
    sign: Option<(String, Instant)>,
    ignores_lock: bool,
    /// The number of attempts that have ended with `Setback::Silent`.
    pub(super) silences: u32,
    /// The first of the failed requests for the log since the last good one.
    pub(super) unreachable_since: Option<Instant>,
    /// A number of receipts, and the failed attempts since there are that many.
    attempts: (u64, u32),
}

/// The offsets that a log has.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogExtent {
    pub(super) start: i64,
    /// With `read_committed`, the first open transaction.
    pub(super) end: i64,
    pub(super) high_watermark: i64,
}

impl Backlog {
    /// Reads the receipts, and writes nothing.
    pub(super) fn open(root: &Path, partition: TopicPartition) -> io::Result<Self> {
        let mut backlog = Self {
            chain: Chain::new(LocalDisk, root, partition),
            first_log: None,
            start: None,
            earlier: 0,
            sign: None,
            ignores_lock: false,
            silences: 0,
            unreachable_since: None,
            attempts: (0, 0),
        };
        backlog.refresh()?;
        backlog.earlier = backlog.chain.count();
        Ok(backlog)
    }

    pub(super) fn refresh(&mut self) -> io::Result<()> {
        self.chain.refresh(least_receipts(&self.chain.folder()))
    }

    pub(super) fn partition(&self) -> &TopicPartition {
        &self.chain.partition
    }

    /// Returns the offset at which the archive continues.
    pub(super) fn position(&self) -> Option<i64> {
        self.chain.last().map(|it| it.end).or(self.start)
    }

    pub(super) fn has_reached(&self, log: Option<&LogExtent>) -> bool {
        log.is_some_and(|it| self.position() == Some(it.end))
    }

    pub(super) fn goal(&self) -> i64 {
        self.first_log.map_or(0, |it| it.end)
    }

    /// Records a response of the leader. The first one sets the goal.
    pub(super) fn on_log(&mut self, log: LogExtent) {
        self.unreachable_since = None;
        self.first_log.get_or_insert(log);
    }

    /// Records a failed request for the log. Returns whether they have failed for less than `patience`.
    pub(super) fn may_await_leader(&mut self, patience: Duration) -> bool {
        let since = self.unreachable_since;
        self.unreachable_since.get_or_insert_with(Instant::now);
        since.is_none_or(|it| it.elapsed() < patience)
    }

    /// Returns `None` if another worker has the lock.
    pub(super) fn lock(&self) -> Option<AdvisoryLock> {
        let lock = AdvisoryLock::request(&self.chain.folder());
        Some(lock).filter(|it| self.ignores_lock || !it.is_busy)
    }

    /// Whether the lock is free, or its owner has shown no progress for `patience`.
    pub(super) fn is_available(&mut self, patience: Duration) -> bool {
        if self.lock().is_some() {
            return true;
        }
        let sign = sign_of_progress(&self.chain.folder());
        let unchanged = self.sign.take().filter(|(it, _)| *it == sign);
        let (_, since) = self
            .sign
            .insert(unchanged.unwrap_or((sign, Instant::now())));
        self.ignores_lock = since.elapsed() >= patience;
        if self.ignores_lock {
            let partition = self.partition();
            warning!(
                WarningKind::Retry,
                "taking over {partition}: its worker made no progress within stop.wait.ms"
            );
        }
        self.ignores_lock
    }

    /// Counts a failed attempt. Returns whether fewer than `most` have failed since the last receipt.
    pub(super) fn may_retry(&mut self, most: u32) -> bool {
        let (receipts, (before, count)) = (self.chain.count(), self.attempts);
        self.attempts = (receipts, if receipts == before { count + 1 } else { 1 });
        self.attempts.1 < most
    }

    /// Reports the position, the losses and the error of a partition that the run leaves.
    pub(super) fn close(&self, error: Option<String>, report: &mut RunReport) {
        self.warn_of_transaction();
        let (partition, losses) = (self.partition(), self.chain.losses(self.earlier));
        for receipt in losses.iter().flatten() {
            for lost in receipt.lost.iter().map(|it| LostRange::new(partition, it)) {
                if receipt.number < self.earlier {
                    log::error!("{lost}, as an unfinished run has recorded");
                }
                report.lost.push(lost);
            }
            report.reminders.push(self.chain.reminder(receipt));
        }
        let position = ArchivePosition {
            position: self.position(),
            stable_end: self.first_log.map(|it| it.end),
            log_end: self.first_log.map(|it| it.high_watermark),
            last_timestamp: self
                .chain
                .last()
                .and_then(|it| it.log.last_message?.timestamp),
        };
        report.positions.insert(partition.clone(), position);
        let error = error.or(losses.err().map(|it| it.to_string()));
        report
            .errors
            .extend(error.map(|text| format!("{partition}: {text}")));
    }

    fn warn_of_transaction(&self) {
        let is_blocked = |it: &LogExtent| it.end < it.high_watermark && self.has_reached(Some(it));
        let Some(log) = self.first_log.filter(is_blocked) else {
            return;
        };
        let text = format!(
            "{} is archived up to offset {} instead of {}, because a transaction is open; \
             a later run continues there, once its producer has committed or aborted it",
            self.partition(),
            log.end,
            log.high_watermark
        );
        let added = self.chain.last().filter(|it| it.number >= self.earlier);
        let is_stuck = added.is_none_or(|it| it.files.is_empty());
        warn_once_for_topic(
            self.partition(),
            WarningKind::OpenTransaction { is_stuck },
            &text,
        );
    }
}

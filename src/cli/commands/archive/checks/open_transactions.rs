//! Fails a run whose archive cannot pass a hanging transaction.
//!
//! A run ends at the first open transaction of a partition, and the next run continues there. If the transaction
//! hangs, each later run would store nothing and succeed. As in a job, a transaction only *seems* to hang by its
//! timestamp, so the run fails only if the same one is still open after `stop.wait.ms`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::for_kzc::HIDES_MESSAGES;

use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::source::Source;
use crate::cli::ending::Ending;

/// The transactions at which the finished partitions of a run have ended.
#[derive(Default)]
pub(crate) struct OpenTransactions {
    /// From the first message of each transaction to the end of its log.
    hidden: BTreeMap<TopicPartition, Range<i64>>,
    /// The positions of the archive before this run.
    stored: BTreeMap<TopicPartition, i64>,
    /// When the last of them was added.
    since: Option<Instant>,
}

impl OpenTransactions {
    /// Records the transaction at which a finished partition has ended, if there is one.
    pub(crate) fn add(&mut self, backlog: &Backlog) {
        let Some(hidden) = backlog.hidden_offsets() else {
            return;
        };
        let partition = backlog.partition();
        self.hidden.insert(partition.clone(), hidden);
        if let Some(position) = backlog.first_position {
            self.stored.insert(partition.clone(), position);
        }
        self.since = Some(Instant::now());
    }

    /// Waits for the transactions that seem to hang. Returns an error for each that stays open, or `None` at a signal.
    pub(crate) fn await_suspects(
        self,
        source: &Source<'_>,
        ending: &Ending,
    ) -> Option<Vec<String>> {
        let Some(since) = self.since else {
            return Some(Vec::new());
        };
        let mut suspects = source.suspect_transactions(self.hidden, &self.stored)?;
        while !suspects.is_empty() && since.elapsed() < source.config.stop_wait() {
            if !ending.pause(source.config.refresh_leader_backoff()) {
                return None;
            }
            let logs = source.extents(suspects.keys());
            suspects
                .retain(|partition, offset| logs.get(partition).is_none_or(|it| it.end <= *offset));
        }
        let to_error = |(partition, offset)| {
            format!(
                "{partition}: the transaction at offset {offset} is still open after stop.wait.ms, and \
                 {HIDES_MESSAGES}; otherwise raise stop.wait.ms"
            )
        };
        Some(suspects.into_iter().map(to_error).collect())
    }
}

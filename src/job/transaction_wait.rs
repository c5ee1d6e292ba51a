//! Waits for the transactions that are open at the start of a run which no later run continues.
//!
//! With `read_committed`, an open transaction hides all messages from its first one on, also those of other producers.
//! Suppose it begins at offset 40, and the log ends at 50. A group's job can end at 40, because its next run reads the
//! rest. A scan would succeed without ten messages, so it waits until the *stable* end of the log has reached 50.

use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel::{self, ReadCommitted, ReadUncommitted};
use crate::error::Error;
use crate::job::log_ends::{JobLogs, LogEnds};
use crate::net::{OffsetMap, PartitionResults};
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;

/// Pause between two lookups while a transaction is open.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Length of a wait that is reported. Most transactions end sooner.
const SLOW_WAIT: Duration = Duration::from_secs(1);

/// One wait for the transactions of any number of partitions.
pub(super) struct TransactionWait {
    /// `stop.wait.ms`.
    timeout: Duration,
    since: Option<Instant>,
    is_reported: bool,
}

impl TransactionWait {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            since: None,
            is_reported: false,
        }
    }

    /// Waits until no transaction is open before the limits of `ends`. Records the partitions whose lookups fail there.
    ///
    /// Later transactions are not awaited, because one may always be open.
    pub(super) fn until_stable(
        mut self,
        logs: &dyn JobLogs,
        ends: &mut PartitionResults<LogEnds>,
        stop: &StopSignal,
    ) -> Result<(), Error> {
        let mut pending = Vec::from_iter(ends.found.keys().cloned());
        loop {
            let mut open = request_ends(logs, &pending, ReadCommitted, ends, stop)?;
            open.retain(|name, stable| ends.found.get(name).is_some_and(|it| *stable < it.limit));
            // After an election, the whole log can end before the limit. The fetcher reports that with its true cause.
            pending = open.keys().cloned().collect();
            let watermarks = request_ends(logs, &pending, ReadUncommitted, ends, stop)?;
            open.retain(|name, stable| watermarks.get(name).is_some_and(|it| *stable < *it));
            let Some((partition, offset)) = open.first_key_value() else {
                return Ok(());
            };
            self.pause(partition, *offset, stop)?;
            pending = open.into_keys().collect();
        }
    }

    /// Pauses because the transaction at `offset` is still open. Warns once of a slow wait, and fails at the timeout.
    pub(super) fn pause(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        stop: &StopSignal,
    ) -> Result<(), Error> {
        let waited = sync::now() - *self.since.get_or_insert_with(sync::now);
        if waited >= self.timeout {
            return Err(Error::OpenTransaction {
                topic_partition: partition.clone(),
                offset,
            });
        }
        if waited >= SLOW_WAIT && !self.is_reported {
            self.is_reported = true;
            log::warn!(
                "waiting up to stop.wait.ms for the open transaction at offset {offset} of {partition}"
            );
        }
        if !stop.wait(POLL_INTERVAL) {
            return Err(Error::Closed);
        }
        Ok(())
    }
}

/// Returns the present ends of `partitions`, and moves those whose lookups fail to the failures of `ends`.
fn request_ends(
    logs: &dyn JobLogs,
    partitions: &[TopicPartition],
    isolation: IsolationLevel,
    ends: &mut PartitionResults<LogEnds>,
    stop: &StopSignal,
) -> Result<OffsetMap, Error> {
    let results = logs.offsets(partitions, OffsetTime::Latest, isolation, stop)?;
    for partition in results.failed.iter().flat_map(|(failed, _)| failed) {
        ends.found.remove(partition);
    }
    ends.failed.extend(results.failed);
    Ok(results.found)
}

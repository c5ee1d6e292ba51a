//! Waits for the transactions that are open at the start of a run which no later run continues.
//!
//! With `read_committed`, an open transaction hides all messages from its first one on, also those of other producers.
//! Suppose it begins at offset 40, and the log ends at 50. A group's job can end at 40, because its next run reads the
//! rest. A scan would succeed without ten messages, so it waits until the *stable* end of the log has reached 50.
//!
//! A window or a range waits here, before its first message. Any other run reads up to 40 first, and then stalls.

use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::sync;
use crate::thread::StopSignal;

/// Pause between two lookups while a transaction is open.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Length of a wait that is reported. Most transactions end sooner.
const SLOW_WAIT: Duration = Duration::from_secs(1);

/// One wait for the transactions of any number of partitions.
pub(crate) struct TransactionWait {
    /// `stop.wait.ms`.
    timeout: Duration,
    since: Option<Instant>,
    is_reported: bool,
}

impl TransactionWait {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            since: None,
            is_reported: false,
        }
    }

    /// Pauses because the transaction at `offset` is still open. Fails at the timeout.
    pub(crate) fn pause(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        stop: &StopSignal,
    ) -> Result<(), Error> {
        if self.on_open(partition, offset) >= self.timeout {
            return Err(Error::OpenTransaction {
                topic_partition: partition.clone(),
                offset,
            });
        }
        if !stop.wait(POLL_INTERVAL) {
            return Err(Error::Closed);
        }
        Ok(())
    }

    /// Records that the transaction at `offset` is still open, and warns once of a slow wait. Returns its length.
    pub(in crate::job) fn on_open(&mut self, partition: &TopicPartition, offset: i64) -> Duration {
        let waited = sync::now() - *self.since.get_or_insert_with(sync::now);
        if (SLOW_WAIT..self.timeout).contains(&waited) && !self.is_reported {
            self.is_reported = true;
            warn!(
                "waiting up to stop.wait.ms for the open transaction at offset {offset} of {partition}"
            );
        }
        waited
    }
}

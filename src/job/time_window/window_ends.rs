//! Finds where a job with `stop.at.time` ends.
//!
//! The job's *window* ends at the first message at or after that time, or else at the end of the readable log.
//!
//! With `read_committed`, an open transaction can hide a part of the window. For example, the transaction begins at
//! offset 40, and the high watermark is 50, so the lookup returns 40. If a message from 40 to 49 is older than the
//! time, we repeat the lookup until no such message is hidden.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::error::Error;
use crate::job::ends::transaction_wait::TransactionWait;
use crate::job::time_window::time_warnings::TimeWarnings;
use crate::net::{
    FoundOffset, LeaderRequests, OffsetMap, PartitionResults, SimpleConsumer, TimeBound, TimeLookup,
};
use crate::protocol::OffsetTime;

type Ends = BTreeMap<TopicPartition, WindowEnd>;

/// The ends of one job's time window.
pub(crate) struct WindowEnds {
    config: Arc<ConsumerConfig>,
    warnings: Arc<TimeWarnings>,
    /// Whether an open transaction can hide a part of the window.
    awaits_transactions: bool,
    /// Where the searches of a scan with a checkpoint begin. An earlier scan has read the messages before, so one of
    /// them must not end the window, however late its timestamp is.
    starts: OffsetMap,
    /// The results of the last `find`. A job requests its ends twice, and should not search the logs twice.
    known: Mutex<Ends>,
}

#[derive(Clone, Copy)]
struct WindowEnd {
    found: FoundOffset,
    /// The high watermark at the first lookup. Later transactions are not awaited, because one may always be open.
    first_watermark: Option<i64>,
    /// Whether an open transaction hides messages of the window.
    has_hidden_messages: bool,
}

impl WindowEnds {
    pub(crate) fn new(
        config: Arc<ConsumerConfig>,
        warnings: Arc<TimeWarnings>,
        awaits_transactions: bool,
        starts: OffsetMap,
    ) -> Self {
        Self {
            awaits_transactions,
            config,
            warnings,
            starts,
            known: Mutex::default(),
        }
    }

    pub(in crate::job) fn awaits_transactions(&self) -> bool {
        self.awaits_transactions
    }

    /// Returns the ends of the last [`find`](Self::find) whose messages are stamped in the future.
    pub(in crate::job) fn future_ends(&self) -> OffsetMap {
        let known = self.known.lock();
        let future = known.iter().filter(|(_, it)| it.found.is_in_future());
        future
            .map(|(partition, it)| (partition.clone(), it.found.offset))
            .collect()
    }

    /// Returns the first message at or after `time` in each log, or its readable end.
    ///
    /// Waits up to `stop.wait.ms` for transactions within the window, if the job `awaits_transactions`.
    pub(crate) fn find(
        &self,
        leaders: &LeaderRequests<'_>,
        partitions: &[TopicPartition],
        time: i64,
    ) -> Result<PartitionResults<i64>, Error> {
        // After a failure, the next call starts again, because the logs may have been replaced.
        let mut ends = mem::take(&mut *self.known.lock());
        // An end at a message is final, but the end of a log can have moved since the last call.
        let mut pending = partitions.to_vec();
        pending.retain(|partition| ends.get(partition).is_none_or(|it| it.found.is_log_end));
        let mut failed = Vec::new();
        let mut wait = TransactionWait::new(self.config.stop_wait());
        loop {
            let results = leaders.send(&pending, |leader, led| {
                self.request_ends(leader, led, time, &ends)
            })?;
            failed.extend(results.failed);
            // A partition whose request has failed must not keep its old end.
            for partition in &pending {
                ends.remove(partition);
            }
            ends.extend(results.found);

            pending
                .retain(|partition| ends.get(partition).is_some_and(|it| it.has_hidden_messages));
            let first_hidden = pending.first().and_then(|it| ends.get_key_value(it));
            let Some((partition, end)) = first_hidden else {
                break;
            };
            wait.pause(partition, end.found.offset, leaders.stop)?;
        }
        let results = partitions
            .iter()
            .filter_map(|partition| Some((partition, ends.get(partition)?.found)));
        self.warnings.on_ends(results.clone());
        let found = results
            .map(|(partition, it)| (partition.clone(), it.offset))
            .collect();
        *self.known.lock() = ends;
        Ok(PartitionResults { found, failed })
    }

    /// Requests the ends of the `partitions` of one leader. Each search continues at its `known` end.
    fn request_ends(
        &self,
        leader: &SimpleConsumer,
        partitions: &[TopicPartition],
        time: i64,
        known: &Ends,
    ) -> Result<Ends, Error> {
        let lookup = TimeLookup::new(leader, self.config.isolation_level());
        // Only the first lookup of a partition requests its high watermark; see `first_watermark`.
        let latest = partitions
            .iter()
            .filter(|partition| self.awaits_transactions && !known.contains_key(*partition))
            .map(|partition| (partition.clone(), OffsetTime::Latest));
        // Unlike `ends`, `starts` does not stop at an open transaction, so its `Latest` is the high watermark.
        let watermarks = lookup.starts(&latest.collect(), TimeBound::Start)?;

        let times = partitions
            .iter()
            .map(|partition| (partition.clone(), OffsetTime::Timestamp(time)));
        let mut resume_at = self.starts.clone();
        for (partition, end) in known {
            resume_at.insert(partition.clone(), end.found.offset);
        }
        let mut ends = Ends::new();
        // The offsets that open transactions hide: 40..50 in the example.
        let mut hidden = BTreeMap::new();
        for (partition, found) in lookup.ends(&times.collect(), &resume_at)? {
            let new_watermark = watermarks.get(&partition).map(|it| it.offset);
            let first_watermark = new_watermark.or_else(|| known.get(&partition)?.first_watermark);
            if found.is_log_end
                && let Some(watermark) = first_watermark
            {
                hidden.insert(partition.clone(), found.offset..watermark);
            }
            let end = WindowEnd {
                found,
                first_watermark,
                has_hidden_messages: false,
            };
            ends.insert(partition, end);
        }
        for partition in lookup.with_older_messages(hidden, time)? {
            ends.entry(partition)
                .and_modify(|it| it.has_hidden_messages = true);
        }
        Ok(ends)
    }
}

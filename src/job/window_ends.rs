//! Finds where a job with `stop.at.time` ends.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::config::{ConsumerConfig, IsolationLevel};
use crate::error::Error;
use crate::job::time_warnings::TimeWarnings;
use crate::net::{
    FoundOffset, LeaderRequests, PartitionResults, SimpleConsumer, TimeBound, TimeLookup,
};
use crate::protocol::OffsetTime;
use crate::sync;

/// Pause between two lookups while a transaction is open.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Length of a wait that is reported. Most transactions end sooner.
const SLOW_WAIT: Duration = Duration::from_secs(1);

type Ends = BTreeMap<TopicPartition, WindowEnd>;

/// The ends of one job's time window.
pub(crate) struct WindowEnds {
    config: Arc<ConsumerConfig>,
    warnings: Arc<TimeWarnings>,
    awaits_transactions: bool,
    /// The last results. Otherwise the request for the limits would read the logs again.
    known: Mutex<Ends>,
}

#[derive(Clone, Copy)]
struct WindowEnd {
    found: FoundOffset,
    /// The high watermark at the first lookup. Later transactions are not awaited, because one may always be open.
    awaited: Option<i64>,
    /// Whether an open transaction hides messages of the window.
    is_blocked: bool,
}

impl WindowEnds {
    pub(crate) fn new(
        config: Arc<ConsumerConfig>,
        warnings: Arc<TimeWarnings>,
        has_group: bool,
    ) -> Self {
        Self {
            awaits_transactions: config.isolation_level() == IsolationLevel::ReadCommitted
                && (config.stop_await_transactions() || !has_group),
            config,
            warnings,
            known: Mutex::default(),
        }
    }

    pub(super) fn awaits_transactions(&self) -> bool {
        self.awaits_transactions
    }

    /// Returns the first message at or after `time` in each log, or its readable end.
    ///
    /// Waits up to `stop.wait.ms` for transactions within the window, if no later run reads their messages.
    pub(crate) fn find(
        &self,
        leaders: &LeaderRequests<'_>,
        partitions: &[TopicPartition],
        time: i64,
    ) -> Result<PartitionResults<i64>, Error> {
        // After a failure, the next call starts again, because the logs may have been replaced.
        let mut ends = mem::take(&mut *self.known.lock());
        let mut open = partitions.to_vec();
        open.retain(|partition| ends.get(partition).is_none_or(|it| it.found.is_log_end));
        let mut failed = Vec::new();
        let (mut since, mut is_reported) = (None, false);
        loop {
            let request =
                |leader: &SimpleConsumer, led: &[_]| self.request(leader, led, time, &ends);
            let results = leaders.send(&open, request)?;
            open.iter().for_each(|partition| _ = ends.remove(partition));
            ends.extend(results.found);
            open.retain(|partition| ends.get(partition).is_some_and(|it| it.is_blocked));
            failed.extend(results.failed);
            let Some((partition, end)) = open
                .first()
                .and_then(|partition| ends.get_key_value(partition))
            else {
                break;
            };
            let (waited, offset) = (
                sync::now() - *since.get_or_insert_with(sync::now),
                end.found.offset,
            );
            if waited >= self.config.stop_wait() {
                let topic_partition = partition.clone();
                return Err(Error::OpenTransaction {
                    topic_partition,
                    offset,
                });
            }
            if waited >= SLOW_WAIT && !mem::replace(&mut is_reported, true) {
                log::warn!(
                    "waiting up to stop.wait.ms for the open transaction at offset {offset} of {partition}"
                );
            }
            if !leaders.stop.pause(POLL_INTERVAL) {
                return Err(Error::Closed);
            }
        }
        let found = partitions
            .iter()
            .filter_map(|partition| Some((partition, ends.get(partition)?.found)));
        self.warnings.check(found.clone(), TimeBound::End);
        let found = found
            .map(|(partition, it)| (partition.clone(), it.offset))
            .collect();
        *self.known.lock() = ends;
        Ok(PartitionResults { found, failed })
    }

    fn request(
        &self,
        leader: &SimpleConsumer,
        partitions: &[TopicPartition],
        time: i64,
        known: &Ends,
    ) -> Result<Ends, Error> {
        let lookup = TimeLookup::new(leader, self.config.isolation_level());
        let is_new = |partition: &&TopicPartition| {
            self.awaits_transactions && !known.contains_key(*partition)
        };
        let new = partitions.iter().filter(is_new);
        let latest = new
            .map(|partition| (partition.clone(), OffsetTime::Latest))
            .collect();
        let watermarks = lookup.starts(&latest, TimeBound::Start)?;
        let times = partitions
            .iter()
            .map(|partition| (partition.clone(), OffsetTime::Timestamp(time)));
        let searched = known
            .iter()
            .map(|(partition, it)| (partition.clone(), it.found.offset));
        let (mut ends, mut hidden) = (Ends::new(), BTreeMap::new());
        for (partition, found) in lookup.ends(&times.collect(), &searched.collect())? {
            let watermark = watermarks.get(&partition).map(|it| it.offset);
            let awaited = watermark.or_else(|| known.get(&partition)?.awaited);
            if let Some(awaited) = awaited.filter(|_| found.is_log_end) {
                hidden.insert(partition.clone(), found.offset..awaited);
            }
            let is_blocked = false;
            ends.insert(
                partition,
                WindowEnd {
                    found,
                    awaited,
                    is_blocked,
                },
            );
        }
        for partition in lookup.with_older_messages(hidden, time)? {
            ends.entry(partition).and_modify(|it| it.is_blocked = true);
        }
        Ok(ends)
    }
}

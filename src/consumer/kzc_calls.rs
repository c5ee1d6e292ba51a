//! Calls of a connector that `kzc` needs, and that are no part of the API. `for_kzc` exports them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::consumer::connector::ConsumerConnector;
use crate::coordination::{TopicCount, TopicFilter};
use crate::error::{Error, StreamError};
use crate::job::JobSelection;
use crate::net::FoundOffset;
use crate::partition::{awaited_transaction, unread_part};
use crate::protocol::OffsetTime;
use crate::thread::run_until;

/// Leaves a stored offset as it is even if its log has lost its end. For runs of `kzc` that must not move a group.
pub fn keep_void_offsets(connector: &ConsumerConnector) {
    connector.core.delivery.committer.keep_void_offsets();
}

/// Lets a job without a group end at an open transaction, as that of a group does. For `kzc perf`.
pub fn end_at_transactions(connector: &ConsumerConnector) {
    let flag = &connector.core.ends_at_transactions;
    flag.store(true, Ordering::Relaxed);
}

/// Returns whether `scan::open` is waiting for the late messages of a recent window.
pub fn awaits_late_messages(connector: &ConsumerConnector) -> bool {
    connector.core.awaits_late_messages.load(Ordering::Relaxed)
}

/// Like `offsets_for_times`, with whether each log has a message from before its time. For archives.
pub fn offsets_with_reach(
    connector: &ConsumerConnector,
    times: impl IntoIterator<Item = (TopicPartition, OffsetTime)>,
) -> Result<BTreeMap<TopicPartition, (i64, Option<bool>)>, Error> {
    let found = connector.find_starts(times)?;
    let reach = |it: FoundOffset| (it.has_older || it.is_exact).then_some(it.has_older);
    Ok(found
        .into_iter()
        .map(|(partition, it)| (partition, (it.offset, reach(it))))
        .collect())
}

/// Returns the error of each of these topics that is missing or denied. Waits for no omitted partition.
pub fn absent_topics(connector: &ConsumerConnector, names: &[String]) -> Result<Vec<Error>, Error> {
    let topics = TopicCount::fixed(names.iter().map(|it| (it.clone(), 1)))?;
    absence_errors(connector, &topics)
}

/// Returns the errors for the `filter` of the streams if no topic has ever passed it. For `kzc consume --timeout-ms`.
pub fn unmatched_filter(
    connector: &ConsumerConnector,
    filter: &TopicFilter,
) -> Result<Vec<Error>, Error> {
    let context = &connector.core.delivery.context;
    if context.has_filter_matched.load(Ordering::Relaxed) {
        return Ok(Vec::new());
    }
    absence_errors(connector, &TopicCount::by_filter(filter, 1)?)
}

fn absence_errors(connector: &ConsumerConnector, topics: &TopicCount) -> Result<Vec<Error>, Error> {
    let stop = &connector.core.delivery.stop_of_caller()?;
    let logs = connector.core.logs(JobSelection::Topics(topics.clone()));
    let left_out = logs.explain_absent(topics, &logs.find_topics(topics, &[], stop)?, stop)?;
    let errors = left_out.into_iter().filter_map(|it| it.into_result().err());
    Ok(errors.collect())
}

/// Returns the first offsets of those open transactions that [seem to hang](crate::monitoring::Event::OpenTransaction).
///
/// `hidden` has the offsets that they hide, and `stored` the positions before this run. For archives.
pub fn suspect_transactions(
    connector: &ConsumerConnector,
    hidden: BTreeMap<TopicPartition, Range<i64>>,
    stored: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let stop = connector.core.delivery.stop_of_caller()?;
    let selection = JobSelection::Partitions(hidden.keys().cloned().collect());
    Ok(connector
        .core
        .logs(selection)
        .suspect_transactions(hidden, stored, &stop))
}

/// The first offset of each open transaction, and whether it seems to hang.
type OpenTransactions = BTreeMap<TopicPartition, (i64, bool)>;

/// Returns the transactions that hide offsets before `high_watermarks`. For `kzc consume --timeout-ms`.
///
/// `stored` has the positions before this run. Returns `None` at `deadline`, because the requests to a silent leader
/// would take a minute with their retries.
pub fn open_transactions(
    connector: &ConsumerConnector,
    high_watermarks: &BTreeMap<TopicPartition, i64>,
    stored: &BTreeMap<TopicPartition, i64>,
    deadline: Instant,
) -> Result<Option<OpenTransactions>, Error> {
    let selection = JobSelection::Partitions(high_watermarks.keys().cloned().collect());
    let logs = connector.core.logs(selection);
    let shutdown = connector.core.delivery.stop_of_caller()?;
    run_until(deadline, shutdown, |stop| {
        let mut hidden = BTreeMap::new();
        for (partition, log) in logs.ranges(stop)?.into_complete()? {
            // The high watermark is older than this response, so a growing log cannot look like a transaction.
            if let Some(&end) = high_watermarks.get(&partition)
                && log.end < end
            {
                hidden.insert(partition, log.end..end);
            }
        }
        let suspects = logs.suspect_transactions(hidden.clone(), stored, stop);
        let open = hidden.into_iter().map(|(partition, offsets)| {
            let seems_to_hang = suspects.contains_key(&partition);
            (partition, (offsets.start, seems_to_hang))
        });
        Ok(open.collect())
    })
}

/// Returns the first offset of each open transaction that a job waits for. For `kzc consume --timeout-ms`.
pub fn awaited_transactions(connector: &ConsumerConnector) -> BTreeMap<TopicPartition, i64> {
    let owned = connector.core.delivery.owned();
    let awaited = owned.infos().filter_map(|info| {
        let offset = info.with_state(|state| awaited_transaction(state))?;
        Some((info.topic_partition().clone(), offset))
    });
    awaited.collect()
}

/// Returns an `Incomplete` for each owned partition that a service cannot fetch, or has not read to the end that it
/// had at first. For `kzc consume --timeout-ms`.
pub fn unread_partitions(connector: &ConsumerConnector) -> Vec<StreamError> {
    let owned = connector.core.delivery.owned();
    let infos = owned.infos();
    infos
        .filter_map(|info| info.with_state(|state| unread_part(state, info.topic_partition())))
        .collect()
}

//! Calls of a connector that `kzc` needs, and that are no part of the API. `for_kzc` exports them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::consumer::connector::ConsumerConnector;
use crate::consumer::topics::Topics;
use crate::error::{Error, StreamError};
use crate::job::{JobSelection, TopicDescription, WholeTopics};
use crate::net::FoundOffset;
use crate::partition::unread_part;
use crate::protocol::OffsetTime;

/// Leaves a stored offset as it is even if its log has lost its end. For runs of `kzc` that must not move a group.
pub fn keep_void_offsets(connector: &ConsumerConnector) {
    connector.core.delivery.committer.keep_void_offsets();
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

/// Like `describe_topics`, but fails with `NoLeader` if a partition is still omitted after `listing_timeout`.
/// For `kzc consume`.
pub fn describe_topics_within(
    connector: &ConsumerConnector,
    topics: impl Into<Topics>,
    listing_timeout: Duration,
) -> Result<BTreeMap<String, TopicDescription>, Error> {
    connector
        .core
        .describe_topics(topics.into(), listing_timeout)
}

/// Declares that the streams are meant to read all of `topics`, and that no later run continues them.
///
/// A job without ZooKeeper then lists the topics again at its end, and fails for a further partition with messages.
/// `since` is the start of its time window. Call it before the streams are read.
pub fn expect_whole_topics(
    connector: &ConsumerConnector,
    topics: Topics,
    since: Option<i64>,
) -> Result<(), Error> {
    if let Some(job) = connector.core.delivery.job() {
        let topics = topics.with_one_stream()?;
        job.require_second_list(WholeTopics { topics, since });
    }
    Ok(())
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

/// Returns an `Incomplete` for each owned partition that a service cannot fetch, or has not read to the end that it
/// had at first. For `kzc consume --timeout-ms`.
pub fn unread_partitions(connector: &ConsumerConnector) -> Vec<StreamError> {
    let owned = connector.core.delivery.owned();
    let infos = owned.infos();
    infos
        .filter_map(|info| info.with_state(|state| unread_part(state, info.topic_partition())))
        .collect()
}

//! Lets a job read its good partitions even if the start of others cannot be found.
//!
//! Suppose it reads a time window from 3 partitions, and the leader of partition 2 is down. The search for the start
//! time would fail the whole run before its first message. So `kzc` omits partition 2, prints the messages of 0 and 1,
//! and then fails with an error that names partition 2.

use std::slice;

use crate::cluster::TopicPartition;
use crate::consumer::{ConnectorCore, ConsumerConnector};
use crate::error::{Error, IncompleteReason, StreamError, omitted_partition};
use crate::retries::Retries;
use crate::topics::Sighting;

/// Removes the `partitions` whose leaders do not respond during the `retries`. Returns their errors.
///
/// Fails if no partition remains.
pub(super) fn omit_unreachable(
    connector: &ConsumerConnector,
    partitions: &mut Vec<TopicPartition>,
    retries: &Retries<'_>,
) -> Result<Vec<StreamError>, Error> {
    let request = || connector.log_range_results(partitions.iter().cloned());
    let is_retried = |it: &&Error| may_recover(&connector.core, it);
    let logs = retries.run_while(request, |result| match result {
        Ok(logs) => logs.failed.iter().map(|it| &it.1).find(is_retried),
        Err(error) => error.is_retriable().then_some(error),
    })?;
    if logs.found.is_empty() {
        return logs.into_complete().map(|_| Vec::new());
    }
    let mut errors = Vec::new();
    for (failed, error) in logs.failed {
        let kind = match error {
            Error::TopicDenied { .. } => IncompleteReason::Denied,
            _ => IncompleteReason::Stalled,
        };
        let omitted = |it| omitted_partition(it, kind, error.chain());
        errors.extend(failed.into_iter().map(omitted));
    }
    *partitions = logs.found.into_keys().collect();
    Ok(errors)
}

/// Returns whether a request to a leader is worth another attempt after `error`.
pub(super) fn may_recover(core: &ConnectorCore, error: &Error) -> bool {
    let Error::UnknownTopic { topic, .. } = error else {
        return error.is_retriable();
    };
    // A starting broker does not know the topics that ZooKeeper lists, or that it listed before its outage.
    let (session, stop) = (&core.delivery.session, &core.delivery.shutdown_begun);
    let found = session.partitions(slice::from_ref(topic), stop);
    found.unwrap_or_default().values().all(Sighting::exists)
}

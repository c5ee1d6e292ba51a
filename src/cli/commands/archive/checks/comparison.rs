//! Checks the partitions without new messages, because a replaced log can end at the same offset as the archive.
//!
//! If both end at offset 100, we fetch message 99 again, and compare it with the checksum in the last receipt.

use std::collections::BTreeMap;

use kafka_zk_consumer::monitoring::IncompleteReason;
use kafka_zk_consumer::{Message, StreamError, TopicPartition};

use crate::cli::commands::archive::setback::Setback;
use crate::cli::commands::archive::source::{Source, TopicSetback};
use crate::cli::commands::archive::transfer::{BATCH, incomplete};
use crate::cli::commands::archive::wave::{Attempt, Outcome, fail_topic, ranges};
use crate::cli::ending::Ending;

/// Compares the last archived message of each partition with its log.
pub(crate) fn compare_last_messages(
    source: &Source<'_>,
    ending: &Ending,
    mut attempts: Vec<Attempt>,
) -> Vec<Outcome> {
    if attempts.is_empty() {
        return Vec::new();
    }
    let mut setbacks = match fetch_and_compare(source, ending, &mut attempts) {
        Ok(setbacks) => setbacks,
        Err(setback) => return fail_topic(attempts, &setback),
    };
    let outcome = |(backlog, plan): Attempt| match setbacks.remove(backlog.partition()) {
        Some(setback) => (backlog, Err(setback)),
        None => finish_caught_up((backlog, plan)),
    };
    attempts.into_iter().map(outcome).collect()
}

/// Returns the outcome of a partition that has no new message, and no message that differs from the archive.
///
/// A topic with a new creation time and no id may have been replaced, so it fails unless its last message has matched.
pub(crate) fn finish_caught_up((backlog, plan): Attempt) -> Outcome {
    (backlog, plan.log.require_proof())
}

/// Returns the partitions whose message differs or cannot be fetched. Records each match in its plan.
fn fetch_and_compare(
    source: &Source<'_>,
    ending: &Ending,
    attempts: &mut [Attempt],
) -> Result<BTreeMap<TopicPartition, Setback>, TopicSetback> {
    let (connector, mut streams) = source.fetch(ranges(attempts), 1)?;
    let mut fingerprints = BTreeMap::from_iter(
        attempts
            .iter_mut()
            .map(|(it, plan)| (it.partition(), &mut plan.log)),
    );
    let mut difference = |message: &Message| {
        let partition = message.topic_partition();
        let setback = fingerprints.get_mut(partition)?.check(message).err()?;
        Some((partition.clone(), setback))
    };
    let for_all_topics = |setback| TopicSetback {
        topic: None,
        setback,
    };
    let mut setbacks = BTreeMap::new();
    while let Some(stream) = streams.first_mut() {
        match stream.next_batch(BATCH) {
            Ok(None) => break,
            _ if ending.is_due() => {
                drop(connector);
                return Err(for_all_topics(Setback::Postponed));
            }
            Ok(Some(batch)) => setbacks.extend(batch.iter().filter_map(&mut difference)),
            Err(error @ StreamError::ThreadFailed { .. }) => {
                return Err(for_all_topics(incomplete(&error)));
            }
            Err(error) => setbacks.extend(setback_of(&error)),
        }
    }
    Ok(setbacks)
}

/// Returns the partition that an error of the comparison concerns.
///
/// A bad message is no setback here, because we archived it before it was damaged.
fn setback_of(error: &StreamError) -> Option<(TopicPartition, Setback)> {
    match error {
        _ if error.incomplete_reason() == Some(IncompleteReason::BadMessage) => None,
        StreamError::Incomplete {
            topic_partition, ..
        } => Some((topic_partition.clone(), incomplete(error))),
        _ => None,
    }
}

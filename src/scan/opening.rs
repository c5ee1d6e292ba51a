//! Creates the streams of a run without a group, and moves them to their start.

use crate::cluster::{TopicPartition, topic_names};
use crate::consumer::{ConnectorCore, ConsumerConnector, Topics};
use crate::error::IncompleteReason::{Denied, Stalled};
use crate::error::{Error, StreamError, omitted_partition};
use crate::job::WholeTopics;
use crate::retries::Retries;
use crate::scan::listing::list;
use crate::scan::recent_end::await_late_messages;
use crate::scan::start::{Start, check_offset, find_starts};
use crate::scan::unreachable::omit_unreachable;
use crate::stream::MessageStream;
use crate::topics::Sighting;

/// What [`open`] reads.
#[derive(Debug)]
pub struct Plan {
    /// The partitions.
    pub source: Source,
    /// Where each of them starts.
    pub start: Start,
    /// The number of streams. A tail of named topics gets that many for each topic.
    pub streams: usize,
    /// Whether a limit can end the run early, so that it waits for no late message of its window.
    pub is_sample: bool,
    /// Whether the run fails unless it finds each exact start.
    ///
    /// Otherwise a job omits the partitions without a leader, and can start days too early in a log without timestamps.
    pub needs_exact_starts: bool,
}

/// The partitions of a run.
#[derive(Debug)]
pub enum Source {
    /// Only these partitions.
    Partitions(Vec<TopicPartition>),
    /// The listed partitions of these topics, as a job. It lists them again at its end, and fails for a further one.
    WholeTopics(Topics, Vec<TopicPartition>),
    /// A tail, which also gets later partitions and topics, and continues in a topic that is created again.
    Tail(Topics),
}

/// Creates the streams of a connector without a group. Its configuration has the end, if there is one.
///
/// Also returns an error for each partition that the run omits.
pub fn open(
    connector: &ConsumerConnector,
    plan: &Plan,
    retries: &Retries<'_>,
) -> Result<(Vec<MessageStream>, Vec<StreamError>), Error> {
    let mut omitted = Vec::new();
    let streams = match &plan.source {
        Source::Partitions(partitions) | Source::WholeTopics(_, partitions) => {
            open_partitions(connector, plan, partitions.clone(), &mut omitted, retries)?
        }
        Source::Tail(topics) => retries.run(|| connector.create_tail(topics, plan.streams))?,
    };
    // The job starts before the lookup, so that it notices a topic that is created again in between.
    let find = || find_starts(connector, plan.start, plan.needs_exact_starts);
    for (partition, offset) in retries.run(find)? {
        connector.seek(&partition, offset)?;
    }
    Ok((streams, omitted))
}

/// Creates the streams, after any wait for a recent window. `omitted` gets an error for each partition that it omits.
fn open_partitions(
    connector: &ConsumerConnector,
    plan: &Plan,
    mut partitions: Vec<TopicPartition>,
    omitted: &mut Vec<StreamError>,
    retries: &Retries<'_>,
) -> Result<Vec<MessageStream>, Error> {
    let core = &connector.core;
    let mut missing = Vec::new();
    let mut whole = None;
    match &plan.source {
        Source::WholeTopics(topics, _) => whole = Some(topics),
        _ if plan.start == Start::Reset => {}
        _ => missing = retries.run(|| take_missing(core, &mut partitions))?,
    }
    let mut since = None;
    match plan.start {
        Start::Offset(offset) => check_offset(connector, &partitions, offset)?,
        Start::Time(time) => since = Some(time),
        Start::Reset | Start::Last(_) => {}
    }
    // A later message in each partition ends the wait early, but a partition that was added may still lack one.
    while let Some(since) = since
        && await_late_messages(core, &partitions, since, plan.is_sample)?
        && let Some(topics) = whole
    {
        let listing = retries.run(|| list(connector, topics, &[], |_, _| Vec::new()))?;
        let mut added = listing.partitions();
        added.retain(|it| partitions.binary_search(it).is_err());
        if added.is_empty() {
            break;
        }
        partitions.extend(added);
        partitions.sort();
    }
    // With any other start, the job itself waits for the leaders.
    let needs_leaders = matches!(plan.start, Start::Time(_) | Start::Last(_));
    let may_omit = !plan.needs_exact_starts && core.config().stop_at_end();
    if needs_leaders && may_omit && !partitions.is_empty() && partitions.len() + missing.len() > 1 {
        *omitted = omit_unreachable(connector, &mut partitions, retries)?;
        omitted.extend(missing.drain(..).map(|(_, error)| error));
    }
    // The creation of the streams has the best error for a partition that does not exist.
    partitions.extend(missing.into_iter().map(|(it, _)| it));
    let create = || connector.create_message_streams_for(partitions.clone(), plan.streams);
    let streams = retries.run(create)?;
    if let (Some(topics), Some(job), []) = (whole, core.delivery.job(), &omitted[..]) {
        let topics = topics.clone().with_streams(1)?;
        job.require_second_list(WholeTopics { topics, since });
    }
    Ok(streams)
}

/// Removes the missing and denied `partitions`, and returns their errors. A lookup would report a missing leader.
fn take_missing(
    core: &ConnectorCore,
    partitions: &mut Vec<TopicPartition>,
) -> Result<Vec<(TopicPartition, StreamError)>, Error> {
    let (session, stop) = (&core.delivery.session, &core.delivery.shutdown_begun);
    let found = session.partitions(&topic_names(&*partitions), stop)?;
    core.note_listed(&found);
    let mut missing = Vec::new();
    partitions.retain(|partition| {
        let (topic, nearest) = (partition.topic().to_owned(), None);
        let (kind, reason) = match found.get(&topic) {
            Some(Sighting::Denied) => (Denied, Error::TopicDenied { topic, nearest }.chain()),
            Some(Sighting::Missing) => (Stalled, Error::UnknownTopic { topic, nearest }.chain()),
            Some(list) if list.lacks(partition.partition()) => {
                (Stalled, format!("{partition} does not exist"))
            }
            _ => return true,
        };
        let error = omitted_partition(partition.clone(), kind, reason);
        missing.push((partition.clone(), error));
        false
    });
    Ok(missing)
}

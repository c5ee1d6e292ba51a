//! Creates the streams of a run without a group, and moves them to their start.

use crate::cluster::TopicPartition;
use crate::consumer::{ConsumerConnector, Topics};
use crate::error::Error;
use crate::job::WholeTopics;
use crate::retries::Retries;
use crate::scan::listing::list;
use crate::scan::recent_end::{await_late_messages, confirm_topics};
use crate::scan::start::{Start, check_offset, find_starts};
use crate::stream::MessageStream;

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
    /// Whether a start time fails in a log without timestamps. Otherwise the run warns, and can start days too early.
    pub needs_timestamps: bool,
}

/// The partitions of a run.
#[derive(Debug)]
pub enum Source {
    /// Only these partitions.
    Partitions(Vec<TopicPartition>),
    /// The listed partitions of these topics, as a job. It lists them again at its end, and fails for a further one.
    WholeTopics(Topics, Vec<TopicPartition>),
    /// A tail, which also gets the later partitions and topics.
    Tail {
        /// The names or the filter.
        topics: Topics,
        /// Whether the tail waits for a missing topic, and continues in a recreated one. Otherwise it fails there.
        outlasts_topics: bool,
    },
}

/// Creates the streams of a connector without a group. Its configuration has the end, if there is one.
pub fn open(
    connector: &ConsumerConnector,
    plan: &Plan,
    retries: &Retries<'_>,
) -> Result<Vec<MessageStream>, Error> {
    let since = match plan.start {
        Start::Time(time) => Some(time),
        Start::Reset | Start::Offset(_) | Start::Last(_) => None,
    };
    let streams = match &plan.source {
        Source::Partitions(partitions) | Source::WholeTopics(_, partitions) => {
            if let Start::Offset(offset) = plan.start {
                check_offset(connector, partitions, offset)?;
            }
            let partitions = match since {
                Some(since) => await_window(connector, plan, partitions, since, retries)?,
                None => partitions.clone(),
            };
            retries
                .run(|| connector.create_message_streams_for(partitions.clone(), plan.streams))?
        }
        Source::Tail {
            topics,
            outlasts_topics,
        } => retries.run(|| connector.create_tail(topics, plan.streams, *outlasts_topics))?,
    };
    if let (Source::WholeTopics(topics, _), Some(job)) =
        (&plan.source, connector.core.delivery.job())
    {
        let topics = topics.clone().with_streams(1)?;
        job.require_second_list(WholeTopics { topics, since });
    }
    // The job starts before the lookup, so that it notices a topic that is created again in between.
    let find = || find_starts(connector, plan.start, plan.needs_timestamps);
    for (partition, offset) in retries.run(find)? {
        connector.seek(&partition, offset)?;
    }
    Ok(streams)
}

/// Waits for the late messages of a recent window. Returns the `listed` partitions and the added ones.
fn await_window(
    connector: &ConsumerConnector,
    plan: &Plan,
    listed: &[TopicPartition],
    since: i64,
    retries: &Retries<'_>,
) -> Result<Vec<TopicPartition>, Error> {
    let core = &connector.core;
    let mut partitions = listed.to_vec();
    // A later message in each partition ends the wait early, but a partition that was added may still lack one.
    while let Some(before) = await_late_messages(core, &partitions, since, plan.is_sample, retries)?
    {
        let count = partitions.len();
        if let Source::WholeTopics(topics, _) = &plan.source {
            let listing = retries.run(|| list(connector, topics, &[], |_, _| Vec::new()))?;
            // Keep the partitions that this list lacks, so that the run fails for them.
            partitions.extend(listing.partitions());
            partitions.sort();
            partitions.dedup();
        }
        confirm_topics(core, &before, retries)?;
        if partitions.len() == count {
            break;
        }
    }
    Ok(partitions)
}

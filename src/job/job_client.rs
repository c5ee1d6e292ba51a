//! The requests that both threads of a job send.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use crate::cluster::topic_names;
use crate::context::Context;
use crate::error::Error;
use crate::job::ends::log_ends::JobLogs;
use crate::job::job::Job;
use crate::job::locked_job::OffsetsTicket;
use crate::offsets::Committer;
use crate::sync;
use crate::thread::StopSignal;
use crate::topics::{Sightings, TopicStamp};

/// Reports sightings to the member, which applies them to its partitions and to the job.
pub(crate) type ReportTopics = dyn Fn(&Sightings, &Job) + Send + Sync;

/// A job, with its logs and the offsets of its group.
#[derive(Clone)]
pub(crate) struct JobClient {
    pub(crate) job: Arc<Job>,
    pub(crate) logs: Arc<dyn JobLogs>,
    pub(crate) committer: Arc<Committer>,
    pub(crate) report_topics: Arc<ReportTopics>,
    pub(crate) context: Context,
}

impl JobClient {
    /// Stops the partitions of deleted topics. Returns the `topics` that may not be those of the job.
    pub(super) fn check_topics(
        &self,
        topics: &[String],
        stop: &StopSignal,
    ) -> Result<BTreeSet<String>, Error> {
        if topics.is_empty() {
            return Ok(BTreeSet::new());
        }
        let mut found = self.logs.topics(topics, stop)?;
        (self.report_topics)(&found, &self.job);
        self.job.with_lock(|job| {
            found.retain(|topic, sighting| {
                !sighting.exists() || TopicStamp::differ(sighting.stamp(), job.stamp(topic))
            })
        });
        Ok(found.into_keys().collect())
    }

    pub(super) fn read_offsets(
        &self,
        mut ticket: OffsetsTicket,
        stop: &StopSignal,
    ) -> Result<(), Error> {
        if ticket.offsets.is_empty() {
            return Ok(());
        }
        let partitions = Vec::from_iter(ticket.offsets.keys().cloned());
        let stored = self.committer.peek(&partitions, stop)?.offsets;
        let changed = ticket.offsets.iter_mut().filter_map(|(partition, known)| {
            let offset = stored.get(partition).and_then(|it| it.number());
            (mem::replace(known, offset) != offset).then_some(partition)
        });
        // A new offset can belong to the next topic of the same name.
        let possibly_recreated = self.check_topics(&topic_names(changed), stop)?;
        ticket
            .offsets
            .retain(|partition, _| !possibly_recreated.contains(partition.topic()));
        self.job
            .with_lock(|job| job.on_offsets(&ticket, sync::now()));
        Ok(())
    }
}

//! Finds what a worker of a batch job has read, and what it can leave to other workers.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::job::locked_job::LockedJob;
use crate::partition::{Progress, jobs};

/// Returns the ranges that this worker has consumed in all its assignments, sorted.
pub(crate) fn ranges_read(job: &LockedJob) -> Vec<(TopicPartition, Range<i64>)> {
    let mut all = Vec::new();
    for (name, partition) in &job.state.partitions {
        // `consumed` grows only at a release, so add the assignments that can have advanced since then.
        let released = job.released_in_flight().iter();
        let mut infos = Vec::from_iter(released.filter(|it| it.topic_partition() == name));
        if !partition.log.is_deleted() {
            // A commit can already cover messages of a starting assignment.
            infos.extend(job.assignments.starting().and_then(|it| it.info(name)));
            infos.extend(job.assignments.latest().info(name));
        }
        let mut read = partition.consumed().clone();
        for info in infos {
            read.extend(info.with_state(|state| jobs::ranges_read(state)).iter());
        }
        all.extend(read.iter().map(|range| (name.clone(), range)));
    }
    all
}

/// Whether all streams have ended, and the application has nothing left to commit.
pub(crate) fn is_over(job: &LockedJob) -> bool {
    !job.state.streams.is_any_open() && left_to_commit(job).next().is_none()
}

/// Returns the topics whose own streams have ended, and in which the application has nothing left to commit.
pub(crate) fn finished_topics(job: &LockedJob) -> BTreeSet<String> {
    let mut topics = job.state.streams.ended_topics();
    if !topics.is_empty() {
        for partition in left_to_commit(job) {
            topics.remove(partition.topic());
        }
    }
    // We can be assigned a topic that an ACL hid at our start. We will not read it, but other workers may wait for it.
    for topic in &job.state.denied_at_start {
        let mut owned = job.assignments.latest().partitions.keys();
        if owned.any(|it| it.topic() == topic && !job.state.partitions.contains_key(it)) {
            topics.insert(topic.clone());
        }
    }
    topics
}

/// Returns the owned partitions that the application may still commit. With automatic commits, those of kept messages.
fn left_to_commit(job: &LockedJob) -> impl Iterator<Item = &TopicPartition> {
    let may_commit = !job.state.awaits_group();
    let infos = job.assignments.latest().infos();
    let is_open = move |it: Progress| it.kept_at.is_some() || (may_commit && !it.is_committed);
    infos
        .filter(move |info| is_open(info.with_state(|it| Progress::of(it))))
        .map(|info| info.topic_partition())
}

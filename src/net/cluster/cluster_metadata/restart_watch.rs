//! Recognises the partial metadata of a cluster that starts again.
//!
//! After a restart of all brokers of Kafka 2.2 to 3.9, the first one lists no topic, and then only the partitions with
//! a replica on a running broker. It reports no error, so we would take the others for deleted. After an *outage*, in
//! which no broker has metadata, we therefore *doubt* a response that has no topic at all, or only a part of one.
//! This protects only topics with an id, which exists from Kafka 2.8 on.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::error::ErrorCode;
use crate::net::cluster::metadata_round::{Confirmation, MetadataQuery};
use crate::protocol::MetadataResponse;
use crate::topics::TopicStamp;

/// The longest doubt, from the first response after an outage. A broker can need 7 s to list 1,000 partitions.
const START_TIME: Duration = Duration::from_mins(1);

/// The brokers and topics that one cluster has shown.
#[derive(Default)]
pub(super) struct RestartWatch {
    cluster: Option<String>,
    is_down: bool,
    /// All brokers that a response has listed, even if they have died since.
    brokers: BTreeSet<i32>,
    topics: BTreeMap<String, KnownTopic>,
    /// Whether the last list of all topics was empty, and no response has shown one since.
    pub(super) lists_no_topic: bool,
}

#[derive(Default)]
struct KnownTopic {
    stamp: TopicStamp,
    partitions: usize,
    /// We doubt the requests that began before this time, even if their responses arrive later.
    doubt_ends: Option<Instant>,
}

impl RestartWatch {
    pub(super) fn on_outage(&mut self) {
        self.is_down = true;
    }

    /// Records the response to a request that ran during `time`. Returns whether it may be a partial list.
    pub(super) fn on_response(
        &mut self,
        query: MetadataQuery<'_>,
        full: &MetadataResponse,
        time: Range<Instant>,
    ) -> bool {
        if full.brokers.is_empty() {
            // Each broker starts like this, even in a rolling restart. So it is an outage only if no other has more.
            if query.confirmation != Confirmation::IfDoubtful || self.brokers.len() == 1 {
                self.on_outage();
            }
            return true;
        }
        if full.cluster_id != self.cluster {
            *self = Self::default();
            self.cluster.clone_from(&full.cluster_id);
        }
        if mem::take(&mut self.is_down) {
            for known in self.topics.values_mut() {
                known.doubt_ends = Some(time.end + START_TIME);
            }
        }
        let listed = BTreeMap::from_iter(full.topics.iter().map(|it| (&it.topic, it)));
        let live = full.brokers.iter().map(|it| it.id);
        self.brokers.extend(live);
        let has_topics = listed.values().any(|it| !it.partitions.is_empty());
        self.lists_no_topic = !has_topics && (query.finds_all || self.lists_no_topic);

        // We know only topics that were requested by name, so that the deletion of another one delays nothing.
        let requested = BTreeSet::from_iter(query.topics);
        for &name in &requested {
            self.topics.entry(name.clone()).or_default();
        }
        let mut is_partial = false;
        for (name, known) in &mut self.topics {
            let partitions = match listed.get(name) {
                Some(it) if it.error == Some(ErrorCode::TopicAuthorizationFailed) => continue,
                Some(it) => it.partitions.len(),
                None if query.finds_all || requested.contains(name) => 0,
                None => continue,
            };
            let stamp = TopicStamp::from(full.topic_ids.get(name).copied());
            let is_whole = partitions >= known.partitions || TopicStamp::differ(stamp, known.stamp);
            // If other topics are listed, a missing one may really be deleted. A doubt would then stall the others.
            let may_be_deleted = partitions == 0 && has_topics;
            if is_whole || may_be_deleted {
                known.doubt_ends = known.doubt_ends.map(|it| it.min(time.end));
            } else if known.doubt_ends.is_some_and(|it| time.start < it) {
                is_partial = true;
                continue;
            }
            (known.stamp, known.partitions) = (stamp, partitions);
        }
        // Never doubt a topic without an id: if it were replaced during the doubt, we would skip its first messages.
        self.topics.retain(|_, it| it.stamp.is_known());
        is_partial
    }
}

#[cfg(test)]
mod tests;

//! Incremental fetch sessions (KIP-227).
//!
//! In a session, the broker remembers the partitions of a fetcher, so a request names only the changes. The fetcher
//! passes its *wanted* partitions for each request. A partition at the end of its log is passed only once, and then
//! *kept* in all requests, so that thousands of quiet partitions cost no work.
//!
//! After each request, the broker must have exactly the wanted and the kept partitions. With C kept at offset 7:
//!
//! | wanted | the request names | the broker then has |
//! |---|---|---|
//! | A at 10, B at 20 | A, B and C, as a *full* request | A, B, C |
//! | A at 15, B at 20 | A | A, B, C |
//! | A at 15 | B, as *forgotten* | A, C |

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};

use crate::cluster::{TopicId, TopicPartition};
use crate::error::ErrorCode;
use crate::protocol::{
    FETCH_BY_ID, FETCH_BY_NAME, FetchMetadata, FetchPartition, FetchRequest, FetchResponse,
};

/// The first version of Fetch with sessions.
const FIRST_VERSION: i16 = 7;

/// The versions of Fetch in which a leader never redirects to a follower.
pub(super) const FROM_LEADERS: RangeInclusive<i16> = 0..=10;

/// One incremental fetch session, like Kafka's `FetchSessionHandler`.
///
/// A partition whose stream has no room is removed from the session and added again later. Sessions are not closed:
/// the broker evicts old ones.
#[derive(Debug)]
#[doc(alias = "FetchSessionHandler")]
pub(crate) struct FetchSession {
    /// The session id and epoch of the next request.
    next: FetchMetadata,
    /// Our copy of the partitions that the broker has in the session.
    sent: HashMap<TopicPartition, SentPartition>,
    /// The partitions that are part of each request, in addition to the wanted ones.
    kept: IndexMap<TopicPartition, FetchPartition>,
    kept_sizes: RequestedSizes,
    /// The partitions that the last request wanted, and those kept or released since. All others in `sent` are kept
    /// and unchanged, so the next request compares only these and its wanted ones.
    dirty: IndexSet<TopicPartition>,
    /// The last request, and the topic ids of all partitions so far.
    request: FetchRequest,
    /// The partitions without a topic id. A request has ids for all its partitions or for none.
    without_id: HashSet<TopicPartition>,
    /// Whether the last request had topic ids.
    is_by_id: bool,
    /// The number of the current incremental request.
    request_number: u64,
    /// The connection on which the session started.
    connection: u64,
    versions: RangeInclusive<i16>,
}

#[derive(Debug)]
struct SentPartition {
    partition: FetchPartition,
    /// The number of the last request for which `add_changes` found the partition wanted or kept.
    request_number: u64,
}

impl FetchSession {
    pub(crate) fn new() -> Self {
        Self {
            next: FetchMetadata::Full { closing: None },
            sent: HashMap::new(),
            kept: IndexMap::new(),
            kept_sizes: RequestedSizes::default(),
            dirty: IndexSet::new(),
            request: FetchRequest::default(),
            without_id: HashSet::new(),
            is_by_id: false,
            request_number: 0,
            connection: 0,
            versions: FETCH_BY_NAME,
        }
    }

    /// Adds a partition to all requests until its [`release`](Self::release). No request may also name it as wanted.
    pub(crate) fn keep(&mut self, partition: FetchPartition) {
        let topic_partition = partition.topic_partition.clone();
        self.release(topic_partition.clone());
        self.kept_sizes.add(&partition);
        self.kept.insert(topic_partition, partition);
    }

    /// Ends [`keep`](Self::keep). The partition leaves the session unless the next request wants it.
    pub(crate) fn release(&mut self, topic_partition: TopicPartition) {
        if let Some(partition) = self.kept.swap_remove(&topic_partition) {
            self.kept_sizes.remove(&partition);
        }
        self.dirty.insert(topic_partition);
    }

    /// Returns the partitions that are part of each request.
    pub(crate) fn kept(&self) -> impl Iterator<Item = &FetchPartition> {
        self.kept.values()
    }

    /// Returns the sizes of the kept partitions together with `wanted`.
    pub(super) fn sizes_with(&self, wanted: &[FetchPartition]) -> RequestedSizes {
        self.kept_sizes.with(wanted)
    }

    /// Sets the topic id with which the next requests name a partition. Call it for all partitions or for none.
    pub(crate) fn identify(&mut self, partition: &TopicPartition, id: Option<TopicId>) {
        let Some(id) = id else {
            self.without_id.insert(partition.clone());
            return;
        };
        let is_unchanged =
            self.request.topics.id(partition) == Some(id) && !self.without_id.contains(partition);
        if is_unchanged {
            return;
        }
        let is_unique = Arc::make_mut(&mut self.request.topics).insert(partition, id);
        if is_unique {
            self.without_id.remove(partition);
            // In the same session, the broker would keep the partition under its old id, too.
            self.restart_for(partition);
        } else {
            // Another topic has this id, so a response with ids would be ambiguous.
            self.without_id.insert(partition.clone());
        }
    }

    /// Whether the next request can have topic ids, if the broker supports them.
    pub(super) fn allows_ids(&self) -> bool {
        self.without_id.is_empty()
            && !self.request.topics.is_empty()
            && self.versions != FROM_LEADERS
    }

    /// Whether the broker will reject the next request for a topic that was created again.
    pub(crate) fn checks_ids(&self) -> bool {
        self.is_by_id && self.allows_ids()
    }

    /// Starts a new session if `version` changes between names and ids, which one session cannot mix.
    pub(super) fn use_version(&mut self, version: i16) {
        let is_by_id = version >= FETCH_BY_ID;
        if self.is_by_id != is_by_id {
            self.is_by_id = is_by_id;
            self.restart();
        }
    }

    /// The versions of Fetch to use with the names of topics.
    pub(super) fn versions(&self) -> RangeInclusive<i16> {
        self.versions.clone()
    }

    /// Uses only versions in which the leader sends its messages itself.
    ///
    /// From version 11 on, it may name a follower and send none (KIP-392). This client fetches from leaders only.
    pub(super) fn require_leader(&mut self) {
        self.versions = FROM_LEADERS;
    }

    /// Starts a new session if the connection is new, because the broker may have restarted.
    pub(super) fn use_connection(&mut self, connection: u64) {
        if self.connection != connection {
            self.connection = connection;
            self.next = FetchMetadata::Full { closing: None };
        }
    }

    /// Starts a new session if this one already contains the partition.
    ///
    /// Call it when a fetcher gets a partition: an incremental response omits what has not changed, such as the high
    /// watermark.
    pub(crate) fn restart_for(&mut self, topic_partition: &TopicPartition) {
        if self.is_incremental() && self.sent.contains_key(topic_partition) {
            self.restart();
        }
    }

    /// Makes the next request a full one, which replaces the session.
    pub(crate) fn restart(&mut self) {
        let closing = self.next.session_id();
        self.next = FetchMetadata::Full { closing };
    }

    /// Whether the next request and its response contain only changes.
    pub(crate) fn is_incremental(&self) -> bool {
        self.next.is_incremental()
    }

    /// Whether the last request contained only changes.
    pub(super) fn was_incremental(&self) -> bool {
        self.request.metadata.is_incremental()
    }

    /// Returns the request to send in `version`. Ignores the session fields of `wanted`.
    pub(crate) fn request(&mut self, version: i16, wanted: &FetchRequest) -> &FetchRequest {
        let request = &mut self.request;
        request.replica = wanted.replica;
        request.max_wait = wanted.max_wait;
        request.min_bytes = wanted.min_bytes;
        request.max_bytes = wanted.max_bytes;
        request.isolation = wanted.isolation;
        request.rack.clone_from(&wanted.rack);
        request.metadata = self.next;
        request.partitions.clear();
        request.forgotten.clear();
        if version < FIRST_VERSION {
            self.next = FetchMetadata::Full { closing: None };
            request.metadata = FetchMetadata::default();
        }
        if self.next.is_incremental() {
            self.add_changes(&wanted.partitions);
        } else {
            // Only the first message of a response may exceed the size limits. The kept partitions come last,
            // because their messages could otherwise block a large one forever.
            let all = wanted.partitions.iter().chain(self.kept.values());
            request.partitions.extend(all.cloned());
        }
        let names = wanted.partitions.iter().map(|it| &it.topic_partition);
        self.dirty = names.cloned().collect();
        &self.request
    }

    /// Adds the differences from the broker's session to the request.
    fn add_changes(&mut self, wanted: &[FetchPartition]) {
        self.request_number = self.request_number.wrapping_add(1);
        let kept = self
            .dirty
            .iter()
            .filter_map(|topic_partition| self.kept.get(topic_partition));
        for partition in wanted.iter().chain(kept) {
            let has_changed = record_sent(&mut self.sent, partition, self.request_number);
            if has_changed {
                self.request.partitions.push(partition.clone());
            }
        }
        // A dirty partition that the loop above has not given this number is neither wanted nor kept.
        for topic_partition in &self.dirty {
            let sent = self.sent.get(topic_partition);
            if sent.is_some_and(|it| it.request_number != self.request_number) {
                self.sent.remove(topic_partition);
                self.request.forgotten.push(topic_partition.clone());
            }
        }
    }

    /// Updates the session after the response to the last [`request`](Self::request).
    pub(crate) fn handle_response(&mut self, response: &FetchResponse) {
        let previous = self.next;
        self.next = match (response.error, response.session_id) {
            (None, Some(session_id)) => next_metadata(previous, session_id),
            (
                Some(ErrorCode::InvalidFetchSessionEpoch | ErrorCode::FetchSessionTopicIdError),
                _,
            ) => FetchMetadata::Full {
                closing: previous.session_id(),
            },
            (_, _) => FetchMetadata::Full { closing: None },
        };
        let is_new_session = self.next.is_incremental() && !previous.is_incremental();
        if is_new_session {
            self.sent.clear();
            for partition in &self.request.partitions {
                record_sent(&mut self.sent, partition, self.request_number);
            }
        }
    }
}

/// The sums over the partitions of a request that limit its response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestedSizes {
    pub(super) partitions: usize,
    /// The bytes of their topic names.
    pub(super) names: usize,
    /// The bytes of their message sets.
    pub(super) sets: u64,
    /// The largest message set. A removal does not lower it.
    pub(super) largest_set: i32,
}

impl RequestedSizes {
    pub(super) fn of(partitions: &[FetchPartition]) -> Self {
        Self::default().with(partitions)
    }

    fn with(mut self, partitions: &[FetchPartition]) -> Self {
        partitions.iter().for_each(|it| self.add(it));
        self
    }

    fn add(&mut self, partition: &FetchPartition) {
        self.partitions += 1;
        self.names += partition.topic_partition.topic().len();
        self.sets += u64::try_from(partition.max_bytes).unwrap_or(0);
        self.largest_set = self.largest_set.max(partition.max_bytes);
    }

    fn remove(&mut self, partition: &FetchPartition) {
        self.partitions -= 1;
        self.names -= partition.topic_partition.topic().len();
        self.sets -= u64::try_from(partition.max_bytes).unwrap_or(0);
    }
}

/// Whether the broker rejected only the session, so that a full request can succeed.
pub(super) fn ends_session(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
    )
}

/// Records a partition, with the `request_number`. Returns whether it is new or has changed.
fn record_sent(
    sent: &mut HashMap<TopicPartition, SentPartition>,
    partition: &FetchPartition,
    request_number: u64,
) -> bool {
    match sent.entry(partition.topic_partition.clone()) {
        Entry::Occupied(mut known) => {
            let known = known.get_mut();
            known.request_number = request_number;
            let has_changed = known.partition != *partition;
            if has_changed {
                known.partition = partition.clone();
            }
            has_changed
        }
        Entry::Vacant(entry) => {
            let partition = partition.clone();
            entry.insert(SentPartition {
                partition,
                request_number,
            });
            true
        }
    }
}

/// Returns the session id and epoch that follow a successful response. The epoch counts the requests of a session.
fn next_metadata(previous: FetchMetadata, received_id: i32) -> FetchMetadata {
    match previous {
        FetchMetadata::Incremental { session_id, epoch } if session_id == received_id => {
            FetchMetadata::Incremental {
                session_id,
                epoch: epoch.checked_add(1).unwrap_or(1),
            }
        }
        // The partitions of another session are unknown.
        FetchMetadata::Incremental { .. } => FetchMetadata::Full { closing: None },
        FetchMetadata::Full { .. } | FetchMetadata::Sessionless { .. } => {
            FetchMetadata::Incremental {
                session_id: received_id,
                epoch: 1,
            }
        }
    }
}

#[cfg(test)]
mod tests;

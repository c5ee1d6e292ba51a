//! Incremental fetch sessions (KIP-227).

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::RangeInclusive;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::{FetchMetadata, FetchPartition, FetchRequest, FetchResponseHeader, Request};

/// The first version of Fetch with sessions.
const FIRST_VERSION: i16 = 7;

/// The versions of Fetch in which a leader never redirects to a follower.
pub(super) const FROM_LEADERS: RangeInclusive<i16> = 0..=10;

/// One incremental fetch session, like Kafka's `FetchSessionHandler`.
///
/// The fetcher passes all wanted partitions each time. The request contains only the changes since the previous one. A
/// partition whose stream has no room is removed from the session and added again later. Sessions are not closed: the
/// broker evicts old ones.
///
/// Reuses its memory, so that steady fetching does not allocate.
#[derive(Debug)]
pub(crate) struct FetchSession {
    /// The session id and epoch of the next request.
    next: FetchMetadata,
    /// The partitions that the broker has in the session.
    sent: HashMap<TopicPartition, SentPartition>,
    /// The last incremental request, kept for its memory.
    request: FetchRequest,
    /// Counts the requests, to find partitions that are no longer wanted.
    round: u64,
    /// The connection on which the session started.
    connection: u64,
    versions: RangeInclusive<i16>,
}

#[derive(Debug)]
struct SentPartition {
    partition: FetchPartition,
    /// The last round that wanted the partition.
    round: u64,
}

impl FetchSession {
    pub(crate) fn new() -> Self {
        Self {
            next: FetchMetadata::Full { closing: None },
            sent: HashMap::new(),
            request: FetchRequest::default(),
            round: 0,
            connection: 0,
            versions: FetchRequest::VERSIONS,
        }
    }

    /// The versions of Fetch to use.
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
            self.next = FetchMetadata::Full {
                closing: self.next.session_id(),
            };
        }
    }

    /// Whether the next request and its response contain only changes.
    pub(super) fn is_incremental(&self) -> bool {
        self.next.is_incremental()
    }

    /// Returns the request to send in `version`. Overwrites the session fields of `wanted`.
    pub(super) fn request<'a>(
        &'a mut self,
        version: i16,
        wanted: &'a mut FetchRequest,
    ) -> &'a FetchRequest {
        wanted.forgotten.clear();
        if version < FIRST_VERSION {
            self.next = FetchMetadata::Full { closing: None };
            wanted.metadata = FetchMetadata::default();
            return wanted;
        }
        self.round = self.round.wrapping_add(1);
        if !self.is_incremental() {
            self.sent.clear();
        }
        let request = &mut self.request;
        request.partitions.clear();
        request.forgotten.clear();
        for partition in &wanted.partitions {
            if update(&mut self.sent, partition, self.round) && self.next.is_incremental() {
                request.partitions.push(partition.clone());
            }
        }
        if !self.next.is_incremental() {
            wanted.metadata = self.next;
            return wanted;
        }
        let round = self.round;
        self.sent.retain(|topic_partition, sent| {
            let is_wanted = sent.round == round;
            if !is_wanted {
                request.forgotten.push(topic_partition.clone());
            }
            is_wanted
        });
        request.replica = wanted.replica;
        request.max_wait = wanted.max_wait;
        request.min_bytes = wanted.min_bytes;
        request.max_bytes = wanted.max_bytes;
        request.isolation = wanted.isolation;
        request.rack.clone_from(&wanted.rack);
        request.metadata = self.next;
        request
    }

    /// Updates the session after the response to the last [`request`](Self::request).
    pub(super) fn handle_response(&mut self, response: &FetchResponseHeader) {
        let sent = self.next;
        self.next = match (response.error, response.session_id) {
            (None, Some(session_id)) => next_metadata(sent, session_id),
            (Some(ErrorCode::InvalidFetchSessionEpoch), _) => FetchMetadata::Full {
                closing: sent.session_id(),
            },
            (_, _) => FetchMetadata::Full { closing: None },
        };
    }
}

/// Whether the broker rejected only the session, so that a full request can succeed.
pub(super) fn ends_session(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch
    )
}

/// Records a wanted partition. Returns whether it is new or has changed.
fn update(
    sent: &mut HashMap<TopicPartition, SentPartition>,
    partition: &FetchPartition,
    round: u64,
) -> bool {
    match sent.entry(partition.topic_partition.clone()) {
        Entry::Occupied(mut known) => {
            let known = known.get_mut();
            known.round = round;
            let has_changed = known.partition != *partition;
            if has_changed {
                known.partition = partition.clone();
            }
            has_changed
        }
        Entry::Vacant(entry) => {
            let partition = partition.clone();
            entry.insert(SentPartition { partition, round });
            true
        }
    }
}

fn next_metadata(sent: FetchMetadata, received_id: i32) -> FetchMetadata {
    match sent {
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

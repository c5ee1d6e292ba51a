//! Fetch sessions (KIP-227), which let a request name only the partitions that changed.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::{FetchMetadata, FetchPartition, FetchRequest, FetchedPartition};

/// `max.incremental.fetch.session.cache.slots`
const MAX_SESSIONS: usize = 1000;

#[derive(Debug, Default)]
pub(crate) struct FetchSessions {
    /// The incarnation of the broker. A restart ends all sessions.
    incarnation: u64,
    last_id: i32,
    open: BTreeMap<i32, IncrementalSession>,
}

#[derive(Debug)]
struct IncrementalSession {
    /// The expected epoch of the next request.
    epoch: i32,
    /// Whether the requests have topic ids.
    is_by_id: bool,
    /// The partitions in the order of reading.
    partitions: Vec<SessionPartition>,
}

#[derive(Debug)]
struct SessionPartition {
    wanted: FetchPartition,
    /// High watermark and log start in the last response. `None` after an error.
    reported: Option<(Option<i64>, Option<i64>)>,
}

/// One request, completed by its session.
#[derive(Debug)]
pub(crate) struct SessionFetch {
    pub(crate) session_id: Option<i32>,
    /// All partitions to read, each once.
    pub(crate) wanted: Vec<FetchPartition>,
    is_incremental: bool,
}

impl FetchSessions {
    /// Updates the session of a request, and returns all partitions to read.
    pub(crate) fn begin(
        &mut self,
        request: &FetchRequest,
        is_by_id: bool,
        incarnation: u64,
    ) -> Result<SessionFetch, ErrorCode> {
        if self.incarnation != incarnation {
            self.incarnation = incarnation;
            self.open.clear();
        }
        if !matches!(request.metadata, FetchMetadata::Incremental { .. }) {
            let closing = request.metadata.session_id();
            closing.and_then(|id| self.open.remove(&id));
        }
        let wanted = last_of_each(&request.partitions);
        let session_id = match request.metadata {
            FetchMetadata::Sessionless { .. } => None,
            FetchMetadata::Full { .. } => self.open(&wanted, is_by_id),
            FetchMetadata::Incremental { session_id, epoch } => {
                let session = self.open.get_mut(&session_id);
                let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
                if session.epoch != epoch {
                    return Err(ErrorCode::InvalidFetchSessionEpoch);
                }
                if session.is_by_id != is_by_id {
                    return Err(ErrorCode::FetchSessionTopicIdError);
                }
                session.update(wanted, request);
                let partitions = session.partitions.iter();
                return Ok(SessionFetch {
                    session_id: Some(session_id),
                    wanted: partitions.map(|it| it.wanted.clone()).collect(),
                    is_incremental: true,
                });
            }
        };
        Ok(SessionFetch {
            session_id,
            wanted,
            is_incremental: false,
        })
    }

    /// Removes unchanged partitions from an incremental response.
    ///
    /// Those with messages are read last in the next request, so that `max_bytes` starves none. An old broker does that
    /// with all changed ones, even if they got no message (KAFKA-12330).
    pub(crate) fn end(
        &mut self,
        fetch: &SessionFetch,
        response: &mut Vec<FetchedPartition>,
        is_old: bool,
    ) {
        let session = fetch.session_id.and_then(|id| self.open.get_mut(&id));
        let Some(session) = session else {
            return;
        };
        let mut last = BTreeSet::new();
        let indexes = session.indexes();
        response.retain(|fetched| {
            let tp = &fetched.topic_partition;
            let index = indexes.get(tp).copied();
            let partition = index.and_then(|index| session.partitions.get_mut(index));
            let has_changed = partition.is_none_or(|partition| partition.report(fetched));
            if fetch.is_incremental && (!fetched.message_set.is_empty() || is_old && has_changed) {
                last.insert(tp.clone());
            }
            has_changed || !fetch.is_incremental
        });
        let partitions = &mut session.partitions;
        partitions.sort_by_key(|partition| last.contains(&partition.wanted.topic_partition));
    }

    fn open(&mut self, wanted: &[FetchPartition], is_by_id: bool) -> Option<i32> {
        if self.open.len() >= MAX_SESSIONS {
            return None;
        }
        let partitions = wanted.iter().cloned().map(SessionPartition::new);
        self.last_id = self.last_id.checked_add(1).unwrap_or(1);
        let session = IncrementalSession {
            epoch: 1,
            is_by_id,
            partitions: partitions.collect(),
        };
        self.open.insert(self.last_id, session);
        Some(self.last_id)
    }
}

impl IncrementalSession {
    fn update(&mut self, changed: Vec<FetchPartition>, request: &FetchRequest) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        let indexes = self.indexes();
        for wanted in changed {
            let index = indexes.get(&wanted.topic_partition).copied();
            match index.and_then(|index| self.partitions.get_mut(index)) {
                Some(partition) => partition.wanted = wanted,
                None => self.partitions.push(SessionPartition::new(wanted)),
            }
        }
        let forgotten: BTreeSet<&TopicPartition> = request.forgotten.iter().collect();
        let partitions = &mut self.partitions;
        partitions.retain(|partition| !forgotten.contains(&partition.wanted.topic_partition));
    }

    /// Returns the index of each partition. Searching the list for each would take quadratic time.
    fn indexes(&self) -> BTreeMap<TopicPartition, usize> {
        let partitions = self.partitions.iter().zip(0..);
        partitions
            .map(|(partition, index)| (partition.wanted.topic_partition.clone(), index))
            .collect()
    }
}

impl SessionPartition {
    fn new(wanted: FetchPartition) -> Self {
        Self {
            wanted,
            reported: None,
        }
    }

    /// Records a response. Returns `false` if the client knows its content already.
    fn report(&mut self, fetched: &FetchedPartition) -> bool {
        let header = &fetched.header;
        let now = match header.error {
            None => Some((header.high_watermark, header.log_start_offset)),
            Some(_) => None,
        };
        let before = std::mem::replace(&mut self.reported, now);
        now.is_none() || before != now || !fetched.message_set.is_empty()
    }
}

/// As in Kafka 0.8.2.2: of duplicate partitions, only the last one counts.
fn last_of_each(wanted: &[FetchPartition]) -> Vec<FetchPartition> {
    let mut seen = BTreeSet::new();
    let last = wanted.iter().rev();
    let last = last.filter(|wanted| seen.insert(&wanted.topic_partition));
    let mut last: Vec<FetchPartition> = last.cloned().collect();
    last.reverse();
    last
}

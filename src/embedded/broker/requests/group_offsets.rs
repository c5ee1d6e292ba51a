//! Responses about group offsets, which are in ZooKeeper or in the offsets topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::embedded::broker::control::cluster_state::{ClusterState, partition_of};
use crate::embedded::broker::requests::offset_record::{OffsetKey, OffsetValue};
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::embedded::clock::milliseconds_now;
use crate::error::ErrorCode;
use crate::protocol::{
    CommittedOffset, FindCoordinatorRequest, FindCoordinatorResponse, FullCommitPartition,
    FullCommitRequest, FullCommitResponse, FullFetchedOffset, FullOffsetFetchRequest,
    FullOffsetFetchResponse, MessageSet, MessageSetBuilder, OffsetFetchRequest, RequiredAcks,
};
use crate::thread::StopSignal;

/// `offsets.commit.timeout.ms`
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// `offsets.retention.minutes`, in milliseconds.
const RETENTION: i64 = 24 * 60 * 60 * 1000;

/// The first version of OffsetFetch whose response has an error for the whole group.
const GROUP_ERROR_VERSION: i16 = 2;

/// The offsets in one partition of the offsets topic, loaded when this broker became its leader.
#[derive(Debug, Default)]
pub(crate) struct LoadedOffsets {
    term: u64,
    /// Each with its position in the log, which orders concurrent commits.
    offsets: BTreeMap<OffsetKey, (i64, OffsetValue)>,
}

impl RequestHandler {
    /// Finds the leader of the group's partition. The first request creates the topic, and must be retried.
    pub(crate) fn find_coordinator(
        &self,
        request: &FindCoordinatorRequest,
        context: &RequestContext<'_>,
    ) -> FindCoordinatorResponse {
        let find = || {
            context.check()?;
            if !matches!(self.create_when_missing(OFFSETS_TOPIC), Ok(false)) {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            let coordinator = self.shared.read(|state| {
                let tp = partition_of(state, &request.group);
                let leader = state.partition(&tp)?.leader?;
                let mut registered = state.registered().into_iter();
                registered.find(|broker| broker.id == leader)
            });
            coordinator.ok_or(ErrorCode::CoordinatorNotAvailable)
        };
        let found = find();
        FindCoordinatorResponse {
            error: found.as_ref().err().copied(),
            coordinator: found.ok(),
            ..FindCoordinatorResponse::default()
        }
    }

    pub(crate) fn offset_commit(
        &self,
        request: &FullCommitRequest,
        context: &RequestContext<'_>,
    ) -> FullCommitResponse {
        match context.version {
            0 => self.commit_to_zookeeper(request, context),
            _ => self.commit_to_log(request, context),
        }
    }

    pub(crate) fn offset_fetch(
        &self,
        FullOffsetFetchRequest { basic: request, .. }: &FullOffsetFetchRequest,
        context: &RequestContext<'_>,
    ) -> FullOffsetFetchResponse {
        match context.version {
            0 => self.offsets_of_zookeeper(request, context),
            _ => self.offsets_of_log(request, context),
        }
    }

    /// Returns the groups with offsets in this broker's replicas of the offsets topic.
    pub(super) fn groups_with_offsets(&self) -> BTreeSet<String> {
        let mut loaded = LoadedOffsets::default();
        self.shared.read(|state| {
            for (number, _) in (0..).zip(state.topics.get(OFFSETS_TOPIC).into_iter().flatten()) {
                loaded.read(&replicated(
                    state,
                    &TopicPartition::new(OFFSETS_TOPIC, number),
                    self.id,
                ));
            }
        });
        loaded.offsets.into_keys().map(|key| key.group).collect()
    }

    pub(super) fn stored_partitions(&self, group: &str) -> Result<Vec<TopicPartition>, ErrorCode> {
        self.with_loaded(group, |it| it.of_group(group).into_keys().collect())
    }

    /// Appends tombstones, so that the next coordinator does not load the offsets.
    pub(super) fn delete_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
        stop: &StopSignal,
    ) -> Result<(), ErrorCode> {
        let keys = partitions.iter().map(|it| OffsetKey {
            group: group.to_owned(),
            topic_partition: it.clone(),
        });
        self.store(group, keys.map(|key| (key, None)).collect(), stop)
    }

    fn commit_to_zookeeper(
        &self,
        request: &FullCommitRequest,
        context: &RequestContext<'_>,
    ) -> FullCommitResponse {
        committed(request, |partition| {
            context.check()?;
            self.check_known(&partition.topic_partition)?;
            self.check_metadata(partition)?;
            self.check_connected(ErrorCode::UnknownServerError)?;
            let path = node(&request.group, &partition.topic_partition);
            let text = partition.offset.to_string();
            self.controller
                .with_registry(|registry| registry.write(&path, text.as_bytes()))
                .map_err(|_| ErrorCode::UnknownServerError)
        })
    }

    /// As in Kafka 0.8.2.2: a missing offset is reported as an unknown partition.
    fn offsets_of_zookeeper(
        &self,
        request: &OffsetFetchRequest,
        context: &RequestContext<'_>,
    ) -> FullOffsetFetchResponse {
        fetched(request.partitions.iter().flatten(), |tp| {
            context.check()?;
            self.check_known(tp)?;
            let path = node(&request.group, tp);
            let text = self
                .controller
                .with_registry(|registry| registry.read(&path))
                .map_err(|_| ErrorCode::UnknownServerError)?
                .ok_or(ErrorCode::UnknownTopicOrPartition)?;
            let text = std::str::from_utf8(&text).ok();
            let offset = text.and_then(|text| text.parse().ok());
            let offset = offset.ok_or(ErrorCode::UnknownServerError)?;
            Ok(Some((offset, None, Some(String::new()))))
        })
    }

    /// Appends the offsets to the offsets topic. They can be fetched after all replicas have them.
    fn commit_to_log(
        &self,
        request: &FullCommitRequest,
        context: &RequestContext<'_>,
    ) -> FullCommitResponse {
        let behaviour = self.behaviour();
        let now = milliseconds_now();
        let admitted = if behaviour.checks_generations {
            self.admit_commit(request)
        } else {
            Ok(())
        };
        let mut records = Vec::new();
        let mut checked = committed(request, |partition| {
            context.check()?;
            admitted?;
            self.check_metadata(partition)?;
            if !behaviour.stores_offsets_of_unknown_topics {
                self.check_known(&partition.topic_partition)?;
            }
            let (key, value) = record(request, partition, now);
            records.push((key, Some(value)));
            Ok(())
        });
        if let Err(code) = self.store(&request.group, records, context.stop) {
            let partitions = checked.partitions.iter_mut();
            partitions.for_each(|partition| partition.error = partition.error.or(Some(code)));
        }
        checked
    }

    fn offsets_of_log(
        &self,
        request: &OffsetFetchRequest,
        context: &RequestContext<'_>,
    ) -> FullOffsetFetchResponse {
        let behaviour = self.behaviour();
        let group = &request.group;
        let loaded = |()| self.with_loaded(group, |loaded| loaded.of_group(group));
        let stored = match context.check().and_then(loaded) {
            Err(code) if context.version >= GROUP_ERROR_VERSION && concerns_group(code) => {
                return FullOffsetFetchResponse {
                    error: Some(code),
                    ..FullOffsetFetchResponse::default()
                };
            }
            stored => stored,
        };
        let all = stored.iter().flat_map(BTreeMap::keys);
        let is_all = |named: &Vec<_>| named.is_empty() && behaviour.returns_all_without_partitions;
        let wanted = match request.partitions.as_ref().filter(|named| !is_all(named)) {
            Some(partitions) => partitions.iter().collect::<Vec<_>>(),
            None => all.collect(),
        };
        fetched(wanted, |tp| {
            context.check()?;
            if behaviour.checks_topics_first {
                self.check_known(tp)?;
            }
            let stored = stored.as_ref().map_err(|code| *code)?.get(tp);
            Ok(stored.map(|stored| (stored.offset, stored.leader_epoch, stored.metadata.clone())))
        })
    }

    fn store(
        &self,
        group: &str,
        records: Vec<(OffsetKey, Option<OffsetValue>)>,
        stop: &StopSignal,
    ) -> Result<(), ErrorCode> {
        let tp = self.shared.read(|state| self.coordinated(state, group))?.0;
        if records.is_empty() {
            return Ok(());
        }
        let set = self.set_of(&records)?;
        let first = self
            .append_and_wait(&tp, &set, RequiredAcks::All, COMMIT_TIMEOUT, stop)
            .map_err(coordinator_error)?;
        self.with_loaded(group, |loaded| {
            for ((key, stored), position) in records.into_iter().zip(first..) {
                match stored {
                    Some(stored) => loaded.put(key, position, stored),
                    None => drop(loaded.offsets.remove(&key)),
                }
            }
        })
    }

    fn set_of(
        &self,
        records: &[(OffsetKey, Option<OffsetValue>)],
    ) -> Result<MessageSet, ErrorCode> {
        let too_large = ErrorCode::InvalidCommitOffsetSize;
        let schema = self.behaviour().offset_record;
        let mut set = MessageSetBuilder::new();
        for (key, stored) in records {
            let key = key.encode(schema).ok_or(too_large)?;
            let value = stored.as_ref().map(|it| it.encode(schema).ok_or(too_large));
            let added = set.message(0, Some(&key), value.transpose()?.as_deref());
            added.map_err(|_| too_large)?;
        }
        set.build().map_err(|_| too_large)
    }

    /// Returns the group's partition and its term, or an error if this broker is not the coordinator.
    pub(super) fn coordinated(
        &self,
        state: &ClusterState,
        group: &str,
    ) -> Result<(TopicPartition, u64), ErrorCode> {
        let tp = partition_of(state, group);
        let partition = state.known(&tp).map_err(coordinator_error)?;
        partition.led_by(self.id).map_err(coordinator_error)?;
        let (term, since) = partition.term();
        if since.elapsed() < state.settings.offsets_load_time {
            Err(ErrorCode::CoordinatorLoadInProgress)
        } else {
            Ok((tp, term))
        }
    }

    /// Calls `run` with the offsets of the group's partition. Loads them from the log first, once per term.
    fn with_loaded<T>(
        &self,
        group: &str,
        run: impl FnOnce(&mut LoadedOffsets) -> T,
    ) -> Result<T, ErrorCode> {
        let (tp, term) = self.shared.read(|state| self.coordinated(state, group))?;
        let mut partitions = self.offsets.lock();
        let loaded = partitions.entry(tp.partition()).or_default();
        if loaded.term != term {
            *loaded = LoadedOffsets {
                term,
                offsets: BTreeMap::new(),
            };
            let set = self.shared.read(|state| replicated(state, &tp, self.id));
            loaded.read(&set);
        }
        Ok(run(loaded))
    }

    fn check_known(&self, tp: &TopicPartition) -> Result<(), ErrorCode> {
        self.shared.read(|state| state.known(tp).map(drop))
    }

    /// Rejects too long metadata. As in Java, its length is in UTF-16 code units.
    fn check_metadata(&self, partition: &FullCommitPartition) -> Result<(), ErrorCode> {
        let limit = self
            .shared
            .read(|state| state.settings.offset_metadata_max_bytes);
        let metadata = partition.metadata.as_deref().unwrap_or_default();
        let fits = metadata.encode_utf16().count() <= limit;
        fits.then_some(()).ok_or(ErrorCode::OffsetMetadataTooLarge)
    }
}

impl LoadedOffsets {
    fn put(&mut self, key: OffsetKey, position: i64, stored: OffsetValue) {
        // A load and a commit can both put the same position. The commit, which keeps a missing metadata, must win.
        let is_newer = |(known, _): &(i64, OffsetValue)| position >= *known;
        if self.offsets.get(&key).is_none_or(is_newer) {
            self.offsets.insert(key, (position, stored));
        }
    }

    fn of_group(&self, group: &str) -> BTreeMap<TopicPartition, OffsetValue> {
        let offsets = self.offsets.iter().filter(|(key, _)| key.group == group);
        offsets
            .map(|(key, (_, stored))| (key.topic_partition.clone(), stored.clone()))
            .collect()
    }

    /// Applies the messages of the offsets topic, and skips unreadable ones.
    fn read(&mut self, set: &MessageSet) {
        for message in set.messages() {
            let Ok(message) = message else {
                log::warn!("skipped an unreadable message in {OFFSETS_TOPIC}");
                continue;
            };
            let key = OffsetKey::decode(message.key.as_deref().unwrap_or_default());
            let Ok(Some(key)) = key else {
                continue;
            };
            match message.value.as_deref().map(OffsetValue::decode) {
                None => {
                    self.offsets.remove(&key);
                }
                Some(Ok(Some(stored))) => self.put(key, message.offset, stored),
                Some(_) => log::warn!("skipped an unreadable offset of {}", key.topic_partition),
            }
        }
    }
}

fn replicated(state: &ClusterState, tp: &TopicPartition, broker: i32) -> MessageSet {
    let mut bytes = Vec::new();
    if let Some(partition) = state.partition(tp)
        && let Some(log) = partition.log(broker)
    {
        for entry in log.entries_from(log.log_start()) {
            if entry.last_offset < partition.high_watermark {
                bytes.extend_from_slice(&entry.bytes);
            }
        }
    }
    MessageSet::from(bytes)
}

/// Converts an error of the offsets topic to one about the group.
fn coordinator_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
            ErrorCode::InvalidCommitOffsetSize
        }
        code => code,
    }
}

fn record(
    request: &FullCommitRequest,
    partition: &FullCommitPartition,
    now: i64,
) -> (OffsetKey, OffsetValue) {
    let commit_timestamp = partition.timestamp.unwrap_or(now);
    let retention = request.retention.0.unwrap_or(RETENTION);
    let key = OffsetKey {
        group: request.group.clone(),
        topic_partition: partition.topic_partition.clone(),
    };
    let stored = OffsetValue {
        offset: partition.offset,
        leader_epoch: partition.leader_epoch,
        metadata: partition.metadata.clone(),
        commit_timestamp,
        expire_timestamp: commit_timestamp.saturating_add(retention),
    };
    (key, stored)
}

fn committed(
    request: &FullCommitRequest,
    mut commit: impl FnMut(&FullCommitPartition) -> Result<(), ErrorCode>,
) -> FullCommitResponse {
    let partitions = request.partitions.iter().map(|partition| CommittedOffset {
        topic_partition: partition.topic_partition.clone(),
        error: commit(partition).err(),
    });
    FullCommitResponse {
        partitions: partitions.collect(),
        ..FullCommitResponse::default()
    }
}

fn fetched<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
    mut fetch: impl FnMut(
        &TopicPartition,
    ) -> Result<Option<(i64, Option<i32>, Option<String>)>, ErrorCode>,
) -> FullOffsetFetchResponse {
    let partitions = partitions.into_iter().map(|tp| {
        let found = fetch(tp);
        let error = found.as_ref().err().copied();
        let found = found.ok().flatten();
        FullFetchedOffset {
            topic_partition: tp.clone(),
            offset: found.as_ref().map(|(offset, ..)| *offset),
            leader_epoch: found.as_ref().and_then(|(_, epoch, _)| *epoch),
            metadata: found.map_or(Some(String::new()), |(.., metadata)| metadata),
            error,
        }
    });
    FullOffsetFetchResponse {
        partitions: partitions.collect(),
        ..FullOffsetFetchResponse::default()
    }
}

/// Returns whether the error concerns the whole group, not single partitions.
fn concerns_group(code: ErrorCode) -> bool {
    !matches!(
        code,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::UnstableOffsetCommit
    )
}

fn node(group: &str, tp: &TopicPartition) -> String {
    format!(
        "/consumers/{group}/offsets/{}/{}",
        tp.topic(),
        tp.partition()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::java_hash;

    #[test]
    fn group_hashes_match_java() {
        let mut path = std::path::PathBuf::from(env!("CARGO_MANIFEST_DIR"));
        path.extend(["tests", "fixtures", "vectors", "group-partition.json"]);
        let groups: serde_json::Value =
            serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        for group in groups.as_array().unwrap() {
            let name = group["group"].as_str().unwrap();
            assert_eq!(java_hash(name), group["java_hash"], "{name}");
        }
    }

    #[test]
    fn an_earlier_commit_does_not_replace_a_later_one() {
        let key = OffsetKey {
            group: "g".into(),
            topic_partition: TopicPartition::new("orders", 0),
        };
        let stored = |offset| OffsetValue {
            offset,
            leader_epoch: None,
            metadata: None,
            commit_timestamp: 0,
            expire_timestamp: 0,
        };
        let mut loaded = LoadedOffsets::default();
        loaded.put(key.clone(), 5, stored(50));
        loaded.put(key.clone(), 4, stored(40));
        assert_eq!(loaded.offsets[&key].1.offset, 50);
        loaded.put(key.clone(), 6, stored(10));
        assert_eq!(loaded.offsets[&key].1.offset, 10);
    }
}

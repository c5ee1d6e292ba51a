//! Responses about group offsets, which are in ZooKeeper or in the offsets topic.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition, java_hash};
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::control::cluster_state::{ClusterState, partition_of};
use crate::embedded::broker::requests::loaded_offsets::{CacheChange, LoadedOffsets};
use crate::embedded::broker::requests::offset_record::{OffsetKey, OffsetValue, record_set};
use crate::embedded::broker::requests::produce::replication;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::{
    CommittedOffset, FetchedOffset, FindCoordinatorRequest, FindCoordinatorResponse,
    FullCommitPartition, FullCommitRequest, FullOffsetFetchRequest, MessageSetBuilder,
    OffsetCommitResponse, OffsetFetchResponse, RequiredAcks,
};
use crate::quoting::counted;
use crate::sync;
use crate::thread::StopSignal;

/// `offsets.commit.timeout.ms`
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// `offsets.retention.minutes`, in milliseconds.
const RETENTION: i64 = 24 * 60 * 60 * 1000;

/// `offset.metadata.max.bytes`
const MAX_METADATA: usize = 4096;

/// The first version of OffsetFetch whose response has an error for the whole group.
const GROUP_ERROR_VERSION: i16 = 2;

impl RequestHandler {
    /// Finds the leader of the group's partition. The first request creates the topic, and must be retried.
    pub(crate) fn find_coordinator(
        &self,
        request: &FindCoordinatorRequest,
        context: &RequestContext<'_>,
    ) -> FindCoordinatorResponse {
        let find = || {
            context.check()?;
            self.authorize(AccessRight::DescribeGroup, &request.group)?;
            if !matches!(self.create_when_missing(OFFSETS_TOPIC), Ok(false)) {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            let found = self.shared.read(|state| {
                let tp = partition_of(state, &request.group);
                let leader = state.partition(&tp)?.leader?;
                let mut registered = state.registered().into_iter();
                Some((tp, registered.find(|broker| broker.id == leader)?))
            });
            let (tp, coordinator) = found.ok_or(ErrorCode::CoordinatorNotAvailable)?;
            debug!(
                "group {} has hash {}, so it uses {tp}, which broker {} leads",
                request.group,
                java_hash(&request.group),
                coordinator.id
            );
            Ok(coordinator)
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
    ) -> OffsetCommitResponse {
        if let Err(code) = self.authorize(AccessRight::ReadGroup, &request.group) {
            return commit_response(request, |_| Err(code));
        }
        match context.version {
            0 => self.commit_to_zookeeper(request, context),
            _ => self.commit_to_log(request, context),
        }
    }

    pub(crate) fn offset_fetch(
        &self,
        request: &FullOffsetFetchRequest,
        context: &RequestContext<'_>,
    ) -> OffsetFetchResponse {
        match context.version {
            0 => self.offsets_of_zookeeper(request, context),
            _ => self.offsets_of_log(request, context),
        }
    }

    /// Returns the groups with offsets in this broker's replicas of the offsets topic.
    pub(super) fn groups_with_offsets(&self) -> BTreeSet<String> {
        let mut groups = BTreeSet::new();
        self.shared.read(|state| {
            for partition in state.topics.get(OFFSETS_TOPIC).into_iter().flatten() {
                if let Some(log) = partition.log(self.id) {
                    let loaded = LoadedOffsets::of(log, partition.high_watermark);
                    groups.extend(loaded.keys().map(|key| key.group.clone()));
                }
            }
        });
        groups
    }

    /// Returns the partitions for which a group has a committed or a pending offset.
    pub(crate) fn stored_partitions(&self, group: &str) -> Result<Vec<TopicPartition>, ErrorCode> {
        self.with_loaded(group, |loaded| {
            let mut partitions = loaded.pending_of(group);
            partitions.extend(loaded.of_group(group).into_keys());
            partitions.into_iter().collect()
        })
    }

    /// Appends tombstones, so that the next coordinator does not load the offsets.
    pub(crate) fn delete_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
        stop: &StopSignal,
    ) -> Result<(), ErrorCode> {
        let keys = partitions.iter().map(|partition| OffsetKey {
            group: group.to_owned(),
            topic_partition: partition.clone(),
        });
        self.store(group, keys.map(|key| (key, None)).collect(), stop)
    }

    fn commit_to_zookeeper(
        &self,
        request: &FullCommitRequest,
        context: &RequestContext<'_>,
    ) -> OffsetCommitResponse {
        commit_response(request, |partition| {
            context.check()?;
            self.authorize(AccessRight::ReadTopic, partition.topic_partition.topic())?;
            self.check_known(&partition.topic_partition)?;
            check_metadata(partition)?;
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
        request: &FullOffsetFetchRequest,
        context: &RequestContext<'_>,
    ) -> OffsetFetchResponse {
        fetch_response(request.partitions.iter().flatten(), |tp| {
            context.check()?;
            self.authorize(self.behaviour().right_to_fetch_offsets, &request.group)?;
            self.authorize(AccessRight::DescribeTopic, tp.topic())?;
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
    ///
    /// In Kafka 0.10.2: `GroupCoordinator.handleCommitOffsets`.
    #[doc(alias = "GroupCoordinator.handleCommitOffsets")]
    fn commit_to_log(
        &self,
        request: &FullCommitRequest,
        context: &RequestContext<'_>,
    ) -> OffsetCommitResponse {
        let behaviour = self.behaviour();
        let now = sync::unix_millis();
        let admitted = if behaviour.checks_generations {
            self.admit_commit(request)
        } else {
            Ok(())
        };
        let mut records = Vec::new();
        let mut checked = commit_response(request, |partition| {
            context.check()?;
            self.authorize(AccessRight::ReadTopic, partition.topic_partition.topic())?;
            admitted?;
            check_metadata(partition)?;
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

    /// Returns offsets from the cache of the offsets topic. In Kafka 0.10.2: `GroupCoordinator.handleFetchOffsets`.
    #[doc(alias = "GroupCoordinator.handleFetchOffsets")]
    fn offsets_of_log(
        &self,
        request: &FullOffsetFetchRequest,
        context: &RequestContext<'_>,
    ) -> OffsetFetchResponse {
        let behaviour = self.behaviour();
        let group = &request.group;
        let loaded = |()| self.with_loaded(group, |it| (it.of_group(group), it.pending_of(group)));
        let admitted = context
            .check()
            .and_then(|()| self.authorize(behaviour.right_to_fetch_offsets, group));
        let check_topic =
            |tp: &TopicPartition| self.authorize(AccessRight::DescribeTopic, tp.topic());
        let stored = match admitted.and_then(loaded) {
            Err(code) if context.version >= GROUP_ERROR_VERSION && concerns_group(code) => {
                return OffsetFetchResponse {
                    error: Some(code),
                    ..OffsetFetchResponse::default()
                };
            }
            stored => stored,
        };
        if let Ok((offsets, _)) = &stored {
            debug!(
                "broker {} finds {} of group {group} in its cache",
                self.id,
                counted(offsets.len(), "offset")
            );
        }
        let all = stored.iter().flat_map(|(offsets, _)| offsets.keys());
        let is_all = |named: &Vec<_>| named.is_empty() && behaviour.returns_all_without_partitions;
        let named = request.partitions.as_ref();
        let wanted = match named.filter(|named| !is_all(named)) {
            Some(partitions) => partitions.iter().collect::<Vec<_>>(),
            None => all.filter(|tp| check_topic(tp).is_ok()).collect(),
        };
        fetch_response(wanted, |tp| {
            admitted?;
            check_topic(tp)?;
            if behaviour.checks_topics_first {
                self.check_known(tp)?;
            }
            let (offsets, pending) = stored.as_ref().map_err(|code| *code)?;
            if request.require_stable && pending.contains(tp) {
                return Err(ErrorCode::UnstableOffsetCommit);
            }
            let stored = offsets.get(tp).map(|(_, stored)| stored);
            Ok(stored.map(|stored| (stored.offset, stored.leader_epoch, stored.metadata.clone())))
        })
    }

    /// Appends records of a group, waits until the replicas have them, and updates the cache.
    ///
    /// In Kafka 0.10.2: `GroupMetadataManager.prepareStoreOffsets` and `DelayedStore`.
    #[doc(alias("GroupMetadataManager.prepareStoreOffsets", "DelayedStore"))]
    fn store(
        &self,
        group: &str,
        records: Vec<(OffsetKey, Option<OffsetValue>)>,
        stop: &StopSignal,
    ) -> Result<(), ErrorCode> {
        let tp = self.shared.read(|state| self.coordinated(state, group))?;
        if records.is_empty() {
            return Ok(());
        }
        let schema = self.behaviour().offset_record;
        let set = record_set(MessageSetBuilder::new(), &records, schema);
        let set = set.ok_or(ErrorCode::InvalidCommitOffsetSize)?;
        let appended = self.append_set(&tp, &set, RequiredAcks::All);
        let stored = appended.and_then(|appended| {
            debug!(
                "broker {} appends {} of group {group} to {tp} at {}",
                self.id,
                counted(records.len(), "record"),
                appended.base_offset.unwrap_or(appended.log_end)
            );
            let check = |state: &_| replication(state, self.id, &tp, appended, RequiredAcks::All);
            self.shared.wait_for(COMMIT_TIMEOUT, stop, check)
        });
        let first = stored.map_err(coordinator_error)?;
        self.with_loaded(group, |loaded| {
            for ((key, stored), position) in records.into_iter().zip(first..) {
                if stored.is_some_and(|stored| stored.metadata.is_none()) {
                    loaded.clear_metadata(&key, position);
                }
            }
        })
    }

    /// Returns the group's partition, or an error if this broker is not the coordinator.
    pub(super) fn coordinated(
        &self,
        state: &ClusterState,
        group: &str,
    ) -> Result<TopicPartition, ErrorCode> {
        let tp = partition_of(state, group);
        let partition = state.known(&tp).map_err(coordinator_error)?;
        partition.led_by(self.id).map_err(coordinator_error)?;
        let (_, since) = partition.term();
        if sync::now() - since < state.settings.offsets_load_time {
            Err(ErrorCode::CoordinatorLoadInProgress)
        } else {
            Ok(tp)
        }
    }

    /// Calls `run` with the offsets of the group's partition. Reads the new messages of the log first.
    fn with_loaded<T>(
        &self,
        group: &str,
        run: impl FnOnce(&mut LoadedOffsets) -> T,
    ) -> Result<T, ErrorCode> {
        let mut partitions = self.offsets.lock();
        let (tp, loaded, change) = self.shared.read(|state| {
            let tp = self.coordinated(state, group)?;
            let partition = state.known(&tp)?;
            let loaded = partitions.entry(tp.partition()).or_default();
            let change = loaded.catch_up(partition);
            Ok::<_, ErrorCode>((tp, loaded, change))
        })?;
        let result = run(loaded);
        // Under the lock, a slow logger would delay the requests of all groups.
        drop(partitions);
        self.log_change(&tp, change);
        Ok(result)
    }

    fn log_change(&self, tp: &TopicPartition, change: CacheChange) {
        match change {
            CacheChange::Loaded { offsets, records } => debug!(
                "broker {} loads {tp}: {} from {}",
                self.id,
                counted(offsets, "offset"),
                counted(records, "record")
            ),
            CacheChange::Extended { first, last } => {
                debug!("broker {} caches {tp} from {first} to {last}", self.id);
            }
            CacheChange::Unchanged => {}
        }
    }

    pub(super) fn check_known(&self, tp: &TopicPartition) -> Result<(), ErrorCode> {
        self.shared.read(|state| state.known(tp).map(drop))
    }
}

/// Rejects too long metadata. As in Java, its length is in UTF-16 code units.
fn check_metadata(partition: &FullCommitPartition) -> Result<(), ErrorCode> {
    let metadata = partition.metadata.as_deref().unwrap_or_default();
    let fits = metadata.encode_utf16().count() <= MAX_METADATA;
    fits.then_some(()).ok_or(ErrorCode::OffsetMetadataTooLarge)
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
    let retention = request.retention.unwrap_or(RETENTION);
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

fn commit_response(
    request: &FullCommitRequest,
    mut commit: impl FnMut(&FullCommitPartition) -> Result<(), ErrorCode>,
) -> OffsetCommitResponse {
    let partitions = request.partitions.iter().map(|partition| CommittedOffset {
        topic_partition: partition.topic_partition.clone(),
        error: commit(partition).err(),
    });
    OffsetCommitResponse {
        partitions: partitions.collect(),
        ..OffsetCommitResponse::default()
    }
}

fn fetch_response<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
    mut fetch: impl FnMut(
        &TopicPartition,
    ) -> Result<Option<(i64, Option<i32>, Option<String>)>, ErrorCode>,
) -> OffsetFetchResponse {
    let partitions = partitions.into_iter().map(|tp| {
        let found = fetch(tp);
        let error = found.as_ref().err().copied();
        let found = found.ok().flatten();
        FetchedOffset {
            topic_partition: tp.clone(),
            offset: found.as_ref().map(|(offset, ..)| *offset),
            leader_epoch: found.as_ref().and_then(|(_, epoch, _)| *epoch),
            metadata: found.map_or(Some(String::new()), |(.., metadata)| metadata),
            error,
        }
    });
    OffsetFetchResponse {
        partitions: partitions.collect(),
        ..OffsetFetchResponse::default()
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
    format!("/consumers/{group}/offsets/{tp}")
}

#[cfg(test)]
mod tests {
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
}

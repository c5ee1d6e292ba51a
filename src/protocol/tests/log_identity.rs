//! The recorded frames of the versions that add topic ids and leader epochs.

use serde_json::{Value, json};

use crate::cluster::TopicPartition;
use crate::protocol::tests::indexed_request::{Indexed, int, partitions, replica};
use crate::protocol::tests::indexed_response::{InIndex, code, grouped, throttled};
use crate::protocol::tests::recorded;
use crate::protocol::tests::vectors::{check_request, check_response};
use crate::protocol::{
    EpochEndOffset, EpochOfPartition, FetchRequest, FullCommitPartition, FullCommitRequest,
    FullCommitResponse, FullFetchedOffset, FullMetadata, FullMetadataRequest,
    FullOffsetFetchRequest, FullOffsetFetchResponse, MetadataRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, Reader,
    RequestHeader,
};

#[test]
fn recorded_metadata_has_topic_ids_and_leader_epochs() {
    assert_eq!(check::<FullMetadataRequest>(), [6, 7, 8, 9, 10, 10]);
}

#[test]
fn recorded_offsets_have_leader_epochs_and_metadata() {
    assert_eq!(check::<FullCommitRequest>(), [3, 4, 5, 6, 6]);
    assert_eq!(check::<FullOffsetFetchRequest>(), [3, 4, 5, 6, 7]);
}

#[test]
fn recorded_epochs_have_end_offsets_or_errors() {
    assert_eq!(check::<OffsetForLeaderEpochRequest>(), [3; 3]);
}

/// Compares the exchanges of one API with the index and with our encoding. Returns their versions.
fn check<Q: Indexed<Response: InIndex>>() -> Vec<i16> {
    let vectors = recorded::all().iter();
    let vectors = vectors.filter(|it| it.is_about_log_identity() && it.entry["api"] == Q::API);
    let versions = vectors.map(|vector| {
        let (sent, received) = (&vector.requests()[0], &vector.responses()[0]);
        let mut body = Reader::new(sent);
        let header = RequestHeader::decode(&mut body).unwrap();
        let (version, entry) = (header.api_version, &vector.entry);
        check_request::<Q>(vector, &header, body, sent, &entry["request"]);
        check_response::<Q::Response>(vector, version, received, &entry["expected"], None);
        version
    });
    versions.collect()
}

impl Indexed for FullMetadataRequest {
    fn from_index(index: &Value, _decoded: &Self) -> Self {
        Self(MetadataRequest {
            topics: serde_json::from_value(index["topics"].clone()).unwrap(),
            allow_auto_topic_creation: false,
        })
    }
}

impl InIndex for FullMetadata {
    fn to_index(&self, version: i16) -> Value {
        let mut index = self.basic.to_index(version);
        for topic in index["topics"].as_array_mut().unwrap() {
            let name = topic["topic"].as_str().unwrap().to_owned();
            if version >= 10 {
                let id = self.topic_ids.get(&name);
                topic["topic_id"] = json!(id.map_or("0".repeat(32), ToString::to_string));
            }
            for partition in topic["partitions"].as_array_mut().unwrap() {
                let key = TopicPartition::new(name.as_str(), int(&partition["partition"]));
                if let Some(epoch) = self.leader_epochs.get(&key) {
                    partition["leader_epoch"] = json!(epoch);
                }
            }
        }
        index
    }

    /// The decoder must drop the epochs of versions 7 and 8 (KAFKA-9212).
    fn check_more(&self, name: &str, expected: &mut Value, _request: Option<&FetchRequest>) {
        if name.ends_with("-v7") || name.ends_with("-v8") {
            for partition in expected["topics"][0]["partitions"].as_array_mut().unwrap() {
                let fields = partition.as_object_mut().unwrap();
                fields.remove("leader_epoch").unwrap();
            }
        }
    }
}

impl Indexed for FullCommitRequest {
    fn from_index(index: &Value, _decoded: &Self) -> Self {
        Self {
            group: index["group"].as_str().unwrap().to_owned(),
            partitions: partitions(index, |topic_partition, partition| FullCommitPartition {
                topic_partition,
                offset: int(&partition["offset"]),
                leader_epoch: partition.get("leader_epoch").map(int),
                timestamp: None,
                metadata: partition["metadata"].as_str().map(str::to_owned),
            }),
            ..Self::default()
        }
    }
}

impl InIndex for FullCommitResponse {
    fn to_index(&self, version: i16) -> Value {
        let basic = OffsetCommitResponse {
            throttle_time: self.throttle_time,
            partitions: self.partitions.clone(),
        };
        basic.to_index(version)
    }
}

impl Indexed for FullOffsetFetchRequest {
    fn from_index(index: &Value, _decoded: &Self) -> Self {
        Self {
            basic: OffsetFetchRequest::from_index(index, &OffsetFetchRequest::default()),
            require_stable: index["require_stable"] == true,
        }
    }
}

impl InIndex for FullOffsetFetchResponse {
    fn to_index(&self, version: i16) -> Value {
        let partition = |p: &FullFetchedOffset| {
            let mut index = json!({
                "offset": p.offset.unwrap_or(-1),
                "metadata": p.metadata,
                "error_code": code(p.error),
            });
            if version >= 5 {
                index["leader_epoch"] = json!(p.leader_epoch.unwrap_or(-1));
            }
            index
        };
        let topics = grouped(&self.partitions, |p| &p.topic_partition, partition);
        let index = json!({ "topics": topics, "error_code": code(self.error) });
        throttled(index, self.throttle_time)
    }
}

impl Indexed for OffsetForLeaderEpochRequest {
    fn from_index(index: &Value, _decoded: &Self) -> Self {
        Self {
            replica: replica(index),
            partitions: partitions(index, |topic_partition, partition| EpochOfPartition {
                topic_partition,
                current_leader_epoch: Some(int(&partition["current_leader_epoch"]))
                    .filter(|it| *it >= 0),
                leader_epoch: int(&partition["leader_epoch"]),
            }),
        }
    }
}

impl InIndex for OffsetForLeaderEpochResponse {
    fn to_index(&self, _version: i16) -> Value {
        let partition = |p: &EpochEndOffset| {
            json!({
                "error_code": code(p.error),
                "leader_epoch": p.leader_epoch.unwrap_or(-1),
                "end_offset": p.end_offset.unwrap_or(-1),
            })
        };
        let topics = grouped(&self.partitions, |p| &p.topic_partition, partition);
        throttled(json!({ "topics": topics }), self.throttle_time)
    }
}

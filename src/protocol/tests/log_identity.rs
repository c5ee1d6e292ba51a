//! The recorded frames of the versions that add topic ids and leader epochs.

use serde_json::{Value, json};

use crate::protocol::tests::indexed_request::{Indexed, int, partitions, replica};
use crate::protocol::tests::indexed_response::{InIndex, code, grouped, throttled};
use crate::protocol::tests::recorded;
use crate::protocol::tests::vectors::{check_request, check_response};
use crate::protocol::{
    EpochEndOffset, EpochOfPartition, FullCommitRequest, FullOffsetFetchRequest, MetadataRequest,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, Reader, RequestHeader,
};

#[test]
fn recorded_metadata_has_topic_ids_and_leader_epochs() {
    assert_eq!(check::<MetadataRequest>(), [6, 7, 8, 9, 10, 10]);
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

//! Layouts and versions that the recorded frames do not show.

use std::assert_matches;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::describe_configs::{
    ConfigResource, DescribeConfigsRequest, DescribeConfigsResponse, TOPIC_RESOURCE,
};
use crate::protocol::encode_error::EncodeError;
use crate::protocol::{
    DecodeError, EpochEndOffset, EpochOfPartition, FetchRequest, FetchResponse,
    FindCoordinatorRequest, FullOffsetFetchRequest, MetadataRequest, MetadataResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, ProducePartition, ProduceRequest,
    ProduceResponse, ProducedPartition, Reader, Request, RequestHeader, RequiredAcks, Response,
    request_frame, response_frame,
};

/// Encodes and decodes a request. Returns it with the encoded body.
fn again<Q: Request>(request: &Q, version: i16) -> (Q, Vec<u8>) {
    let frame = request_frame(request, version, 77, Some("me"), Vec::new()).unwrap();
    let mut body = Reader::next_frame(&frame[..], 12, 1 << 20).unwrap();
    let header = RequestHeader::decode(&mut body).unwrap();
    let expected = RequestHeader {
        api_key: Q::KEY,
        api_version: version,
        correlation_id: 77,
        client_id: Some(String::from("me")),
    };
    assert_eq!(header, expected);
    let request = Q::decode(version, &mut body).unwrap();
    assert_eq!(body.remaining(), 0);
    (request, frame[16..].to_vec())
}

fn encode_error(request: &impl Request, version: i16) -> String {
    let error = request_frame(request, version, 1, None, Vec::new()).unwrap_err();
    error.to_string()
}

#[test]
fn describe_configs_has_synonyms_from_version_1_on() {
    let request = DescribeConfigsRequest {
        resources: vec![ConfigResource {
            resource_type: TOPIC_RESOURCE,
            name: String::from("t"),
            keys: Some(vec![String::from("k")]),
        }],
        include_synonyms: false,
    };
    let plain = b"\0\0\0\x01\x02\0\x01t\0\0\0\x01\0\x01k";
    assert_eq!(again(&request, 0), (request.clone(), plain.to_vec()));
    assert_eq!(again(&request, 1).1, [&plain[..], &[0]].concat());

    let start = b"\0\0\0\0\0\0\0\x01\0\0\xff\xff\x02\0\x01t\0\0\0\x01\0\x01k\0\x02-1";
    let with_synonym = b"\0\x05\0\0\0\0\x01\0\x01s\xff\xff\x05";
    for (version, rest) in [(0, &b"\0\x01\0"[..]), (1, with_synonym)] {
        let size = u32::try_from(start.len() + rest.len()).unwrap();
        let frame = [&size.to_be_bytes()[..], start, rest].concat();
        let mut body = Reader::next_frame(&frame[..], 12, 1 << 20).unwrap();
        body.version = version;
        let response =
            <DescribeConfigsResponse as crate::protocol::field::Field>::read("response", &mut body)
                .unwrap();
        assert_eq!(body.remaining(), 0, "version {version}");
        assert_eq!(response.resources[0].number("k"), Some(-1));
    }
}

#[test]
fn produce_request_has_a_transaction_from_version_3_on() {
    let request = ProduceRequest {
        transactional_id: Some(String::from("x")),
        acks: RequiredAcks::Replicas(2),
        timeout: Duration::from_millis(7),
        partitions: vec![ProducePartition {
            topic_partition: TopicPartition::new("t", 5),
            message_set: vec![9].into(),
        }],
    };
    let plain = [
        0, 2, 0, 0, 0, 7, 0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, 5, 0, 0, 0, 1, 9,
    ];
    let (read, body) = again(&request, 3);
    assert_eq!(read, request);
    assert_eq!(body, [&[0, 1, b'x'], &plain[..]].concat());
    let (read, body) = again(&request, 2);
    assert_eq!(read.transactional_id, None);
    assert_eq!(body, plain);
}

#[test]
fn produce_response_has_a_time_from_version_2_on() {
    let response = ProduceResponse {
        partitions: vec![ProducedPartition {
            topic_partition: TopicPartition::new("t", 5),
            error: None,
            base_offset: Some(3),
            log_append_time: Some(4),
        }],
        throttle_time: Some(Duration::from_millis(7)),
    };
    let group = [0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, 5, 0, 0];
    let [offset, time] = [[0, 0, 0, 0, 0, 0, 0, 3], [0, 0, 0, 0, 0, 0, 0, 4]];
    let frame = response_frame(&response, 2, -5, vec![1, 2, 3]).unwrap();
    let expected = [&group[..], &offset, &time, &[0, 0, 0, 7]].concat();
    assert_eq!(frame[8..], expected);
    let read = ProduceResponse::decode(2, &mut Reader::new(&frame[8..])).unwrap();
    assert_eq!(read, response);
    // Version 5 adds the start of the log.
    let frame = response_frame(&response, 5, -5, Vec::new()).unwrap();
    let expected = [&group[..], &offset, &time, &[0xff; 8], &[0, 0, 0, 7]].concat();
    assert_eq!(frame[8..], expected);
    let read = ProduceResponse::decode(5, &mut Reader::new(&expected)).unwrap();
    assert_eq!(read, response);
}

#[test]
fn epoch_request_has_the_layout_of_its_version() {
    let request = OffsetForLeaderEpochRequest {
        replica: crate::protocol::Replica::Consumer,
        partitions: vec![EpochOfPartition {
            topic_partition: TopicPartition::new("t", 5),
            current_leader_epoch: None,
            leader_epoch: 7,
        }],
    };
    let group = [0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, 5];
    let any_leader = [0xff; 4];
    for (version, leader) in [(0, &[][..]), (1, &[]), (2, &any_leader)] {
        let (read, body) = again(&request, version);
        assert_eq!(read, request);
        assert_eq!(body, [&group[..], leader, &[0, 0, 0, 7]].concat());
    }
}

#[test]
fn epoch_response_has_the_layout_of_its_version() {
    let [time, group] = [&[0, 0, 0, 9][..], &[0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1]];
    // Unlike in other responses, the error code comes before the partition.
    let partition = [0, 74, 0, 0, 0, 5];
    let [epoch, end] = [&[0, 0, 0, 7][..], &[0, 0, 0, 0, 0, 0, 0, 50]];
    for (version, body) in [
        (0, [group, &partition, end].concat()),
        (1, [group, &partition, epoch, end].concat()),
        (2, [time, group, &partition, epoch, end].concat()),
    ] {
        let response = OffsetForLeaderEpochResponse {
            throttle_time: (version >= 2).then_some(Duration::from_millis(9)),
            partitions: vec![EpochEndOffset {
                topic_partition: TopicPartition::new("t", 5),
                error: Some(ErrorCode::FencedLeaderEpoch),
                leader_epoch: (version >= 1).then_some(7),
                end_offset: Some(50),
            }],
        };
        let frame = response_frame(&response, version, 1, Vec::new()).unwrap();
        assert_eq!(frame[8..], body);
        let read = OffsetForLeaderEpochResponse::decode(version, &mut Reader::new(&body));
        assert_eq!(read.unwrap(), response);
    }
}

#[test]
fn consecutive_partitions_of_a_topic_share_a_group() {
    let request = FetchRequest::default()
        .fetch(TopicPartition::new("a", 0), 0, 1)
        .fetch(TopicPartition::new("a", 1), 0, 1)
        .fetch(TopicPartition::new("b", 0), 0, 1);
    let (read, body) = again(&request, 0);
    assert_eq!(read, request);
    // After the replica, the wait and the minimum.
    assert_eq!(body[12..16], [0, 0, 0, 2]);
}

#[test]
fn rejects_too_long_values() {
    let long = |length| MetadataRequest {
        topics: Some(vec!["x".repeat(length)]),
        ..MetadataRequest::default()
    };
    assert!(request_frame(&long(32767), 0, 1, None, Vec::new()).is_ok());
    assert_eq!(
        encode_error(&long(32768), 0),
        "topics has a length of 32768, the maximum is 32767"
    );
    let request = FetchRequest {
        max_wait: Duration::from_millis(1 << 31),
        ..FetchRequest::default()
    };
    assert_eq!(
        encode_error(&request, 0),
        "max_wait of 2147483648 ms is too long"
    );
}

#[test]
fn rejects_unsupported_versions() {
    let (api, version) = ("Fetch", 14);
    let request = FetchRequest::default();
    let error = request_frame(&request, version, 1, None, Vec::new()).unwrap_err();
    assert_eq!(error, EncodeError::Version { api, version });
    let error = FetchResponse::decode(version, &mut Reader::new(&[])).unwrap_err();
    assert_matches!(error, DecodeError::Version { .. });
    assert_eq!(error.to_string(), "version 14 of Fetch is not supported");
}

#[test]
fn omits_only_the_broker_with_an_invalid_port() {
    let body = [
        0, 0, 0, 2, 0, 0, 0, 7, 0, 1, b'h', 0, 1, 0x11, 0x70, // 70000
        0, 0, 0, 8, 0, 1, b'g', 0, 0, 0, 99, 0, 0, 0, 0,
    ];
    let response = MetadataResponse::decode(0, &mut Reader::new(&body)).unwrap();
    let ids: Vec<i32> = response.brokers.iter().map(|broker| broker.id).collect();
    assert_eq!(ids, [8]);
}

#[test]
fn metadata_without_topics_fails_in_version_0() {
    let request = MetadataRequest {
        topics: Some(Vec::new()),
        allow_auto_topic_creation: true,
    };
    assert_eq!(
        encode_error(&request, 0),
        "version 0 of Metadata cannot express an empty list of topics"
    );
    assert_eq!(again(&request, 1).0, request);
}

#[test]
fn fetches_offsets_of_all_partitions_from_version_2_on() {
    let request = FullOffsetFetchRequest {
        group: String::from("g"),
        partitions: None,
        require_stable: false,
    };
    for version in [0, 1] {
        let text = format!("version {version} of OffsetFetch cannot express all partitions");
        assert_eq!(encode_error(&request, version), text);
    }
    let none = FullOffsetFetchRequest {
        partitions: Some(Vec::new()),
        ..request.clone()
    };
    for request in [request, none] {
        assert_eq!(again(&request, 2).0, request);
    }
}

#[test]
fn rejects_coordinator_requests_for_transactions() {
    let error = FindCoordinatorRequest::decode(1, &mut Reader::new(&[0, 1, b'g', 1])).unwrap_err();
    assert_eq!(error.to_string(), "key_type has the unknown value 1");
}

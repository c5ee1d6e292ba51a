//! Compares every recorded frame with its index, and with its bytes after encoding it again.

use std::any::Any;

use serde_json::{Value, json};

use crate::protocol::tests::indexed_request::Indexed;
use crate::protocol::tests::indexed_response::InIndex;
use crate::protocol::tests::indexed_set::check_set;
use crate::protocol::tests::recorded;
use crate::protocol::tests::recorded::Vector;
use crate::protocol::{
    ApiVersionsRequest, ApiVersionsResponse, FetchRequest, FetchResponse, FindCoordinatorRequest,
    FindCoordinatorResponse, FullCommitRequest, FullOffsetFetchRequest, ListOffsetsRequest,
    ListOffsetsResponse, MessageSet, MetadataRequest, MetadataResponse, OffsetCommitResponse,
    OffsetFetchResponse, ProduceRequest, ProduceResponse, Reader, Request, RequestHeader, Response,
    request_frame, response_frame,
};

/// Responses whose encoding differs: an empty set is not encoded as null, and unreliable epochs are dropped.
const WRITTEN_DIFFERENTLY: [&str; 3] = [
    "made-fetch-v4-null-records",
    "k440-metadata-v7",
    "k440-metadata-v8",
];

/// Indexes that describe only a part of the request.
const INCOMPLETE_INDEX: [&str; 2] = ["k082-produce-v0-timed-out", "k090-produce-v0-timed-out"];

#[test]
fn index_is_complete() {
    assert_eq!(recorded::all().len(), 461);
}

#[test]
fn recorded_requests_round_trip() {
    for vector in basic_vectors().filter(|v| v.is_exchange()) {
        for frame in vector.requests() {
            let mut reader = Reader::new(&frame);
            let header = RequestHeader::decode(&mut reader).unwrap();
            let index = match vector.requests().len() {
                1 if !INCOMPLETE_INDEX.contains(&vector.name()) => &vector.entry["request"],
                _ => &Value::Null,
            };
            match header.api_key {
                0 => check_request::<ProduceRequest>(vector, &header, reader, &frame, index),
                1 => check_request::<FetchRequest>(vector, &header, reader, &frame, index),
                2 => check_request::<ListOffsetsRequest>(vector, &header, reader, &frame, index),
                3 => check_request::<MetadataRequest>(vector, &header, reader, &frame, index),
                8 => check_request::<FullCommitRequest>(vector, &header, reader, &frame, index),
                9 => {
                    check_request::<FullOffsetFetchRequest>(vector, &header, reader, &frame, index)
                }
                10 => {
                    check_request::<FindCoordinatorRequest>(vector, &header, reader, &frame, index);
                }
                // `groups` checks these.
                11..=16 | 69 => {}
                18 => check_request::<ApiVersionsRequest>(vector, &header, reader, &frame, index),
                key => panic!("{}: key {key}", vector.name()),
            }
        }
    }
}

#[test]
fn recorded_responses_match_the_index_and_round_trip() {
    let mut checked = 0;
    for vector in basic_vectors().filter(|v| v.has_frames()) {
        let expected = vector.expected();
        let responses = vector.responses();
        assert_eq!(expected.len(), responses.len(), "{}", vector.name());
        let mut requests = vector.requests().into_iter();
        for (response, expected) in responses.iter().zip(&expected) {
            let request = requests.next();
            let mut request = request.as_deref().map(Reader::new);
            let header = request
                .as_mut()
                .map(|it| RequestHeader::decode(it).unwrap());
            let (key, version) = vector.layout(header.as_ref());
            match key {
                0 => check_response::<ProduceResponse>(vector, version, response, expected, None),
                1 => {
                    let fetch = request.zip(header).map(|(mut request, header)| {
                        FetchRequest::decode(header.api_version, &mut request).unwrap()
                    });
                    let fetch = fetch.as_ref();
                    check_response::<FetchResponse>(vector, version, response, expected, fetch);
                }
                2 => {
                    check_response::<ListOffsetsResponse>(
                        vector, version, response, expected, None,
                    );
                }
                3 => check_response::<MetadataResponse>(vector, version, response, expected, None),
                8 => {
                    check_response::<OffsetCommitResponse>(
                        vector, version, response, expected, None,
                    );
                }
                9 => {
                    check_response::<OffsetFetchResponse>(
                        vector, version, response, expected, None,
                    );
                }
                10 => {
                    check_response::<FindCoordinatorResponse>(
                        vector, version, response, expected, None,
                    );
                }
                11..=16 | 69 => continue,
                18 => {
                    check_response::<ApiVersionsResponse>(
                        vector, version, response, expected, None,
                    );
                }
                key => panic!("{}: key {key}", vector.name()),
            }
            checked += 1;
        }
    }
    assert_eq!(checked, 326);
}

#[test]
fn recorded_message_sets_match_the_index() {
    let mut checked = 0;
    for vector in recorded::all().iter().filter(|v| !v.has_frames()) {
        let set = MessageSet::from(vector.message_set());
        check_set(vector.name(), &set, &vector.entry["expected"]);
        checked += 1;
    }
    assert_eq!(checked, 76);
}

#[test]
fn skips_recorded_aborted_transactions() {
    let named = |name: &str| recorded::all().iter().find(|v| v.name() == name).unwrap();
    let responses = named("made-fetch-v4-aborted").responses();
    let mut body = Reader::new(&responses[0]);
    body.i32("correlation_id").unwrap();
    let response = FetchResponse::decode(4, &mut body).unwrap();
    let partition = &response.partitions[0];
    let aborted = partition.header.aborted_transactions.as_deref().unwrap();
    let committed = partition.message_set.committed_messages(aborted);
    let offsets: Vec<i64> = committed.map(|message| message.unwrap().offset).collect();
    let expected = &named("made-m2-transactions").entry["expected"];
    assert_eq!(json!(offsets), expected["deliver_read_committed"]);
}

fn basic_vectors() -> impl Iterator<Item = &'static Vector> {
    recorded::all()
        .iter()
        .filter(|v| !v.is_about_log_identity())
}

pub(super) fn check_request<Q: Indexed>(
    vector: &Vector,
    header: &RequestHeader,
    mut body: Reader<'_>,
    frame: &[u8],
    index: &Value,
) {
    let name = vector.name();
    let version = header.api_version;
    assert_eq!(header.api_key, Q::KEY);
    let request = Q::decode(version, &mut body).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(body.remaining(), 0, "{name}");
    if let Some(produce) = (&request as &dyn Any).downcast_ref::<ProduceRequest>() {
        assert_eq!(
            produce.has_response(),
            vector.entry["outcome"] == "response",
            "{name}"
        );
    }
    let encode = |request: &Q| {
        let client_id = header.client_id.as_deref();
        let buffer = vec![1; 3];
        request_frame(request, version, header.correlation_id, client_id, buffer).unwrap()
    };
    assert_eq!(encode(&request)[4..], *frame, "{name}");
    if !Q::is_incomplete(index) {
        let described = Q::from_index(index, &request);
        assert_eq!(described, request, "{name}");
        assert_eq!(encode(&described)[4..], *frame, "{name}");
    }
}

pub(super) fn check_response<P: InIndex>(
    vector: &Vector,
    version: i16,
    frame: &[u8],
    expected: &Value,
    fetch: Option<&FetchRequest>,
) {
    let name = vector.name();
    let mut expected = expected.clone();
    let mut body = Reader::new(frame);
    let correlation_id = body.i32("correlation_id").unwrap();
    let fields = expected.as_object_mut().unwrap();
    assert_eq!(
        fields.remove("correlation_id"),
        Some(json!(correlation_id)),
        "{name}"
    );
    let response = P::decode(version, &mut body).unwrap();
    assert_eq!(body.remaining(), 0, "{name}");
    response.check_more(name, &mut expected, fetch);
    assert_eq!(response.to_index(version), expected, "{name}");
    if WRITTEN_DIFFERENTLY.contains(&name) {
        return;
    }
    let again = response_frame(&response, version, correlation_id, Vec::new()).unwrap();
    assert_eq!(again[4..], *frame, "{name}");
}

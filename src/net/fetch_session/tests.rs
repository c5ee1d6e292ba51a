//! Fetch sessions with a scripted broker.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::*;
use crate::error::Error;
use crate::net::fake_broker::{FakeBroker, FakeBrokerBuilder};
use crate::net::{Absence, ProtocolVersion, SimpleConsumer, SimpleConsumerOptions};
use crate::protocol::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FetchResponse, FetchSink,
    FetchedPartition, MessageSet, PartitionHeader, Request,
};

const SESSION: i32 = 77;

/// A broker, its client, and the messages between them.
struct Bench {
    broker: FakeBroker,
    consumer: SimpleConsumer,
    session: FetchSession,
    requests: Arc<Mutex<Vec<FetchRequest>>>,
    /// The next responses. With none left, the broker opens a session.
    responses: Arc<Mutex<Vec<FetchResponse>>>,
}

/// Session, positions, and partitions to forget.
type Summary = (FetchMetadata, Vec<(i32, i64)>, Vec<i32>);

/// Ignores the partitions.
struct Sink;

impl FetchSink for Sink {
    fn buffer(&mut self, _: &str, _: i32, _: usize) -> Vec<u8> {
        Vec::new()
    }

    fn partition(&mut self, _: &str, _: i32, _: PartitionHeader, _: Vec<u8>) {}
}

impl Bench {
    /// Starts a broker that supports Fetch up to `most`.
    fn new(most: i16) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let responses = Arc::new(Mutex::new(Vec::<FetchResponse>::new()));
        let (received, script) = (Arc::clone(&requests), Arc::clone(&responses));
        let broker = FakeBrokerBuilder::default()
            .respond(move |_: ApiVersionsRequest| serving_fetch(most))
            .respond(move |request: FetchRequest| {
                received.lock().push(request);
                let mut script = script.lock();
                match script.is_empty() {
                    true => of_session(Some(SESSION)),
                    false => script.remove(0),
                }
            })
            .start();
        let options = SimpleConsumerOptions {
            broker_version: ProtocolVersion::V0_10,
            ..SimpleConsumerOptions::default()
        };
        Self {
            consumer: SimpleConsumer::new(broker.address(), options).unwrap(),
            broker,
            session: FetchSession::new(),
            requests,
            responses,
        }
    }

    fn add_responses(&self, responses: impl IntoIterator<Item = FetchResponse>) {
        self.responses.lock().extend(responses);
    }

    fn fetch(&mut self, wanted: &[(i32, i64)]) -> Result<Absence, Error> {
        let mut request = FetchRequest::default();
        for (partition, offset) in wanted {
            request = request.fetch(orders(*partition), *offset, 1 << 20);
        }
        self.consumer
            .fetch_into(&mut self.session, &mut request, &mut Sink)
    }

    fn absence(&mut self, wanted: &[(i32, i64)]) -> Absence {
        self.fetch(wanted).unwrap()
    }

    /// Returns the requests since the last call.
    fn take_requests(&self) -> Vec<Summary> {
        let requests = std::mem::take(&mut *self.requests.lock()).into_iter();
        let requests = requests.map(|request| {
            let positions = request.partitions.iter();
            let forgotten = request.forgotten.iter();
            (
                request.metadata,
                positions
                    .map(|it| (it.topic_partition.partition(), it.fetch_offset))
                    .collect(),
                forgotten.map(TopicPartition::partition).collect(),
            )
        });
        requests.collect()
    }
}

fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new("orders", partition)
}

fn serving_fetch(most: i16) -> ApiVersionsResponse {
    ApiVersionsResponse {
        throttle_time: None,
        error: None,
        api_versions: vec![ApiVersion {
            api_key: FetchRequest::KEY,
            min_version: 0,
            max_version: most,
        }],
    }
}

fn of_session(session_id: Option<i32>) -> FetchResponse {
    FetchResponse {
        session_id,
        ..FetchResponse::default()
    }
}

fn refusal(code: ErrorCode) -> FetchResponse {
    FetchResponse {
        error: Some(code),
        ..FetchResponse::default()
    }
}

fn full() -> FetchMetadata {
    FetchMetadata::Full { closing: None }
}

fn incremental(epoch: i32) -> FetchMetadata {
    FetchMetadata::Incremental {
        session_id: SESSION,
        epoch,
    }
}

#[test]
fn sends_only_changes_within_a_session() {
    let mut bench = Bench::new(11);
    assert_eq!(bench.absence(&[(0, 10), (1, 20)]), Absence::Failed);
    assert_eq!(
        bench.take_requests(),
        [(full(), vec![(0, 10), (1, 20)], vec![])]
    );
    assert_eq!(bench.absence(&[(0, 15), (1, 20)]), Absence::Unchanged);
    bench.fetch(&[(0, 15), (1, 20)]).unwrap();
    // The stream of partition 1 has no room for a while.
    bench.fetch(&[(0, 15)]).unwrap();
    bench.fetch(&[(0, 15)]).unwrap();
    bench.fetch(&[(0, 16), (1, 20), (2, 0)]).unwrap();
    assert_eq!(
        bench.take_requests(),
        [
            (incremental(1), vec![(0, 15)], vec![]),
            (incremental(2), vec![], vec![]),
            (incremental(3), vec![], vec![1]),
            (incremental(4), vec![], vec![]),
            (incremental(5), vec![(0, 16), (1, 20), (2, 0)], vec![]),
        ]
    );
    assert_eq!(bench.broker.connections(), 1);
}

#[test]
fn restarts_session_if_fetcher_regains_a_partition() {
    // An incremental response would omit the high watermark, which the fetcher no longer has.
    let mut bench = Bench::new(11);
    bench.session.restart_for(&orders(0));
    bench.fetch(&[(0, 10)]).unwrap();
    bench.session.restart_for(&orders(1));
    bench.fetch(&[(0, 10), (1, 20)]).unwrap();
    bench.session.restart_for(&orders(0));
    bench.fetch(&[(0, 10), (1, 20)]).unwrap();
    let restarted = FetchMetadata::Full {
        closing: Some(SESSION),
    };
    assert_eq!(
        bench.take_requests(),
        [
            (full(), vec![(0, 10)], vec![]),
            (incremental(1), vec![(1, 20)], vec![]),
            (restarted, vec![(0, 10), (1, 20)], vec![]),
        ]
    );
}

#[test]
fn incremental_request_keeps_all_other_fields() {
    let mut bench = Bench::new(11);
    bench.fetch(&[(0, 10)]).unwrap();
    let mut request = FetchRequest {
        max_wait: Duration::from_millis(123),
        min_bytes: 5,
        max_bytes: 6,
        rack: String::from("here"),
        ..FetchRequest::default()
    }
    .fetch(orders(0), 10, 1 << 20);
    let response = bench
        .consumer
        .fetch_into(&mut bench.session, &mut request, &mut Sink);
    response.unwrap();
    let sent = bench.requests.lock().pop().unwrap();
    let expected = FetchRequest {
        metadata: incremental(1),
        partitions: Vec::new(),
        ..request
    };
    assert_eq!(sent, expected);
}

#[test]
fn replaces_dropped_session_at_once() {
    let cases = [
        (ErrorCode::FetchSessionIdNotFound, None),
        (ErrorCode::InvalidFetchSessionEpoch, Some(SESSION)),
    ];
    for (code, closing) in cases {
        let mut bench = Bench::new(11);
        bench.fetch(&[(0, 10), (1, 20)]).unwrap();
        bench.take_requests();
        bench.add_responses([refusal(code)]);
        let absence = bench.absence(&[(0, 11), (1, 20)]);
        assert_eq!(absence, Absence::Failed, "of the second response");
        bench.fetch(&[(0, 12), (1, 20)]).unwrap();
        assert_eq!(
            bench.take_requests(),
            [
                (incremental(1), vec![(0, 11)], vec![]),
                (
                    FetchMetadata::Full { closing },
                    vec![(0, 11), (1, 20)],
                    vec![]
                ),
                (incremental(1), vec![(0, 12)], vec![]),
            ],
            "{code}"
        );
    }
}

#[test]
fn session_error_after_full_request_is_returned() {
    let mut bench = Bench::new(11);
    bench.add_responses([refusal(ErrorCode::FetchSessionIdNotFound)]);
    let error = bench.fetch(&[(0, 10)]).unwrap_err();
    let code = ErrorCode::FetchSessionIdNotFound;
    assert!(matches!(error, Error::Refused { code: it, .. } if it == code));
    assert!(error.to_string().contains("refused Fetch"), "{error}");
    assert_eq!(bench.take_requests().len(), 1);
    bench.fetch(&[(0, 10)]).unwrap();
    assert_eq!(bench.take_requests(), [(full(), vec![(0, 10)], vec![])]);
}

#[test]
fn reconnecting_starts_a_new_session() {
    let mut bench = Bench::new(11);
    bench.fetch(&[(0, 10), (1, 20)]).unwrap();
    bench.fetch(&[(0, 11), (1, 20)]).unwrap();
    bench.take_requests();
    bench.broker.hang_up();
    assert_eq!(bench.absence(&[(0, 12), (1, 20)]), Absence::Failed);
    assert_eq!(
        bench.take_requests(),
        [(full(), vec![(0, 12), (1, 20)], vec![])]
    );
    let received = bench.broker.received();
    let api_versions = received
        .iter()
        .filter(|it| it.api_key == ApiVersionsRequest::KEY);
    assert_eq!(api_versions.count(), 2, "one for each connection");
}

#[test]
fn sends_full_requests_without_a_session() {
    let mut bench = Bench::new(11);
    bench.add_responses([of_session(None), of_session(None)]);
    for offset in 10..12 {
        assert_eq!(bench.absence(&[(0, offset), (1, 20)]), Absence::Failed);
        assert_eq!(
            bench.take_requests(),
            [(full(), vec![(0, offset), (1, 20)], vec![])]
        );
    }
}

#[test]
fn starts_new_session_after_other_session_id() {
    for other in [None, Some(SESSION + 1)] {
        let mut bench = Bench::new(11);
        bench.add_responses([of_session(Some(SESSION)), of_session(other)]);
        for _ in 0..3 {
            bench.fetch(&[(0, 10)]).unwrap();
        }
        assert_eq!(
            bench.take_requests(),
            [
                (full(), vec![(0, 10)], vec![]),
                (incremental(1), vec![], vec![]),
                (full(), vec![(0, 10)], vec![]),
            ]
        );
    }
}

#[test]
fn sends_no_session_before_version_7() {
    let mut bench = Bench::new(6);
    for _ in 0..2 {
        assert_eq!(bench.absence(&[(0, 10)]), Absence::Failed);
        let none = FetchMetadata::Sessionless { closing: None };
        assert_eq!(bench.take_requests(), [(none, vec![(0, 10)], vec![])]);
    }
}

#[test]
fn empty_response_over_quota_is_throttled() {
    let mut bench = Bench::new(11);
    let throttled = FetchResponse {
        throttle_time: Some(Duration::from_millis(5)),
        ..FetchResponse::default()
    };
    let partition = FetchedPartition {
        topic_partition: orders(0),
        header: PartitionHeader::default(),
        message_set: MessageSet::default(),
    };
    let late = FetchResponse {
        partitions: vec![partition],
        ..throttled.clone()
    };
    bench.add_responses([throttled, late]);
    assert_eq!(bench.absence(&[(0, 10)]), Absence::Throttled);
    assert_eq!(bench.absence(&[(0, 10)]), Absence::Failed);
}

#[test]
fn epoch_wraps_to_one() {
    let after = |epoch| next_metadata(incremental(epoch), SESSION);
    assert_eq!(after(1), incremental(2));
    assert_eq!(after(i32::MAX - 1), incremental(i32::MAX));
    assert_eq!(after(i32::MAX), incremental(1));
}

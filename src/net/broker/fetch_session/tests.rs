//! Fetch sessions with a scripted broker.

mod harness;

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::*;
use crate::error::Error;
use crate::net::fake_broker::{FakeBroker, FakeBrokerBuilder};
use crate::net::{Absence, ProtocolVersion, SimpleConsumer, SimpleConsumerOptions};
use crate::protocol::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FetchResponse, FetchedPartition,
    MessageSet, PartitionHeader, Request,
};

use harness::*;

#[test]
fn sends_only_changes_within_a_session() {
    let mut harness = SessionHarness::new(11);
    assert_eq!(harness.absence(&[(0, 10), (1, 20)]), Absence::Unexpected);
    assert_eq!(
        harness.take_requests(),
        [(full(), vec![(0, 10), (1, 20)], vec![])]
    );
    assert_eq!(harness.absence(&[(0, 15), (1, 20)]), Absence::Unchanged);
    harness.fetch(&[(0, 15), (1, 20)]).unwrap();
    // The stream of partition 1 has no room for a while.
    harness.fetch(&[(0, 15)]).unwrap();
    harness.fetch(&[(0, 15)]).unwrap();
    harness.fetch(&[(0, 16), (1, 20), (2, 0)]).unwrap();
    assert_eq!(
        harness.take_requests(),
        [
            (incremental(1), vec![(0, 15)], vec![]),
            (incremental(2), vec![], vec![]),
            (incremental(3), vec![], vec![1]),
            (incremental(4), vec![], vec![]),
            (incremental(5), vec![(0, 16), (1, 20), (2, 0)], vec![]),
        ]
    );
    assert_eq!(harness.broker.connections(), 1);
}

#[test]
fn a_kept_partition_stays_until_its_release() {
    let mut harness = SessionHarness::new(11);
    let at = |partition, offset| FetchRequest::default().fetch(orders(partition), offset, 1 << 20);
    harness.fetch(&[(0, 10), (1, 20)]).unwrap();
    harness.take_requests();
    for mut kept in [at(1, 20), at(2, 30)] {
        harness.session.keep(kept.partitions.remove(0));
    }
    harness.fetch(&[(0, 10)]).unwrap();
    harness.fetch(&[]).unwrap();
    harness.session.release(orders(1));
    harness.fetch(&[]).unwrap();
    harness.broker.hang_up();
    harness.fetch(&[(3, 40)]).unwrap();
    assert_eq!(
        harness.take_requests(),
        [
            (incremental(1), vec![(2, 30)], vec![]),
            (incremental(2), vec![], vec![0]),
            (incremental(3), vec![], vec![1]),
            (full(), vec![(3, 40), (2, 30)], vec![]),
        ]
    );
}

#[test]
fn restarts_session_if_fetcher_regains_a_partition() {
    // An incremental response would omit the high watermark, which the fetcher no longer has.
    let mut harness = SessionHarness::new(11);
    harness.session.restart_for(&orders(0));
    harness.fetch(&[(0, 10)]).unwrap();
    harness.session.restart_for(&orders(1));
    harness.fetch(&[(0, 10), (1, 20)]).unwrap();
    harness.session.restart_for(&orders(0));
    harness.fetch(&[(0, 10), (1, 20)]).unwrap();
    let restarted = FetchMetadata::Full {
        closing: Some(SESSION),
    };
    assert_eq!(
        harness.take_requests(),
        [
            (full(), vec![(0, 10)], vec![]),
            (incremental(1), vec![(1, 20)], vec![]),
            (restarted, vec![(0, 10), (1, 20)], vec![]),
        ]
    );
}

#[test]
fn incremental_request_keeps_all_other_fields() {
    let mut harness = SessionHarness::new(11);
    harness.fetch(&[(0, 10)]).unwrap();
    let request = FetchRequest {
        max_wait: Duration::from_millis(123),
        min_bytes: 5,
        max_bytes: 6,
        rack: String::from("here"),
        ..FetchRequest::default()
    }
    .fetch(orders(0), 10, 1 << 20);
    harness.send(&request).unwrap();
    let sent = harness.requests.lock().pop().unwrap();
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
        let mut harness = SessionHarness::new(11);
        harness.fetch(&[(0, 10), (1, 20)]).unwrap();
        harness.take_requests();
        harness.add_responses([refusal(code)]);
        let absence = harness.absence(&[(0, 11), (1, 20)]);
        assert_eq!(absence, Absence::Unexpected, "of the second response");
        harness.fetch(&[(0, 12), (1, 20)]).unwrap();
        assert_eq!(
            harness.take_requests(),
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
    let mut harness = SessionHarness::new(11);
    harness.add_responses([refusal(ErrorCode::FetchSessionIdNotFound)]);
    let error = harness.fetch(&[(0, 10)]).unwrap_err();
    let code = ErrorCode::FetchSessionIdNotFound;
    assert_matches!(error, Error::Refused { code: it, .. } if it == code);
    assert!(error.to_string().contains("refused Fetch"), "{error}");
    assert_eq!(harness.take_requests().len(), 1);
    harness.fetch(&[(0, 10)]).unwrap();
    assert_eq!(harness.take_requests(), [(full(), vec![(0, 10)], vec![])]);
}

#[test]
fn reconnecting_starts_a_new_session() {
    let mut harness = SessionHarness::new(11);
    harness.fetch(&[(0, 10), (1, 20)]).unwrap();
    harness.fetch(&[(0, 11), (1, 20)]).unwrap();
    harness.take_requests();
    harness.broker.hang_up();
    assert_eq!(harness.absence(&[(0, 12), (1, 20)]), Absence::Unexpected);
    assert_eq!(
        harness.take_requests(),
        [(full(), vec![(0, 12), (1, 20)], vec![])]
    );
    let received = harness.broker.received();
    let api_versions = received
        .iter()
        .filter(|it| it.api_key == ApiVersionsRequest::KEY);
    assert_eq!(api_versions.count(), 2, "one for each connection");
}

#[test]
fn requests_a_partition_that_only_an_earlier_session_had() {
    let mut harness = SessionHarness::new(11);
    harness.fetch(&[(0, 10), (1, 20)]).unwrap();
    harness.session.restart();
    harness.fetch(&[(0, 10)]).unwrap();
    harness.fetch(&[(0, 10), (1, 20)]).unwrap();
    let expected = (incremental(1), vec![(1, 20)], vec![]);
    assert_eq!(harness.take_requests().pop(), Some(expected));
}

#[test]
fn sends_full_requests_without_a_session() {
    let mut harness = SessionHarness::new(11);
    harness.add_responses([of_session(None), of_session(None)]);
    for offset in 10..12 {
        assert_eq!(
            harness.absence(&[(0, offset), (1, 20)]),
            Absence::Unexpected
        );
        assert_eq!(
            harness.take_requests(),
            [(full(), vec![(0, offset), (1, 20)], vec![])]
        );
    }
}

#[test]
fn starts_new_session_after_other_session_id() {
    for other in [None, Some(SESSION + 1)] {
        let mut harness = SessionHarness::new(11);
        harness.add_responses([of_session(Some(SESSION)), of_session(other)]);
        for _ in 0..3 {
            harness.fetch(&[(0, 10)]).unwrap();
        }
        assert_eq!(
            harness.take_requests(),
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
    let mut harness = SessionHarness::new(6);
    for _ in 0..2 {
        assert_eq!(harness.absence(&[(0, 10)]), Absence::Unexpected);
        let none = FetchMetadata::Sessionless { closing: None };
        assert_eq!(harness.take_requests(), [(none, vec![(0, 10)], vec![])]);
    }
}

#[test]
fn empty_response_over_quota_is_throttled() {
    let mut harness = SessionHarness::new(11);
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
    harness.add_responses([throttled, late]);
    assert_eq!(harness.absence(&[(0, 10)]), Absence::Throttled);
    assert_eq!(harness.absence(&[(0, 10)]), Absence::Unexpected);
}

#[test]
fn epoch_wraps_to_one() {
    let after = |epoch| next_metadata(incremental(epoch), SESSION);
    assert_eq!(after(1), incremental(2));
    assert_eq!(after(i32::MAX - 1), incremental(i32::MAX));
    assert_eq!(after(i32::MAX), incremental(1));
}

#[test]
fn topic_ids_need_version_13() {
    for (most, is_by_id) in [(11, false), (12, false), (13, true), (18, true)] {
        let mut harness = SessionHarness::new(most);
        harness.session.identify(&orders(0), TopicId::new(1));
        harness.fetch(&[(0, 10)]).unwrap();
        assert_eq!(harness.session.checks_ids(), is_by_id);
        let sent = harness.requests.lock().remove(0).partitions.remove(0);
        assert_eq!(sent.topic_partition != orders(0), is_by_id);
    }
}

#[test]
fn another_id_or_a_return_to_names_starts_a_new_session() {
    type Change = fn(&mut SessionHarness);
    let changes: [(Change, bool); 4] = [
        (|it| it.session.identify(&orders(0), TopicId::new(2)), true),
        (|it| it.session.identify(&orders(1), None), false),
        (|it| it.session.require_leader(), false),
        (
            |it| it.add_responses([refusal(ErrorCode::FetchSessionTopicIdError)]),
            true,
        ),
    ];
    for (change, is_by_id) in changes {
        let mut harness = SessionHarness::new(13);
        for absence in [Absence::Unexpected, Absence::Unchanged] {
            harness.session.identify(&orders(0), TopicId::new(1));
            assert_eq!(harness.absence(&[(0, 10)]), absence);
        }
        change(&mut harness);
        assert_eq!(harness.session.checks_ids(), is_by_id);
        assert_eq!(harness.absence(&[(0, 10)]), Absence::Unexpected);
        let closing = Some(SESSION);
        let expected = (FetchMetadata::Full { closing }, vec![(0, 10)], vec![]);
        assert_eq!(harness.take_requests().pop(), Some(expected));
    }
}

//! Offsets in Kafka while the coordinator fails, or the topic changes.

use std::time::Duration;

use crate::offsets::tests::store::*;
use crate::runtime::{scope, sleep};

const LOADING: ErrorCode = ErrorCode::CoordinatorLoadInProgress;
const UNKNOWN: ErrorCode = ErrorCode::UnknownTopicOrPartition;
const DENIED: ErrorCode = ErrorCode::GroupAuthorizationFailed;

#[test]
fn a_failed_lookup_is_retried_and_is_no_missing_offset() {
    // The old broker refuses each partition, and the new one the whole request.
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        simulate(move || {
            let store = Store::on(version, IN_KAFKA);
            store.commit(0, 7).unwrap();
            for (codes, expected, requests) in [
                (&[LOADING; 2][..], Ok(Some(7)), 3),
                (&[LOADING; 3], Err(LOADING), 3),
                (&[DENIED], Err(DENIED), 1),
            ] {
                println!("codes {codes:?}, expected {expected:?}");
                assert_eq!(start_after(&store, codes), expected, "{version} {codes:?}");
                assert_eq!(store.requests(Api::OffsetFetch), requests);
            }
        });
    }
}

#[test]
fn an_unknown_partition_needs_a_second_search_to_be_new() {
    simulate(|| {
        let store = Store::new(IN_KAFKA);
        store.commit(0, 7).unwrap();
        store.cluster.take_requests();
        for (last, expected) in [
            (&[][..], Ok(Some(7))),
            (&[LOADING], Err(LOADING)),
            (&[UNKNOWN], Ok(None)),
        ] {
            store.refuse(Api::OffsetFetch, &[UNKNOWN; 3]);
            assert_eq!(start_after(&store, last), expected);
            assert_eq!(store.requests(Api::FindCoordinator), 1);
        }
    });
}

#[test]
fn a_deletion_or_a_shutdown_during_the_retries_is_an_error() {
    type Change = fn(&Store);
    let rows: [(Change, Error); 3] = [
        (
            |it| it.cluster.delete_topic("orders").unwrap(),
            Error::GroupChanged,
        ),
        (|it| _ = it.stopper.stop(), Error::Closed),
        (
            |it| it.cluster.sessions.with(|it| it.disconnect(0, 0, 60_000)),
            Error::SessionExpired,
        ),
    ];
    for (change, expected) in rows {
        simulate(move || {
            let store =
                Store::new(&[IN_KAFKA, &[("offsets.channel.backoff.ms", "10000")]].concat());
            store.refuse(Api::OffsetFetch, &[UNKNOWN; 4]);
            let error = scope(|scope| {
                let lookup = scope.spawn(|| store.fetch(0));
                sleep(Duration::from_secs(1));
                change(&store);
                lookup.join().unwrap()
            });
            assert_eq!(error.unwrap_err().chain(), expected.chain());
        });
    }
}

#[test]
fn an_assignment_finds_a_partition_that_was_just_added() {
    simulate(|| {
        let mut store = Store::on(BrokerVersion::V2_3, IN_KAFKA);
        store.call.origins = store.fetch(0).unwrap().origins;
        store.commit(0, 7).unwrap();
        store.cluster.add_partitions("orders", 2).unwrap();
        let stored = store.fetch(1).unwrap();
        assert_eq!(stored.added, [orders(1)].into());
        assert_eq!(stored.topics["orders"].partitions(), [0, 1]);
    });
}

#[test]
fn a_pending_offset_of_another_member_delays_no_start() {
    simulate(|| {
        let store = Store::on(BrokerVersion::V4_4, IN_KAFKA);
        store.cluster.add_partitions("orders", 2).unwrap();
        store.commit(0, 7).unwrap();
        let id = store.cluster.begin_transaction().unwrap();
        store
            .cluster
            .commit_offset_in_transaction(id, "group", "orders", 1, 3)
            .unwrap();
        assert_eq!(store.start(), Some(At(7)));
        assert!(store.fetch(1).unwrap_err().pending_offset().is_some());
    });
}

#[test]
fn a_member_without_partitions_needs_no_coordinator() {
    simulate(|| {
        let store = Store::new(IN_KAFKA);
        store.cluster.stop(0).unwrap();
        assert!(
            store
                .store
                .fetch(&[], &store.call)
                .unwrap()
                .offsets
                .is_empty()
        );
        assert!(store.store.commit(&[], &store.call).unwrap().is_empty());
    });
}

#[test]
fn only_the_reset_of_a_missing_partition_may_be_refused() {
    simulate(|| {
        let mut store = Store::new(IN_KAFKA);
        store.commit(0, 7).unwrap();
        for (row, succeeds) in [
            ((1, 0, UNKNOWN, false), true),
            ((0, 0, UNKNOWN, false), false),
            ((1, 1, UNKNOWN, false), false),
            ((1, 0, DENIED, false), false),
            ((1, 0, UNKNOWN, true), false),
        ] {
            let (partition, offset, code, is_explicit) = row;
            store.call.is_explicit = is_explicit;
            store.refuse(Api::OffsetCommit, &[code]);
            assert_eq!(store.commit(partition, offset).is_ok(), succeeds, "{row:?}");
        }
        assert_eq!(store.context.stats.kafka_commits.get(), 1);
    });
}

/// Returns the stored offset of partition 0 while the coordinator responds with `codes`.
fn start_after(store: &Store, codes: &[ErrorCode]) -> Result<Option<i64>, ErrorCode> {
    store.refuse(Api::OffsetFetch, codes);
    match store.fetch(0) {
        Ok(stored) => Ok(stored.offsets.get(&orders(0)).and_then(|it| it.number())),
        Err(Error::Partition { code, .. } | Error::Refused { code, .. }) => Err(code),
        Err(other) => panic!("{other}"),
    }
}

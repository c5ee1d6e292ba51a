//! Offsets in the store that the member does not use.

use std::assert_matches;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::config::OffsetsStorage;
use crate::offsets::tests::store::*;
use crate::tests::logged_warnings::warnings_of;

#[test]
fn a_usable_offset_in_the_other_storage_is_reported_once() {
    type Change = fn(&Store);
    let rows: [(&str, i64, Change, bool); 4] = [
        ("a usable offset", 0, |_| (), true),
        ("an unknown offset", -1, |_| (), false),
        ("a recreated topic", 5, Store::recreate_topic, false),
        (
            "an offset in both storages",
            5,
            |it| it.commit(0, 0).unwrap(),
            false,
        ),
    ];
    for (label, offset, change, is_reported) in rows {
        println!("{label}");
        simulate(move || {
            let store = Store::on(BrokerVersion::V2_3, IN_KAFKA);
            store.put(&offset.to_string());
            change(&store);
            assert_eq!(store.start(), store.start());
            let event = Event::OffsetsInOtherStorage {
                storage: OffsetsStorage::ZooKeeper,
                offsets: vec![(orders(0), offset)],
            };
            assert_eq!(
                store.reported(),
                Vec::from_iter(is_reported.then_some(event))
            );
        });
    }
}

#[test]
fn a_failed_search_matters_only_if_messages_could_be_skipped() {
    use ErrorCode::*;
    // `auto.offset.reset`, `fail.on.data.loss` and the error; whether the start fails or warns, and its requests.
    for (row, expected) in [
        (
            ("largest", "true", CoordinatorLoadInProgress),
            (true, false, 5),
        ),
        (
            ("largest", "false", CoordinatorLoadInProgress),
            (false, true, 5),
        ),
        (
            ("smallest", "true", CoordinatorLoadInProgress),
            (false, false, 1),
        ),
        (
            ("largest", "true", TopicAuthorizationFailed),
            (false, true, 1),
        ),
        (
            ("largest", "true", GroupAuthorizationFailed),
            (false, false, 1),
        ),
        (
            ("largest", "true", UnknownTopicOrPartition),
            (false, false, 1),
        ),
    ] {
        simulate(move || {
            let (reset, is_strict, code) = row;
            let store = Store::new(&[
                ("auto.offset.reset", reset),
                ("fail.on.data.loss", is_strict),
                ("stop.at.end", "true"),
            ]);
            store.refuse(Api::OffsetFetch, &[code; 9]);
            let mut fails = false;
            let warnings = warnings_of(|| fails = store.fetch(0).is_err());
            let warns = warnings.contains("whether the group needs offsets.storage=kafka");
            assert_eq!(
                (fails, warns, store.requests(Api::OffsetFetch)),
                expected,
                "{row:?}"
            );
        });
    }
}

#[test]
fn a_denied_topic_hides_no_offset_of_another_one() {
    simulate(|| {
        let properties = [IN_KAFKA, &[("auto.offset.reset", "largest")]].concat();
        let store = Store::on(BrokerVersion::V2_3, &properties);
        store.cluster.create_topic("bills", 1, 1).unwrap();
        store.put("5");
        store
            .cluster
            .sessions
            .with(|it| it.denied = Some("/consumers/group/offsets/bills/0"));
        let both = [TopicPartition::new("bills", 0), orders(0)];
        let warnings = warnings_of(|| drop(store.store.fetch(&both, &store.call).unwrap()));
        assert!(
            warnings.contains("whether the group needs offsets.storage=zookeeper"),
            "{warnings}"
        );
        let (storage, offsets) = (OffsetsStorage::ZooKeeper, vec![(orders(0), 5)]);
        assert_eq!(
            store.reported(),
            [Event::OffsetsInOtherStorage { storage, offsets }]
        );
    });
}

#[test]
fn a_shutdown_during_the_search_starts_no_partition() {
    simulate(|| {
        let store = Store::new(&[]);
        store.stopper.stop();
        assert_matches!(store.fetch(0), Err(Error::Closed));
    });
}

#[test]
fn the_search_creates_no_offsets_topic() {
    simulate(|| {
        let store = Store::new(&[]);
        store.cluster.delete_topic(OFFSETS_TOPIC).unwrap();
        assert_eq!(store.start(), None);
        assert_eq!(store.requests(Api::FindCoordinator), 0);
    });
}

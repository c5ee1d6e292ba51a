//! The lag and the resets of a group while the brokers omit some of its partitions.

use super::harness::{admin_of, import};
use crate::admin::{GroupAdmin, ResetTarget, TopicSelection};
use crate::config::GroupCoordination::{self, Kafka, ZooKeeper};
use crate::protocol::MetadataResponse;
use crate::tests::kit::*;
use crate::tests::simulator::edit_responses;

/// The kind of the group, its partitions with an offset, and those of three that the brokers list.
const ROWS: [(GroupCoordination, &[i32], &[i32]); 6] = [
    (Kafka, &[0, 1, 2], &[0, 2]),
    (Kafka, &[0], &[0, 2]),
    (Kafka, &[2], &[1, 2]),
    (Kafka, &[0, 1, 2], &[0]),
    (ZooKeeper, &[0, 1, 2], &[0, 2]),
    (ZooKeeper, &[0], &[0]),
];

#[test]
fn the_total_lag_is_unknown_with_an_omitted_partition() {
    with_each_row(|admin, _| {
        let group = admin.describe(GROUP).unwrap();
        assert_eq!((group.partitions.len(), group.lag()), (3, None));
        let notes = group.notes().concat();
        assert!(notes.contains("the brokers omit orders/"), "{notes}");
    });
}

#[test]
fn a_reset_fails_unless_it_names_the_listed_partitions() {
    with_each_row(|admin, listed| {
        let plan = |topics: &[_]| admin.plan_reset(GROUP, topics, &ResetTarget::Earliest, false);
        let selection = |partitions: &[i32]| TopicSelection {
            topic: TOPIC.into(),
            partitions: partitions.to_vec(),
        };
        for whole in [plan(&[]), plan(&[selection(&[])])] {
            let error = whole.unwrap_err().to_string();
            assert!(error.contains("with --topic orders:N"), "{error}");
        }
        let named = plan(&[selection(listed)]).unwrap();
        assert_eq!(named.changes.len(), listed.len());
        admin.reset(&named).unwrap();
    });
}

/// Runs `test` with an admin and the listed partitions.
fn with_each_row(test: fn(&GroupAdmin, &[i32])) {
    for (coordination, committed, listed) in ROWS {
        println!("{coordination:?}, offsets of {committed:?}, listed: {listed:?}");
        simulate(move || {
            let cluster = start(modern(), 3);
            import(&admin_of(&cluster, coordination), GROUP, committed, 2);
            let _tap = edit_responses(move |response: &mut MetadataResponse| {
                for topic in response.topics.iter_mut().filter(|it| it.topic == TOPIC) {
                    topic.partitions.retain(|it| listed.contains(&it.partition));
                }
            });
            test(&admin_of(&cluster, coordination), listed);
        });
    }
}

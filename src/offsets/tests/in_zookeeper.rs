//! Offsets in ZooKeeper while other clients write them, or the topic changes.

use std::assert_matches;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::offsets::Committer;
use crate::offsets::offset_store::OffsetCall;
use crate::offsets::tests::store::*;
use crate::runtime::{scope, sleep};
use crate::zk::tests::in_memory::{Fault, Target};

#[test]
fn a_commit_can_return_to_the_offset_of_the_start() {
    simulate(|| {
        let store = started_at_5(&[]);
        for offset in [9, 5, 5] {
            store.commit(0, offset).unwrap();
            assert_eq!(store.in_zookeeper(), Some(offset));
        }
        assert_eq!(store.reported(), []);
        assert_eq!(store.context.stats.zookeeper_commits.get(), 2);
    });
}

#[test]
fn only_a_tool_writes_its_unchanged_offset_over_a_reset() {
    simulate(|| {
        let mut store = started_at_5(&[]);
        store.put("2");
        let explicit = OffsetCall {
            is_explicit: true,
            ..store.call.clone()
        };
        store.store.commit(&[(orders(0), 5)], &explicit).unwrap();
        store.call.session = None;
        store.commit(0, 5).unwrap();
        assert_eq!(store.in_zookeeper(), Some(2));

        let tool = Committer::new(
            store.context.clone(),
            Arc::clone(&store.store),
            Box::new(|| None),
        );
        tool.commit(&[(orders(0), 5)], &HashMap::new(), 1, &store.call.stop)
            .unwrap();
        assert_eq!(store.in_zookeeper(), Some(5));
    });
}

#[test]
fn a_commit_reports_each_other_value_that_it_replaces() {
    for (other, reported) in [("5", None), ("4", Some(Some(4))), ("text", Some(None))] {
        simulate(move || {
            let store = started_at_5(&[]);
            store.put(other);
            store.commit(0, 9).unwrap();
            let event = |found| Event::OffsetOverwritten {
                topic_partition: orders(0),
                found,
                stored: 9,
            };
            assert_eq!(store.reported(), Vec::from_iter(reported.map(event)));
            assert_eq!(
                store.context.stats.offsets_overwritten.get(),
                u64::from(reported.is_some())
            );
        });
    }
}

#[test]
fn a_recreated_topic_gets_no_offset_of_the_deleted_one() {
    // Only chosen partitions outside a job continue in the new topic.
    for (label, is_member, is_job, offset, stored) in [
        ("a member", true, "false", 1, 5),
        ("a member that commits 0", true, "false", 0, 0),
        ("chosen partitions in a job", false, "true", 1, 5),
        ("chosen partitions outside a job", false, "false", 1, 1),
    ] {
        println!("{label}");
        simulate(move || {
            let mut store = Store::new(&[("stop.at.end", is_job)]);
            store.call.session = store.call.session.filter(|_| is_member);
            store.put("5");
            store.start();
            store.recreate_topic();
            store.commit(0, offset).unwrap();
            assert_eq!(store.in_zookeeper(), Some(stored));
        });
    }
}

#[test]
fn a_commit_is_undone_only_if_it_would_apply_to_a_new_topic() {
    let recreate: fn(&Store) = Store::recreate_topic;
    let delete: fn(&Store) = |it| it.cluster.delete_topic("orders").unwrap();
    // The change comes before the write, or before the check that follows it.
    for (label, target, skip, change, stored) in [
        ("recreated before the write", Target::Set, 0, recreate, None),
        ("deleted before the write", Target::Set, 0, delete, Some(1)),
        ("recreated after it", Target::Stat, 1, recreate, Some(1)),
    ] {
        println!("{label}");
        simulate(move || {
            let store = started_at_5(&[]);
            store.arm(target, skip, Fault::Delay(500));
            commit_during(&store, change).unwrap();
            assert_eq!(store.in_zookeeper(), stored);
            store.commit(0, 0).unwrap();
            assert_eq!((store.in_zookeeper(), store.reported()), (Some(0), vec![]));

            // An equal offset of another client stays.
            store.put("1");
            store.commit(0, 0).unwrap();
            assert_eq!(store.in_zookeeper(), Some(1));
        });
    }
}

#[test]
fn the_next_commit_repeats_a_failed_check_of_the_topic() {
    simulate(|| {
        let store = started_at_5(&[]);
        store.arm(Target::Set, 0, Fault::Delay(500));
        commit_during(&store, |it| {
            it.recreate_topic();
            it.arm(Target::Stat, 0, Fault::Reject);
        })
        .unwrap();
        assert_eq!(store.in_zookeeper(), Some(1));
        store.commit(0, 1).unwrap();
        assert_eq!(store.start(), Some(First));
    });
}

#[test]
fn a_fenced_member_deletes_no_offset_of_the_next_owner() {
    simulate(|| {
        let store = started_at_5(&[]);
        store.arm(Target::Set, 0, Fault::Delay(500));
        store.zk.delete(OWNER).unwrap();
        let outcome = commit_during(&store, |it| {
            it.recreate_topic();
            it.put("1");
        });
        assert_matches!(outcome, Err(Error::OffsetFenced { .. }));
        store.commit(0, 1).unwrap();
        assert_eq!(store.in_zookeeper(), Some(1));
        assert_eq!(store.context.stats.zookeeper_commits.get(), 0);
    });
}

#[test]
fn a_failed_commit_deletes_no_offset_of_a_later_assignment() {
    simulate(|| {
        let store = started_at_5(&[]);
        store.arm(Target::Set, 0, Fault::Reject);
        store.commit(0, 1).unwrap_err();
        store.recreate_topic();
        store.put("1");
        assert_eq!(store.start(), Some(At(1)));
        store.commit(0, 1).unwrap();
        assert_eq!(store.in_zookeeper(), Some(1));
    });
}

#[test]
fn an_offset_after_0_shows_that_the_present_topic_was_read() {
    simulate(|| {
        let store = Store::new(&[]);
        for (offset, is_current) in [("0", false), ("1", true), ("text", false)] {
            store.put(offset);
            let stored = store.fetch(0).unwrap();
            assert_eq!(stored.current.contains(&orders(0)), is_current);
            assert!(stored.stamps["orders"].is_known());
        }
        assert_eq!(store.context.stats.unusable_znodes.get(), 1);
    });
}

#[test]
fn a_partition_counts_as_added_until_it_has_an_offset() {
    for (reset, is_job) in [
        ("largest", "false"),
        ("smallest", "false"),
        ("smallest", "true"),
    ] {
        simulate(move || {
            let store = started_at_5(&[("auto.offset.reset", reset), ("stop.at.end", is_job)]);
            store.cluster.add_partitions("orders", 2).unwrap();
            assert_eq!(store.fetch(1).unwrap().added, [orders(1)].into());
            let node = "/consumers/group/offsets/orders/1";
            store.cluster.sessions.with(|it| it.put(node, "3"));
            assert_eq!(store.fetch(1).unwrap().added, [].into());
        });
    }
}

fn started_at_5(properties: &[(&str, &str)]) -> Store {
    let store = Store::new(properties);
    store.put("5");
    assert_eq!(store.start(), Some(At(5)));
    store
}

/// Commits offset 1, and makes a `change` while one of its requests is delayed.
fn commit_during(store: &Store, change: fn(&Store)) -> Result<(), Error> {
    scope(|scope| {
        let commit = scope.spawn(|| store.commit(0, 1));
        sleep(Duration::from_millis(100));
        change(store);
        commit.join().unwrap()
    })
}

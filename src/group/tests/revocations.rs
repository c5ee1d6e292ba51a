//! A rebalance and a shutdown release partitions in the same way.

use std::assert_matches;

use crate::events::Event;
use crate::group::tests::harness::{DeliveryHarness, STORED, orders};

#[test]
fn seek_during_the_last_commit_fails() {
    // The commit has read its offsets, so it would miss the seek.
    let revoke = |group: &DeliveryHarness| group.delivery.revoke().unwrap();
    for release in [revoke, DeliveryHarness::shut_down] {
        let group = DeliveryHarness::new();
        group.start(&[0]).unwrap();
        let info = group.info(0);
        *group.servers.during_commit.lock() = Some(Box::new(move || assert!(!info.seek(3))));
        release(&group);
        assert_eq!(*group.servers.committed.lock(), [(orders(0), STORED)]);
    }
}

#[test]
fn shutdown_after_the_lease_reports_the_missing_commit() {
    let group = DeliveryHarness::new();
    group.start(&[0]).unwrap();
    *group.servers.session.lock() = None;
    group.shut_down();
    assert_eq!(*group.servers.committed.lock(), []);
    let events = group.events();
    assert_matches!(&events[..], [Event::CommitFailed { partitions, .. }] if *partitions == [orders(0)]);
}

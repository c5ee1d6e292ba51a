//! The round trips and requests of calls for many groups.

use std::assert_matches;
use std::time::Duration;

use crate::Error;
use crate::admin::{GroupAdmin, ResetTarget};
use crate::config::GroupCoordination;
use crate::embedded::AccessRight::DescribeGroup;
use crate::embedded::Api;
use crate::tests::kit::*;
use crate::tests::simulated::admin::harness::{admin_of, import};

const ROUND_TRIP: Duration = Duration::from_millis(20);

#[test]
fn descriptions_of_many_groups_share_their_round_trips() {
    // 300 groups need two pipelines for their coordinator.
    for (coordination, count, round_trips) in [
        (GroupCoordination::Kafka, 300, 15),
        (GroupCoordination::ZooKeeper, 50, 80),
    ] {
        println!("{coordination:?}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let admin = admin_of(&cluster, coordination);
            let names = create_groups(&admin, count);
            network(|it| it.round_trip = ROUND_TRIP);
            let (groups, took) = timed(|| admin.describe_all(&[]).unwrap());
            let found = groups.iter().map(|it| (it.name.clone(), it.lag()));
            let lags = (0..count).map(|number| Some(2 - offset_of(number)));
            assert_eq!(
                Vec::from_iter(found),
                Vec::from_iter(names.into_iter().zip(lags))
            );
            assert!(took < round_trips * ROUND_TRIP, "{took:?}");
        });
    }
}

#[test]
fn a_denied_or_missing_group_fails_alone_in_a_pipeline() {
    simulate(|| {
        let cluster = start(modern().brokers(3), 1);
        let admin = admin_of(&cluster, GroupCoordination::Kafka);
        let mut names = create_groups(&admin, 9);
        cluster.set_denied(DescribeGroup, &names[1], true);
        names[4] = "missing".into();
        for (number, result) in admin.describe_each(&names).unwrap().into_iter().enumerate() {
            match (number, result) {
                (1, Err(Error::Coordinator { .. })) | (4, Err(Error::UnknownGroup { .. })) => {}
                (1 | 4, result) => panic!("{number}: {result:?}"),
                (_, group) => assert_eq!(group.unwrap().lag(), Some(2 - offset_of(number))),
            }
        }
    });
}

#[test]
fn plans_of_many_groups_share_their_round_trips() {
    for coordination in [GroupCoordination::Kafka, GroupCoordination::ZooKeeper] {
        println!("{coordination:?}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let admin = admin_of(&cluster, coordination);
            let mut names = create_groups(&admin, 50);
            names[7] = "missing".into();
            let targets = Vec::from_iter(names.into_iter().map(|it| (it, ResetTarget::Current)));
            network(|it| it.round_trip = ROUND_TRIP);
            let plan = |targets| timed(|| Vec::from_iter(admin.plan_resets(targets, &[], false)));
            let (_, one) = plan(&targets[..1]);
            let (plans, all) = plan(&targets);
            assert_eq!(plans.len(), 50);
            for (number, plan) in plans.into_iter().enumerate() {
                if number == 7 {
                    assert_matches!(plan, Err(Error::UnknownGroup { .. }));
                } else {
                    assert_eq!(plan.unwrap().changes[&orders(0)].new, offset_of(number));
                }
            }
            assert!(all < 10 * one, "{all:?} for all, {one:?} for one");
        });
    }
}

#[test]
fn deletions_of_many_groups_request_metadata_once() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let names = create_groups(&admin_of(&cluster, GroupCoordination::Kafka), 20);
        let admin = admin_of(&cluster, GroupCoordination::Kafka);
        cluster.take_requests();
        for name in &names[1..] {
            admin.delete(name, None).unwrap();
        }
        let mut requests = cluster.take_requests();
        requests.retain(|(api, _)| matches!(api, Api::Metadata | Api::ListGroups));
        assert_eq!(requests.len(), 1, "{requests:?}");
        admin.delete("missing", None).unwrap();
        assert_eq!(admin.groups().unwrap(), names[..1]);
    });
}

/// Returns the sorted names. Neighbours have different offsets, so that a response for the wrong group shows.
fn create_groups(admin: &GroupAdmin, count: usize) -> Vec<String> {
    let names = Vec::from_iter((0..count).map(|number| format!("g{number:03}")));
    for (number, name) in names.iter().enumerate() {
        import(admin, name, &[0], offset_of(number));
    }
    names
}

fn offset_of(group: usize) -> i64 {
    [0, 1, 2][group % 3]
}

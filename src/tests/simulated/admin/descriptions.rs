//! After a failure, a description reports what is unknown, and no group counts as missing.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::harness::{admin_of, import, reset};
use crate::Error;
use crate::admin::ResetTarget;
use crate::config::GroupCoordination::{Kafka, ZooKeeper};
use crate::embedded::{AccessRight, ResponseFault};
use crate::protocol::ErrorCode;
use crate::tests::kit::*;
use crate::tests::simulator::before_requests;

#[test]
fn describing_all_groups_omits_only_a_deleted_one() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin_of(&cluster, ZooKeeper);
        import(&admin, "a", &[0], 1);
        import(&admin, "c", &[0], 2);
        let sessions = Arc::clone(&cluster.sessions);
        let session = sessions.with(|it| it.occupy("/consumers/b", "")).unwrap();
        assert_eq!(admin.groups().unwrap(), ["a", "b", "c"]);
        // The first request to a broker follows the list of the groups.
        let _tap = before_requests(move |_, _| {
            sessions.with(|it| it.end_session(session));
            None
        });
        let groups = admin.describe_all(&[]).unwrap();
        let lags = Vec::from_iter(groups.iter().map(|it| (it.name.as_str(), it.lag())));
        assert_eq!(lags, [("a", Some(1)), ("c", Some(0))]);
        cluster.sessions.with(|it| it.denied = Some("/consumers/c"));
        assert_matches!(admin.describe_all(&[]), Err(Error::NoAuth { .. }));
    });
}

#[test]
fn groups_of_the_brokers_are_unknown_without_metadata() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin_of(&cluster, Kafka);
        import(&admin, GROUP, &[0], 1);
        cluster.disturb(0, ConnectionFault::Refuse).unwrap();
        let described = admin.describe_each(&[GROUP.into()]);
        assert_matches!(described, Err(Error::Metadata { .. }));
        assert_matches!(admin.groups(), Err(Error::Metadata { .. }));
        scope(|scope| {
            scope.spawn(|| {
                sleep(seconds(2));
                cluster.heal(0).unwrap();
            });
            assert_eq!(admin.groups().unwrap(), [GROUP]);
        });
    });
}

#[test]
fn a_group_that_a_failure_may_hide_is_not_missing() {
    // Without a visible offsets topic, any broker can have the group.
    for (api, offsets_topic) in [
        (Api::ListGroups, "another-topic"),
        (Api::ConsumerGroupDescribe, "__consumer_offsets"),
    ] {
        println!("{api:?}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().topic(offsets_topic, 1, 1));
            let admin = admin_of(&cluster, Kafka);
            let loading = ResponseFault::Error(ErrorCode::CoordinatorLoadInProgress);
            let tap = before_requests(move |it, _| (it == api).then_some(loading));
            for result in [admin.describe(GROUP).map(drop), admin.delete(GROUP, None)] {
                let text = result.unwrap_err().chain();
                assert!(text.contains("CoordinatorLoadInProgress"), "{text}");
            }
            assert!(admin.groups().is_err() == (api == Api::ListGroups));
            drop(tap);
            admin.delete(GROUP, None).unwrap();
        });
    }
}

#[test]
fn a_failed_leader_affects_only_the_groups_that_read_it() {
    simulate(|| {
        let cluster = start(modern().brokers(2), 2);
        let admin = admin_of(&cluster, ZooKeeper);
        cluster.create_assigned_topic("bills", &[vec![0]]).unwrap();
        cluster.produce("bills", 0, ["a"]).unwrap();
        let bills = [(TopicPartition::new("bills", 0), 0)];
        reset(&admin, "a", &ResetTarget::Offsets(bills.into())).unwrap();
        import(&admin, GROUP, &[0, 1], 1);
        cluster.disturb(1, ConnectionFault::Refuse).unwrap();
        let groups = admin.describe_all(&[]).unwrap();
        let found = Vec::from_iter(groups.iter().map(|it| (it.lag(), it.notes().len())));
        assert_eq!(found, [(Some(1), 0), (None, 1)]);
        let result = reset(&admin, GROUP, &ResetTarget::Latest);
        assert_matches!(result, Err(Error::Broker { .. }));
        assert_eq!([0, 1].map(|it| stored(&cluster, it)), [Some(1); 2]);
    });
}

#[test]
fn a_moved_leader_without_new_metadata_gives_a_note() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin_of(&cluster, Kafka);
        import(&admin, GROUP, &[0], 1);
        let has_moved = AtomicBool::new(false);
        let _tap = before_requests(move |api, _| match api {
            Api::ListOffsets => {
                has_moved.store(true, Ordering::Relaxed);
                Some(ResponseFault::Error(ErrorCode::NotLeaderOrFollower))
            }
            Api::Metadata if has_moved.load(Ordering::Relaxed) => Some(ResponseFault::NoResponse),
            _ => None,
        });
        let group = admin.describe(GROUP).unwrap();
        assert_eq!(group.partitions[&orders(0)].offset(), Some(1));
        assert_eq!(group.lag(), None);
        let notes = group.notes().concat();
        assert!(notes.contains("metadata"), "{notes}");
    });
}

#[test]
fn the_lag_omits_an_absent_topic_only_if_it_is_deleted() {
    simulate(|| {
        let cluster = start(modern().topic("bills", 1, 1), 1);
        let admin = admin_of(&cluster, ZooKeeper);
        import(&admin, GROUP, &[0], 1);
        let sessions = &cluster.sessions;
        for topic in ["bills", "invalid name"] {
            sessions.with(|it| it.put(&offset_path(GROUP, topic, 0), "0"));
        }
        let assert_unknown = |note| {
            let group = admin.describe(GROUP).unwrap();
            assert!(group.notes().concat().contains(note), "{group:?}");
            assert_eq!((group.partitions.len(), group.lag()), (3, None));
        };
        cluster.set_denied(AccessRight::DescribeTopic, "bills", true);
        assert_unknown("deny access to topic bills");
        cluster.delete_topic("bills").unwrap();
        assert_eq!(admin.describe(GROUP).unwrap().lag(), Some(1));
        sessions.with(|it| it.denied = Some("/admin/delete_topics/bills"));
        assert_unknown("/admin/delete_topics/bills");
    });
}

#[test]
fn a_member_with_an_invalid_filter_may_read_any_topic() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin_of(&cluster, ZooKeeper);
        import(&admin, GROUP, &[0], 1);
        let filter = r#"{"pattern":"white_list","subscription":{"bills(":1}}"#;
        cluster.sessions.with(|it| it.occupy(&id_path("a"), filter));
        let notes = admin.describe(GROUP).unwrap().notes();
        assert!(notes.concat().starts_with("ids/g_a: "), "{notes:?}");
        let result = reset(&admin, GROUP, &ResetTarget::Latest);
        assert_matches!(result, Err(Error::GroupRunning { .. }));
    });
}

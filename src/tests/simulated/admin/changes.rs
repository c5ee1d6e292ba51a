//! Resets and deletions that meet a member, a fault, or the offsets of another client.

use std::assert_matches;
use std::sync::Arc;

use super::harness::{admin_of, import, reset};
use crate::Error;
use crate::admin::{GroupAdmin, ResetTarget};
use crate::config::GroupCoordination::{Kafka, ZooKeeper};
use crate::configuration::OffsetsStorage;
use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::protocol::FullCommitRequest;
use crate::tests::kit::*;
use crate::tests::simulator::before_requests;

#[test]
fn a_member_that_joins_after_the_plan_fails_the_reset() {
    for (label, coordination, joins_in_write, force, offset) in [
        ("before the write", ZooKeeper, false, false, 2),
        ("during the write", ZooKeeper, true, false, 0),
        ("forced", ZooKeeper, false, true, 0),
        ("a migration, before the write", Kafka, false, false, 2),
        ("a migration, during the write", Kafka, true, false, 0),
        ("a migration, forced", Kafka, false, true, 0),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let admin = admin_of(&cluster, coordination);
            import(&admin, GROUP, &[0], 2);
            let plan = admin.plan_reset(GROUP, &[], &ResetTarget::Earliest, force);
            let sessions = Arc::clone(&cluster.sessions);
            let register = move || sessions.with(|it| it.occupy(&id_path("web"), SUBSCRIPTION));
            if !joins_in_write {
                register();
            }
            let _tap = before_requests(move |api, _| {
                if api == Api::OffsetCommit {
                    register();
                }
                None
            });
            match admin.reset(&plan.unwrap()) {
                Err(Error::GroupRunning { members, .. }) if !force => {
                    assert_eq!(members, ["g_web"])
                }
                result => assert!(result.is_ok() && force, "{result:?}"),
            }
            assert_eq!(in_kafka(&admin), [Some(offset)]);
        });
    }
}

#[test]
fn a_rejected_znode_fails_only_its_partition() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let admin = admin_of(&cluster, ZooKeeper);
        import(&admin, GROUP, &[0, 1], 2);
        let plan = admin.plan_reset(GROUP, &[], &ResetTarget::Offset(1), false);
        let plan = plan.unwrap();
        deny(&cluster, Some("/consumers/g/offsets/orders/0"));
        let Err(Error::CommitFailed { committed, failed }) = admin.reset(&plan) else {
            panic!("the reset has not reported its partitions");
        };
        assert_eq!(committed, [(orders(1), 1)]);
        assert_matches!(&failed[..], [(it, Error::NoAuth { .. })] if *it == orders(0));
        assert_eq!([0, 1].map(|it| stored(&cluster, it)), [Some(2), Some(1)]);
        deny(&cluster, None);
        admin.reset(&plan).unwrap();
        assert_eq!([0, 1].map(|it| stored(&cluster, it)), [Some(1); 2]);
    });
}

#[test]
fn a_reset_writes_only_after_it_has_read_the_metadata() {
    // These brokers report the errors of OffsetFetch for each partition.
    use ErrorCode::{CoordinatorLoadInProgress as Loading, UnknownTopicOrPartition};
    for (label, code, times, offset) in [
        ("the code for no offset", UnknownTopicOrPartition, 100, 0),
        ("a short load", Loading, 1, 0),
        ("an endless load", Loading, 100, 2),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
            let admin = admin_of(&cluster, ZooKeeper);
            import(&admin, GROUP, &[0], 2);
            let plan = admin.plan_reset(GROUP, &[], &ResetTarget::Earliest, false);
            for _ in 0..times {
                let fault = ResponseFault::Error(code);
                cluster.spoil_response(0, Api::OffsetFetch, fault).unwrap();
            }
            cluster.take_requests();
            assert_eq!(admin.reset(&plan.unwrap()).is_ok(), offset == 0);
            let commits = requests(&cluster, Api::OffsetCommit);
            assert_eq!(commits, usize::from(offset == 0));
            assert_eq!(stored(&cluster, 0), Some(offset));
        });
    }
}

#[test]
fn a_reset_adds_metadata_only_if_the_group_has_ours() {
    // Kafka Streams crashes on our metadata. Partition 2 has no offset.
    let (old, new) = ("kzc1 partitions=2", "kzc1 partitions=3");
    for (label, before, after) in [
        ("ours", [old, old], [new, new, new]),
        ("another client", ["AQ==", ""], ["", "", ""]),
        ("both", [old, "AQ=="], [new, "", new]),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = start(modern(), 3);
            let offsets = (0..).zip(before).map(|(n, it)| (orders(n), 1, it.into()));
            let client = connect(config(&cluster));
            client.commit_offsets_with_metadata(offsets).unwrap();
            let (sender, texts) = unbounded();
            let _tap = before_requests(move |_, request| {
                for it in &request.downcast_ref::<FullCommitRequest>()?.partitions {
                    sender.send(it.metadata.clone().unwrap()).unwrap();
                }
                None
            });
            reset(&admin_of(&cluster, Kafka), GROUP, &ResetTarget::Latest).unwrap();
            let without_cluster = |it: String| it.split(" cluster=").next().unwrap().to_owned();
            assert_eq!(Vec::from_iter(texts.try_iter().map(without_cluster)), after);
        });
    }
}

#[test]
fn only_a_target_from_an_old_offset_fails_in_a_new_topic() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin_of(&cluster, ZooKeeper);
        import(&admin, GROUP, &[0], 2);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a"; 3]).unwrap();
        let client = connect(config(&cluster));
        client.commit_offsets_for([(orders(0), 1)]).unwrap();
        let is_refused = |target: &ResetTarget| {
            let error = admin.plan_reset(GROUP, &[], target, false).err();
            let text = error.as_ref().map(Error::to_string);
            assert!(text.is_none_or(|it| it.contains("older than its topic")));
            error.is_some()
        };
        let from_kafka = ResetTarget::Stored(OffsetsStorage::Kafka);
        for (target, expected) in [
            (&ResetTarget::Current, true),
            (&ResetTarget::Shift(-1), true),
            (&ResetTarget::Latest, false),
            (&ResetTarget::Offset(2), false),
            (&from_kafka, false),
        ] {
            assert_eq!(is_refused(target), expected, "{target:?}");
        }

        // Brokers of an unknown version may have kept the offset of the earlier topic.
        let sessions = Arc::clone(&cluster.sessions);
        let _tap = before_requests(move |api, _| {
            if api == Api::ListOffsets {
                sessions.with(|it| it.denied = Some("/brokers/ids"));
            }
            None
        });
        assert!(is_refused(&from_kafka));
    });
}

#[test]
fn an_owner_without_a_member_stops_the_deletion_of_a_topic() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin_of(&cluster, ZooKeeper);
        import(&admin, GROUP, &[0], 2);
        let sessions = &cluster.sessions;
        let session = sessions.with(|it| it.occupy(&owner_path(0), "g_web-0"));
        let checked = admin.check_delete(&admin.describe(GROUP).unwrap(), Some(TOPIC));
        let deleted = admin.delete(GROUP, Some(TOPIC));
        for result in [checked, deleted, reset(&admin, GROUP, &ResetTarget::Latest)] {
            assert_matches!(result, Err(Error::GroupRunning { .. }));
        }
        assert_eq!(stored(&cluster, 0), Some(2));
        sessions.with(|it| it.end_session(session.unwrap()));
        admin.delete(GROUP, Some(TOPIC)).unwrap();
        assert_eq!(stored(&cluster, 0), None);
    });
}

const SUBSCRIPTION: &str = r#"{"pattern":"static","subscription":{"orders":1}}"#;

fn in_kafka(admin: &GroupAdmin) -> Vec<Option<i64>> {
    let partitions = admin.describe(GROUP).unwrap().partitions;
    partitions.values().map(|it| it.kafka_offset).collect()
}

fn deny(cluster: &SimulatedCluster, node: Option<&'static str>) {
    cluster.sessions.with(|it| it.denied = node);
}

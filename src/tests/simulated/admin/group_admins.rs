//! Denied, missing and unreachable groups, seen from outside.

use std::assert_matches;

use crate::Error;
use crate::admin::{GroupAdmin, GroupMonitor, ResetTarget};
use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::AccessRight::{DescribeGroup, DescribeTopic};
use crate::tests::kit::*;

#[test]
fn an_unlisted_group_is_denied_or_missing() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
        cluster.set_denied(DescribeGroup, "hidden", true);
        let admin = admin(&cluster);
        let text = admin.delete("hidden", None).unwrap_err().to_string();
        assert!(
            text.contains("deny access to group hidden") && text.contains("grant DELETE"),
            "{text}"
        );
        assert_matches!(admin.describe("gone"), Err(Error::UnknownGroup { .. }));
        admin.topics(&[OFFSETS_TOPIC.into()]).unwrap_err();
    });
}

#[test]
fn offsets_of_a_hidden_topic_do_not_count_as_deleted() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let admin = admin(&cluster);
        create(&admin, GROUP);
        cluster.set_denied(DescribeTopic, TOPIC, true);
        assert_matches!(
            admin.delete(GROUP, Some(TOPIC)),
            Err(Error::TopicDenied { .. })
        );
    });
}

#[test]
fn the_monitor_distinguishes_denied_and_missing_topics() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (admin, _member) = (admin(&cluster), join(config(&cluster)));
        let mut monitor = GroupMonitor::new(seconds(1), seconds(1));
        let mut reason = || {
            monitor
                .sample(&admin.describe(GROUP).unwrap(), now())
                .remove(0)
                .reason
        };
        cluster.set_denied(DescribeTopic, TOPIC, true);
        assert_eq!(reason().unwrap(), "topic-denied");
        cluster.set_denied(DescribeTopic, TOPIC, false);
        assert_eq!(reason(), None);
        cluster.delete_topic(TOPIC).unwrap();
        assert_eq!(reason().unwrap(), "no-topic");
    });
}

#[test]
fn groups_of_an_unreachable_broker_share_one_wait() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2));
        cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
        cluster
            .create_assigned_topic(OFFSETS_TOPIC, &[vec![0], vec![1]])
            .unwrap();
        let (admin, names) = (
            admin(&cluster),
            Vec::from_iter(('a'..='j').map(String::from)),
        );
        names.iter().for_each(|it| create(&admin, it));
        cluster.disturb(1, ConnectionFault::Refuse).unwrap();
        let (listed, failures) = admin.reachable_groups().unwrap();
        assert_eq!(listed.concat(), "bdfhj");
        assert_matches!(failures[..], [Error::Broker { .. }]);
        let (results, took) = timed(|| admin.describe_each(&names).unwrap());
        assert_eq!(
            Vec::from_iter(results.into_iter().flatten().map(|it| it.name)),
            listed
        );
        assert!(took < seconds(10), "{took:?}");
        assert_matches!(admin.describe("l"), Err(Error::UnknownGroup { .. }));
    });
}

#[test]
fn a_reset_of_one_partition_skips_no_added_one() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (member, mut stream) = join(config(&cluster));
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
        stream.commit().unwrap();
        member.shutdown();
        cluster.add_partitions(TOPIC, 2).unwrap();
        cluster.produce(TOPIC, 1, ["added"]).unwrap();
        let (admin, target) = (
            admin(&cluster),
            ResetTarget::Offsets([(orders(0), 2)].into()),
        );
        let plan = admin.plan_reset(GROUP, &[], &target, false).unwrap();
        admin.reset(&plan).unwrap();
        let (_next, mut stream) = join(config(&cluster).set("auto.offset.reset", "largest"));
        assert_eq!(take(&mut stream, 1), ["added"]);
    });
}

fn admin(cluster: &EmbeddedCluster) -> GroupAdmin {
    GroupAdmin::connect(&config(cluster).build().unwrap()).unwrap()
}

fn create(admin: &GroupAdmin, group: &str) {
    let target = ResetTarget::Offsets([(orders(0), 0)].into());
    admin
        .reset(&admin.plan_reset(group, &[], &target, false).unwrap())
        .unwrap();
}

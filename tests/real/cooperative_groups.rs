//! Groups under `cooperative-sticky` on real brokers, with Java's `KafkaConsumer` and with members of KIP-848.

use kafka_zk_consumer::monitoring::Event;

use crate::broker_groups::{mix, start_java, wait_for_single_owners};
use crate::kit::*;
use crate::support::*;

const STRATEGY: &str = "partition.assignment.strategy";
const STICKY: &str = "cooperative-sticky";
const JAVA_STICKY: &str = "org.apache.kafka.clients.consumer.CooperativeStickyAssignor";

/// With the default of 3 s, each generation would take that long.
const HEARTBEAT: (&str, &str) = ("heartbeat.interval.ms", "200");

mod on_4_4_0 {
    use super::*;

    #[test]
    fn shares_groups_with_java() {
        let node = KRaftNode::start("4.4.0");
        mix_with_java(&node);
        for strategy in ["range", STICKY] {
            wait_for_share_under_kip_848(&node, strategy);
        }
    }
}

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn shares_groups_with_java() {
        let no_delay = ("group.initial.rebalance.delay.ms", "0");
        mix_with_java(&KafkaVersion::V2_8_2.start_with(1, &[no_delay]));
    }
}

fn mix_with_java(cluster: &impl Coordinators) {
    let has_java_led = mix(
        cluster,
        "java-cooperative",
        STICKY,
        &[HEARTBEAT, (STRATEGY, JAVA_STICKY)],
    );
    assert!(has_java_led);
    change_assignor_and_back(cluster);
}

/// Follows the restarts of the manual. Java's default list has both assignors, so its member runs throughout.
fn change_assignor_and_back(cluster: &impl Coordinators) {
    let group = BrokerGroup::start(cluster, "changing");
    let join = |id, list| group.join_with(id, connect(group.config(id).set(STRATEGY, list)));
    let mut members = vec![join("a", "range"), join("b", "range")];
    let java = start_java(cluster, &group, &[HEARTBEAT]);
    let both = "cooperative-sticky,range";
    wait_for_single_owners(&group, &java, &["a", "b", "java"]);
    for list in [both, STICKY, both, "range"] {
        for id in ["a", "b"] {
            members.remove(0).leave();
            members.push(join(id, list));
            wait_for_single_owners(&group, &java, &["a", "b", "java"]);
        }
    }
    let (journal, written) = group.stop();
    wait_until(LIMIT, "all messages", || {
        let lines = java.lines().into_iter().filter(|line| !line.contains(' '));
        missing(
            &[&numbers(lines), &numbers(journal_values(&journal))],
            &written,
        )
        .is_empty()
    });
    members.into_iter().for_each(Member::leave);
}

/// The coordinator gives a newcomer nothing until the others have released its share, under any assignor.
fn wait_for_share_under_kip_848(cluster: &impl Coordinators, strategy: &'static str) {
    let group = BrokerGroup::start(cluster, strategy);
    let java = start_java(cluster, &group, &[("group.protocol", "consumer")]);
    wait_for_single_owners(&group, &java, &["java"]);
    let connector = connect(group.config("a").set(STRATEGY, strategy));
    let member = group.join_with("a", connector);
    assert_eq!(member.partitions().len(), 2, "{strategy}");
    wait_for_single_owners(&group, &java, &["a", "java"]);

    // A second newcomer takes a partition from one of them.
    let guest = group.join_with("b", connect(group.config("b").set(STRATEGY, strategy)));
    assert_eq!(guest.partitions().len(), 1, "{strategy}");
    wait_for_single_owners(&group, &java, &["a", "b", "java"]);
    for member in [guest, member] {
        let events = member.events();
        assert!(
            !events
                .iter()
                .any(|(_, it)| matches!(it, Event::IdleThread { .. })),
            "{events:?}"
        );
        member.leave();
    }
    group.stop();
}

//! Commands for several groups or topics, of which some are denied, missing or unreachable.

use kafka_zk_consumer::embedded::AccessRight::{
    DescribeGroup, DescribeTopic, ReadGroup, ReadTopic,
};
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::*;

#[test]
fn denied_groups_do_not_hide_the_others() {
    let (cluster, kzc) = three_groups();
    cluster.set_denied(DescribeGroup, "a", true);
    cluster.set_denied(DescribeGroup, "c", true);
    let line = "deny access to 2 groups: a, c; for each, grant DESCRIBE";
    for command in ["list", "describe", "check"] {
        assert_eq!(columns(&kzc.reports(command, 1, line), &[0]), ["b"]);
    }
    assert_eq!(
        kzc.reports("export-offsets --csv", 1, line),
        "b,orders,0,4\n"
    );
    assert_eq!(
        kzc.reports("list --names b x", 1, "x does not exist"),
        "b\n"
    );
}

#[test]
fn an_export_of_named_groups_prints_all_or_nothing() {
    let (cluster, kzc) = three_groups();
    let whole = kzc.groups("export-offsets a b --csv");
    assert_eq!(whole, "a,orders,0,4\nb,orders,0,4\n");
    cluster.set_denied(DescribeGroup, "a", true);
    for command in [
        "export-offsets",
        "reset-offsets --all-topics --to-current --export",
    ] {
        for (names, cause) in [("a b", "deny access"), ("b typo", "typo does not exist")] {
            assert_eq!(kzc.reports(&format!("{command} {names}"), 1, cause), "");
        }
    }
}

#[test]
fn changes_skip_only_the_denied_group() {
    let (cluster, kzc) = three_groups();
    cluster.set_denied(DescribeGroup, "a", true);
    let reset = "reset-offsets a b --all-topics --execute";
    kzc.reports(
        &format!("{reset} --to-offset 6"),
        1,
        "grant READ on the group",
    );
    kzc.reports(
        &format!("{reset} --shift-by 1"),
        1,
        "repeat --shift-by only",
    );
    // An unknown group prevents all changes, whether it precedes or follows the denied one.
    for names in ["a b typo", "0typo a b"] {
        let words = format!("reset-offsets {names} --all-topics --to-latest --execute");
        kzc.reports(&words, 1, "typo does not exist");
    }
    kzc.reports("delete a c --execute", 1, "DELETE");
    cluster.set_denied(DescribeGroup, "a", false);
    assert_eq!(kzc.offsets(""), ["4", "7"]);
}

#[test]
fn a_denied_command_fails_with_its_right() {
    let (cluster, kzc) = three_groups();
    let (delete, reset) = (
        "delete a --topic orders --execute",
        "reset-offsets a --topic orders --to-latest --execute",
    );
    for (right, name, words, advice) in [
        (ReadGroup, "a", "delete a --execute", "DELETE on the group"),
        (ReadGroup, "a", delete, "DELETE on the group"),
        (ReadGroup, "a", reset, "READ on the group"),
        (ReadTopic, TOPIC, delete, "READ on the topic"),
        (ReadTopic, TOPIC, reset, "READ on the topic"),
        (DescribeTopic, TOPIC, delete, "READ on the topic"),
        (
            DescribeTopic,
            TOPIC,
            "describe a --topic orders",
            "DESCRIBE",
        ),
    ] {
        println!("right {right:?}, name {name:?}, words {words:?}");
        cluster.set_denied(right, name, true);
        kzc.reports(words, 1, advice);
        cluster.set_denied(right, name, false);
    }
    assert_eq!(kzc.offsets("a"), ["4"]);
}

#[test]
fn an_export_fails_for_a_topic_that_kafka_0_11_hides() {
    let cluster = quick_cluster().version(BrokerVersion::V0_11_0);
    let cluster = cluster
        .topic(TOPIC, 1, 1)
        .topic("payments", 1, 1)
        .offsets_topic(1, 1)
        .start()
        .unwrap();
    cluster.produce(TOPIC, 0, ["a"]).unwrap();
    let member = connect(config_in_kafka(&cluster.connect_string(), "a"));
    let _stream = only_stream(&member, TOPIC);
    member.commit_offsets_for([(orders(0), 1)]).unwrap();
    member.shutdown();
    let options = format!("--zookeeper {}", cluster.connect_string());
    let kzc = Operator { options };
    // In the response, this offset follows the error of the hidden topic.
    kzc.import("a", "payments,0,0");
    cluster.set_denied(DescribeTopic, TOPIC, true);
    let printed = kzc.reports("export-offsets a", 1, "DESCRIBE on the topic");
    assert_eq!(printed, "");
}

/// The brokers omit the offsets of the topic, so only the subscription of the member reveals it.
#[test]
fn an_export_fails_for_a_hidden_topic_of_a_running_member() {
    let (cluster, kzc) = three_groups();
    let member = connect(broker_config(&cluster.servers(), "b"));
    let mut stream = only_stream(&member, TOPIC);
    take(&mut stream, 1);
    cluster.set_denied(DescribeTopic, TOPIC, true);
    let printed = kzc.reports("export-offsets b", 1, "cannot export all offsets of b");
    assert_eq!(printed, "");
}

#[test]
fn a_reset_of_all_topics_fails_if_one_is_hidden() {
    let cluster = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = with_numbers(cluster.topic("bills", 1, 1), 1, 2);
    let kzc = Operator::of(&cluster);
    kzc.import(GROUP, "bills,0,0\norders,0,1");
    cluster.set_denied(DescribeTopic, "bills", true);
    let reset = format!("reset-offsets {GROUP} --all-topics --to-latest --execute");
    kzc.reports(&reset, 1, "deny access to topic bills");
    assert_eq!(stored(&cluster, 0), Some(1));
}

#[test]
fn each_command_names_an_acl_for_a_hidden_topic() {
    let cluster = quick_cluster().version(BrokerVersion::V0_11_0);
    let cluster = cluster.topic(TOPIC, 1, 1).start().unwrap();
    let options = format!("--zookeeper {}", cluster.connect_string());
    let kzc = Operator { options };
    kzc.import("a", "orders,0,0");
    cluster.set_denied(DescribeTopic, TOPIC, true);
    for (words, status, warnings) in [
        ("topics orders", 1, 1),
        ("groups describe a", 0, 1),
        ("groups check a", 3, 1),
        ("groups reset-offsets a --topic orders --to-latest", 1, 1),
        ("consume --topic orders --partition 0 --offset 0", 1, 1),
        ("topics typo", 1, 0),
    ] {
        let (_, stderr) = kzc.run(words, "", status);
        let count = stderr.matches("ZooKeeper lists topic").count();
        assert_eq!(count, warnings, "{words}: {stderr}");
    }
}

#[test]
fn bad_topics_do_not_hide_the_others() {
    let (cluster, kzc) = three_groups();
    cluster.set_denied(DescribeTopic, "secret", true);
    let (table, stderr) = kzc.run("topics gone orders secret", "", 1);
    assert_eq!(columns(&table, &[0, 6]), ["orders 9"]);
    for part in ["no topic matches gone", "deny access to topic secret"] {
        assert!(stderr.contains(part), "{stderr}");
    }
    let (_, stderr) = kzc.run("produce --topic secret", "a", 1);
    assert!(stderr.contains("grant WRITE"), "{stderr}");
    assert!(stderr.contains("create the topic"), "{stderr}");
}

#[test]
fn a_stopped_coordinator_hides_only_its_groups() {
    let (cluster, mut kzc) = three_groups();
    kzc.options += " --property offsets.commit.max.retries=1";
    cluster.stop(1).unwrap();
    let cause = "may be missing: no leader of __consumer_offsets/1";
    assert_eq!(kzc.reports("list --names", 1, cause), "b\n");
    let table = kzc.reports("describe a b", 1, "no coordinator for group a");
    assert_eq!(columns(&table, &[0, 3]), ["b 4"]);
    assert_eq!(kzc.reports("export-offsets a b", 1, "group a"), "");
}

/// Broker 0 has the topic and the group `b`, and broker 1 the groups `a` and `c`.
fn three_groups() -> (EmbeddedCluster, Operator) {
    let cluster = quick_cluster()
        .version(BrokerVersion::V4_4)
        .brokers(2)
        .start()
        .unwrap();
    cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
    cluster
        .create_assigned_topic("__consumer_offsets", &[vec![0], vec![1]])
        .unwrap();
    cluster.produce(TOPIC, 0, ["a"; 9]).unwrap();
    let kzc = Operator::of_brokers(&cluster.servers());
    kzc.import("a b c", "orders,0,4");
    (cluster, kzc)
}

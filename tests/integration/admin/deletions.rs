//! Deleting a ZooKeeper group that has offsets in Kafka.

use kafka_zk_consumer::embedded::BrokerVersion::{self, V0_8_2, V0_11_0, V1_1, V2_3, V4_4};
use kafka_zk_consumer::embedded::{EmbeddedCluster, ResponseFault};
use kafka_zk_consumer::protocol::ErrorCode;

use crate::kit::*;

const KAFKA: &str = "--property offsets.storage=kafka";
const ADVICE: &str = "pass --zookeeper without the property file";

#[test]
fn a_deletion_includes_the_offsets_in_kafka() {
    for (version, selection, left) in [
        (V1_1, "", "- -"),
        (V2_3, "", "- -"),
        (V4_4, "", "- -"),
        (V4_4, "--topic orders", "1 -"),
    ] {
        println!("{version} {selection}");
        let (_cluster, kzc) = in_both_storages(version);
        kzc.groups(&format!("delete g {selection} {KAFKA}"));
        assert_eq!(offsets(&kzc), "1 4");
        let words = format!("groups delete g {selection} {KAFKA} --execute");
        assert_eq!(kzc.run(&words, "", 0).1, "");
        assert_eq!(offsets(&kzc), left);
    }
}

#[test]
fn a_deletion_changes_nothing_if_the_brokers_are_too_old() {
    for (version, selection, needed) in [
        (V0_8_2, "", "Kafka 1.1"),
        (V0_11_0, "", "Kafka 1.1"),
        (V2_3, "--topic orders", "Kafka 2.4"),
    ] {
        println!("{version} {selection}");
        let (cluster, kzc) = in_both_storages(version);
        for mode in ["", "--execute"] {
            kzc.reports(&format!("delete g {selection} {KAFKA} {mode}"), 2, needed);
        }
        assert_eq!(stored(&cluster, 0), Some(4));

        // A group without offsets in Kafka needs no such request.
        kzc.import("h", "orders,0,4");
        kzc.groups(&format!("delete h {selection} {KAFKA} --execute"));
    }
}

#[test]
fn a_migrated_group_keeps_its_offsets() {
    let (cluster, kzc) = in_both_storages(V4_4);
    let migrated = Operator::of_brokers(&cluster.servers());
    migrated.run("consume --topic orders --group g --exit-at-end", "", 0);
    for selection in ["", "--topic orders"] {
        kzc.reports(
            &format!("delete g {selection} {KAFKA} --execute"),
            2,
            ADVICE,
        );
    }
    assert_eq!(stored(&cluster, 0), Some(4));
    kzc.reports("delete g --execute", 0, "offsets in Kafka remain");
    assert_eq!(stored(&cluster, 0), None);
    assert_eq!(migrated.offsets("g"), ["1", "9"]);
}

#[test]
fn a_failure_in_kafka_keeps_the_znodes_for_another_attempt() {
    let (cluster, kzc) = in_both_storages(V2_3);
    let words = format!("delete g {KAFKA} --execute");
    let fault = ResponseFault::Error(ErrorCode::InvalidGroupId);
    for api in [Api::OffsetFetch, Api::DescribeGroups, Api::DeleteGroups] {
        println!("{api:?}");
        cluster.spoil_response(0, api, fault).unwrap();
        kzc.reports(&words, 1, "InvalidGroupId");
        assert_eq!(stored(&cluster, 0), Some(4));
    }
    kzc.groups(&words);
    assert_eq!(offsets(&kzc), "- -");
}

#[test]
fn a_deletion_skips_the_partitions_that_a_topic_has_lost() {
    let (cluster, kzc) = in_both_storages(V4_4);
    cluster.add_partitions(TOPIC, 2).unwrap();
    kzc.import(&format!("g {KAFKA}"), "orders,1,0");
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    kzc.import(&format!("g {KAFKA}"), "orders,0,0");
    kzc.groups(&format!("delete g --topic orders {KAFKA} --execute"));
    assert_eq!(offsets(&kzc), "1 -");
    assert_eq!([0, 1].map(|it| stored(&cluster, it)), [None, None]);
}

#[test]
fn a_deletion_succeeds_after_a_lost_response() {
    // The coordinator forgets a group with its last offset, so the second request finds none.
    for (api, selection) in [
        (Api::DeleteGroups, ""),
        (Api::OffsetDelete, "--topic orders"),
    ] {
        println!("{api:?}");
        let (cluster, kzc) = in_both_storages(V4_4);
        kzc.groups(&format!("delete g --topic bills {KAFKA} --execute"));
        let fault = ResponseFault::NoResponse;
        cluster.spoil_response(0, api, fault).unwrap();
        kzc.groups(&format!("delete g {selection} {KAFKA} --execute"));
        assert_eq!(offsets(&kzc), "- -");
    }
}

/// Returns a cluster in which the group `g` has the offset 1 of `bills`, and 4 of `orders`.
fn in_both_storages(version: BrokerVersion) -> (EmbeddedCluster, Operator) {
    let builder = quick_cluster().version(version).topic("bills", 1, 1);
    let builder = builder.group_initial_rebalance_delay(millis(0));
    let cluster = with_numbers(builder.topic("__consumer_offsets", 1, 1), 1, 9);
    cluster.produce("bills", 0, ["a"]).unwrap();
    if version == V4_4 {
        cluster.zookeeper().refuse_connections(false).unwrap();
    }
    let kzc = Operator::of(&cluster);
    kzc.import(&format!("g {KAFKA}"), "bills,0,1\norders,0,4");
    (cluster, kzc)
}

/// Returns the offsets of `g` in either storage. Unlike a description, a dry run finds them without any znode.
fn offsets(kzc: &Operator) -> String {
    let plan = kzc.groups("reset-offsets g --topic bills --topic orders --to-earliest");
    columns(&plan, &[4]).join(" ")
}

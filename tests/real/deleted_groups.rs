//! `kzc groups delete` for a ZooKeeper group that has its offsets in Kafka.

use crate::kit::*;
use crate::support::*;

const KAFKA: &str = "--property offsets.storage=kafka";

mod on_1_1_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn only_all_offsets_of_a_group_can_be_deleted() {
        let (_cluster, kzc) = start(KafkaVersion::V1_1_1);
        kzc.reports(&format!("delete g --topic orders {KAFKA}"), 2, "Kafka 2.4");
        assert_deletes(&kzc, "");
    }
}

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn offsets_are_deleted_unless_the_group_has_migrated() {
        let (cluster, kzc) = start(KafkaVersion::V2_8_2);
        assert_deletes(&kzc, "--topic orders");
        assert_deletes(&kzc, "");

        kzc.import(&format!("g {KAFKA}"), "orders,0,1");
        let migrated = Operator::of_brokers(&cluster.servers());
        migrated.run("consume --topic orders --group g --exit-at-end", "", 0);
        let words = format!("delete g {KAFKA} --execute");
        kzc.reports(&words, 2, "a broker group");
        assert_eq!(migrated.offsets("g"), ["2"]);
    }
}

fn start(version: KafkaVersion) -> (RealCluster, Operator) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic(TOPIC, 1, 1);
    produce_batches(cluster.servers(), TOPIC, 0, 0..2);
    let kzc = Operator::of(&cluster);
    kzc.import(&format!("g {KAFKA}"), "orders,0,1");
    (cluster, kzc)
}

#[track_caller]
fn assert_deletes(kzc: &Operator, selection: &str) {
    let current = || {
        let plan = kzc.groups("reset-offsets g --topic orders --to-earliest");
        columns(&plan, &[4])
    };
    kzc.import(&format!("g {KAFKA}"), "orders,0,1");
    assert_eq!(current(), ["1"]);
    kzc.groups(&format!("delete g {selection} {KAFKA} --execute"));
    assert_eq!(current(), ["-"]);
}

//! The lag of partitions without a usable offset.

use kafka_zk_consumer::embedded::BrokerVersion::{self, V0_8_2, V4_4};
use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::*;

const LARGEST: &str = "--property auto.offset.reset=largest";

#[test]
fn a_partition_without_an_offset_counts_with_its_whole_log() {
    for version in [V0_8_2, V4_4] {
        println!("{version}");
        let (cluster, kzc) = caught_up(version);
        cluster.add_partitions(TOPIC, 2).unwrap();
        cluster.produce(TOPIC, 1, ["a"; 6]).unwrap();
        cluster.set_log_start(TOPIC, 1, 1).unwrap();
        assert_eq!(lags(&kzc, ""), "0 5, total 5");
        assert_eq!(
            lags(&kzc, "--property auto.offset.reset=none"),
            "0 5, total 5"
        );
        assert_eq!(lags(&kzc, LARGEST), "0 -, total 0");
        let stopped = kzc.reports("check g", 3, "2 of 2 partitions");
        assert_eq!(columns(&stopped, &[2, 4]), ["0 0", "1 5"]);
    }
}

#[test]
fn a_recreated_topic_counts_with_its_whole_log() {
    for (version, messages) in [(V0_8_2, 3), (V0_8_2, 12), (V4_4, 3), (V4_4, 12)] {
        println!("{version}, {messages} messages");
        let (cluster, kzc) = caught_up(version);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        cluster.produce(TOPIC, 0, vec!["a"; messages]).unwrap();
        for options in ["", LARGEST] {
            assert_eq!(lags(&kzc, options), format!("{messages}, total {messages}"));
        }
    }
}

#[test]
fn a_log_that_ends_before_the_offset_counts_whole() {
    let (cluster, kzc) = caught_up(V0_8_2);
    cluster.truncate(TOPIC, 0, 7).unwrap();
    assert_eq!(lags(&kzc, ""), "7, total 7");
    assert_eq!(lags(&kzc, LARGEST), "0, total 0");
}

/// Returns a cluster in which the group `g` has read all ten messages of `orders`.
fn caught_up(version: BrokerVersion) -> (EmbeddedCluster, Operator) {
    let builder = quick_cluster().version(version);
    let cluster = with_numbers(builder.group_initial_rebalance_delay(millis(0)), 1, 10);
    let kzc = match version {
        V4_4 => Operator::of_brokers(&cluster.servers()),
        _ => Operator::of(&cluster),
    };
    let job = "consume --topic orders --group g --from-beginning --exit-at-end";
    kzc.run(job, "", 0);
    (cluster, kzc)
}

fn lags(kzc: &Operator, options: &str) -> String {
    let each = columns(&kzc.groups(&format!("describe g {options}")), &[5]);
    let total = columns(&kzc.groups(&format!("list g {options}")), &[4]);
    format!("{}, total {}", each.join(" "), total.concat())
}

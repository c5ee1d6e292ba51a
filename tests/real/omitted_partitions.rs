//! Runs of `kzc` on a topic with a partition whose broker has never run. The brokers omit it from their lists.

use serde_json::json;

use crate::kit::*;
use crate::support::*;

const WAITING: &str = "the brokers omit orders/1";

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_timeout_or_a_named_partition_spares_a_run_the_wait() {
        let mut cluster = RealCluster::start(KafkaVersion::V2_8_2, 2);
        cluster.create_topic("other", 3, 1);
        let assignment = json!({"version": 1, "partitions": {"0": [0], "1": [9], "2": [1]}});
        let (shell, node) = (cluster.shell(), assignment.to_string());
        shell.create("/brokers/topics/orders", &node).unwrap();
        for topic in [TOPIC, "other"] {
            produce_first(cluster.addresses(), topic, 2);
        }

        let (status, _, stderr) = consume(&cluster, "--offset -1 --timeout-ms 2000");
        assert_eq!(status, Some(1), "{stderr}");
        assert!(stderr.contains(WAITING), "{stderr}");
        assert!(stderr.contains("timed out while requesting"), "{stderr}");

        // Without a leader, the run must list the topic, to distinguish partition 2 from a typo.
        cluster.broker(1).stop();
        let options = "--topic other --partition 2 --offset -1 --exit-at-end";
        let (status, stdout, stderr) = consume(&cluster, options);
        assert_eq!((status, stdout.lines().count()), (Some(1), 1), "{stderr}");
        assert!(stderr.contains("no leader of orders/2"), "{stderr}");
        assert!(!stderr.contains(WAITING), "{stderr}");
    }
}

/// Reads `orders` without ZooKeeper. Returns the status and both outputs.
fn consume(cluster: &RealCluster, options: &str) -> (Option<i32>, String, String) {
    let broker = &cluster.addresses()[0];
    let line = format!("consume --bootstrap-server {broker} --topic {TOPIC} {options}");
    let output = kzc_command().args(line.split(' ')).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    (output.status.code(), stdout, stderr)
}

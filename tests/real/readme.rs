//! Runs the marked examples of the manual on a real cluster. See tests/readme.sh.

use std::env;
use std::process::Command;

use crate::support::*;

const TOPIC: &str = "demo";
const PARTITIONS: i32 = 4;
const MESSAGES_PER_PARTITION: usize = 25;

#[test]
#[ignore = "tests/readme.sh runs it with the script to run in KZC_SCRIPT"]
fn every_marked_example_succeeds() {
    let script = env::var("KZC_SCRIPT").expect("KZC_SCRIPT names the script to run");
    let cluster = RealCluster::start(KafkaVersion::V0_8_2_2, 1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    for partition in 0..PARTITIONS {
        let values = (0..MESSAGES_PER_PARTITION)
            .map(|n| format!("message-{partition}-{n}"))
            .collect::<Vec<_>>();
        cluster.produce(
            TOPIC,
            partition,
            &values.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }
    // Unlike `Child::kill`, this program also ends the processes that the script has started.
    let status = Command::new("timeout")
        .args(["--verbose", "--kill-after=10s", "5m"])
        .args(["bash", "-euo", "pipefail", &script])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("ZOOKEEPER", cluster.connect_string())
        .env("BROKERS", cluster.broker_list())
        .status()
        .expect("run bash");
    assert!(status.success(), "{script} failed: {status}");
}

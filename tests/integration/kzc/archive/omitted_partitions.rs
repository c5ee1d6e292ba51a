//! A run does not succeed without a partition that the brokers omit.

use kafka_zk_consumer::embedded::BrokerVersion;
use tempfile::TempDir;

use crate::kit::*;
use crate::kzc::kzc;

#[test]
fn a_run_fails_if_an_archived_partition_is_not_listed() {
    let builder = quick_cluster().version(BrokerVersion::V4_4).brokers(3);
    let (cluster, folder) = (builder.start().unwrap(), TempDir::new().unwrap());
    let brokers = cluster.bootstrap();
    let run = |broker: usize, more: &[&str]| {
        let (root, address) = (folder.path().to_str().unwrap(), brokers[broker].to_string());
        let words = [
            "archive",
            root,
            "--topic",
            TOPIC,
            "--bootstrap-server",
            &address,
        ];
        let short_wait = ["--property", "stop.wait.ms=2000"];
        kzc(&[&words[..], &short_wait, more].concat(), "")
    };
    cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
    cluster.produce(TOPIC, 0, ["a"]).unwrap();
    // Broker 0 never lists the second partition, like a broker that starts first.
    cluster.set_isolated(0, true).unwrap();
    cluster.add_partitions(TOPIC, 2).unwrap();
    cluster.produce(TOPIC, 1, ["b"]).unwrap();
    let (status, stdout, stderr) = run(1, &[]);
    assert!(
        status == 0 && stdout.contains("2 messages"),
        "{stdout} {stderr}"
    );

    (1..3).for_each(|broker| cluster.stop(broker).unwrap());
    let lenient = ["--property", "fail.on.data.loss=false"];
    let of_service = ["--property", "stop.at.end=false"];
    for (more, expected) in [(&[][..], 1), (&of_service, 1), (&lenient, 0)] {
        let (status, stdout, stderr) = run(0, more);
        assert_eq!(status, expected, "{more:?}: {stderr}");
        assert!(stdout.contains("from 1 partition"), "{more:?}: {stdout}");
        assert!(
            stderr.contains("continuing without orders/1"),
            "{more:?}: {stderr}"
        );
        let has_error = stderr.contains("orders/1: the brokers omit");
        assert_eq!(has_error, expected == 1, "{more:?}: {stderr}");
    }
}

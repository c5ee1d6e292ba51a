//! The partitions of keys if no option of `kzc produce` names a partitioner.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::{self, V0_8_2, V0_9_0, V0_10_0, V2_3};
use kafka_zk_consumer::embedded::EmbeddedCluster;
use tempfile::NamedTempFile;

use super::running::{consume, produce};
use crate::kit::*;

const TEXT: &str = "foobar\tv\n";
const JSON: &str = r#"{"key":"foobar","value":"v","partition":5}"#;

/// The partitions of the key `foobar` among seven.
const MURMUR2: &str = "0";
const HASH_CODE: &str = "2";

#[test]
fn a_key_goes_where_the_producers_of_its_time_send_it() {
    let file = NamedTempFile::new().unwrap();
    let class = "org.apache.kafka.clients.producer.internals.DefaultPartitioner";
    fs::write(&file, format!("partitioner.class={class}")).unwrap();
    let config = format!("--json --config {}", file.path().display());
    let json_class = format!("--json --property partitioner.class={class}");
    let console_class = format!("--property parse.key=true --property partitioner.class={class}");
    for (version, partitions, options, input, expected) in [
        (V0_10_0, 7, "--property parse.key=true", TEXT, MURMUR2),
        (V2_3, 7, "--property parse.key=true", TEXT, MURMUR2),
        (V2_3, 7, &config, JSON, MURMUR2),
        (V2_3, 7, &json_class, JSON, MURMUR2),
        (V0_8_2, 7, &json_class, JSON, MURMUR2),
        (V0_8_2, 7, &console_class, TEXT, MURMUR2),
        (V0_9_0, 7, "--property parse.key=true", TEXT, HASH_CODE),
        (V0_8_2, 7, "--key-separator \t", TEXT, HASH_CODE),
        (V0_8_2, 7, "--json", JSON, HASH_CODE),
        (V2_3, 1, "--key-separator \t", TEXT, "0"),
        (V2_3, 7, "--json --partition 3", JSON, "3"),
        (V2_3, 7, "--json --keep-partitions", JSON, "5"),
        (V2_3, 7, "--compression none", "no key", "0"),
    ] {
        println!("{version}, {partitions} partitions, {options}");
        let cluster = start_with(version, partitions);
        let (status, stderr) = send(&cluster, options, input);
        assert_eq!((status, &*stderr), (0, "Produced a total of 1 messages\n"));
        assert_eq!(partitions_of_messages(&cluster), [expected]);
    }
}

#[test]
fn keys_for_several_partitions_need_a_partitioner() {
    let cluster = start_with(V0_10_0, 7);
    for (options, input) in [("--key-separator \t", TEXT), ("--json", JSON)] {
        let (status, stderr) = send(&cluster, options, input);
        assert_eq!(status, 2, "{options}: {stderr}");
        assert!(stderr.contains("pass --partitioner murmur2"), "{stderr}");
    }
    assert_eq!(partitions_of_messages(&cluster), [""; 0]);
}

// Kafka's tool of 0.8 applies the class, and later ones ignore it.
#[test]
fn a_custom_class_in_property_fails_unless_kafka_ignores_it() {
    let line = "--property parse.key=true --property partitioner.class=com.example.P";
    for (version, more, status, partitions) in [
        (V0_8_2, "", 2, &[][..]),
        (V0_8_2, " --partitioner hash-code", 0, &[HASH_CODE]),
        (V2_3, "", 0, &[MURMUR2]),
    ] {
        let cluster = start_with(version, 7);
        let (found, stderr) = send(&cluster, &format!("{line}{more}"), TEXT);
        assert_eq!(found, status, "{version}{more}: {stderr}");
        assert_eq!(stderr.contains("pass --partitioner"), status == 2);
        assert_eq!(partitions_of_messages(&cluster), partitions);
    }
}

#[test]
fn a_dead_broker_does_not_fail_the_choice() {
    let builder = quick_cluster().version(V2_3).brokers(2);
    let cluster = builder.topic(TOPIC, 7, 2).start().unwrap();
    // The other broker lists it as the leader of the key until its session expires.
    cluster.kill(0).unwrap();
    let (status, stderr) = send(&cluster, "--property parse.key=true", TEXT);
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(partitions_of_messages(&cluster), [MURMUR2]);
}

fn start_with(version: BrokerVersion, partitions: i32) -> EmbeddedCluster {
    with_numbers(quick_cluster().version(version), partitions, 0)
}

fn send(cluster: &EmbeddedCluster, options: &str, input: &str) -> (i32, String) {
    let to = ["--zookeeper", &cluster.connect_string()];
    produce(to, TOPIC, &Vec::from_iter(options.split(' ')), input)
}

fn partitions_of_messages(cluster: &EmbeddedCluster) -> Vec<String> {
    let options = ["--from-beginning", "--exit-at-end", "--print", "partition"];
    consume(cluster, &options).0
}

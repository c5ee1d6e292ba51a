//! `kzc consume` with Kafka's formatter for `__consumer_offsets`.

use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use super::kzc;
use super::running::produce;
use crate::kit::*;

const FORMATTER: &str = "--formatter kafka.server.OffsetManager$OffsetsMessageFormatter";

#[test]
fn prints_the_commits_without_adding_its_own() {
    for version in [
        BrokerVersion::V0_8_2,
        BrokerVersion::V2_3,
        BrokerVersion::V4_4,
    ] {
        let cluster = start(modern().version(version), 1);
        let config = cluster
            .consumer_config("g")
            .offsets_storage(OffsetsStorage::Kafka);
        connect(config)
            .commit_offsets_for([(orders(0), 2)])
            .unwrap();
        let broker = &cluster.bootstrap()[0];
        for more in [
            "--from-beginning --max-messages 1",
            "--from-beginning --exit-at-end --consumer-property exclude.internal.topics=false",
            "--from-beginning --exit-at-end",
        ] {
            println!("{version}: {more}");
            let (status, stdout, stderr) = consume(&format!(
                "--bootstrap-server {broker} --topic __consumer_offsets {more}"
            ));
            assert_eq!((status, &*stderr), (0, "Processed a total of 1 messages\n"));
            assert!(
                stdout.starts_with("[g,orders,0]::OffsetAndMetadata[2,"),
                "{stdout}"
            );
        }
    }
}

#[test]
fn a_damaged_commit_stops_the_run_or_is_skipped() {
    let (_cluster, line) = topic_with_commits();
    let error = "cannot print offset 2 of orders/0: the offset of the commit is truncated";
    for (more, status, printed) in [
        ("", 1, "[a,t,3]::NULL\n"),
        (
            "--skip-message-on-error",
            0,
            "[a,t,3]::NULL\n[c,t,3]::NULL\n",
        ),
    ] {
        let (found, stdout, stderr) = consume(&format!("{line} {more}"));
        assert_eq!((found, &*stdout), (status, printed), "{more}: {stderr}");
        assert!(stderr.contains(error), "{more}: {stderr}");
    }
}

#[test]
fn a_message_without_a_line_counts_for_the_limit() {
    let (_cluster, line) = topic_with_commits();
    let (_, stdout, stderr) = consume(&format!("{line} --max-messages 2"));
    assert_eq!(stdout, "[a,t,3]::NULL\n");
    assert_eq!(stderr, "Processed a total of 2 messages\n");
}

#[test]
fn no_group_passes_the_unprinted_messages_of_another_topic() {
    let cluster = cluster_with_orders(1, 3);
    let line = format!(
        "--zookeeper {} --topic orders --group {GROUP} --from-beginning --exit-at-end",
        cluster.connect_string()
    );
    for (more, status, offset) in [
        ("", 2, None),
        ("--topic __consumer_offsets", 2, None),
        ("--no-commit", 0, None),
        ("--json", 0, Some(3)),
    ] {
        println!("{more}");
        let (found, _, stderr) = consume(&format!("{line} {more}"));
        assert_eq!((found, stored(&cluster, 0)), (status, offset), "{stderr}");
        assert_eq!(stderr.contains("only commits"), status == 2, "{stderr}");
    }
}

#[test]
fn print_and_json_override_the_class_and_properties_warn() {
    let (_cluster, line) = topic_with_commits();
    for (more, start, warnings) in [
        ("--print offset", "0\n1\n", 0),
        ("--json", r#"{"topic":"orders""#, 0),
        (
            "--property line.separator=; --key-deserializer X",
            "[a,t,3]::NULL\n",
            2,
        ),
    ] {
        let (status, stdout, stderr) = consume(&format!("{line} --max-messages 2 {more}"));
        assert!(status == 0 && stdout.starts_with(start), "{more}: {stdout}");
        assert_eq!(
            stderr.matches("has no effect").count(),
            warnings,
            "{more}: {stderr}"
        );
    }
}

#[test]
fn a_missing_offsets_topic_is_explained() {
    let cluster = cluster_with_orders(1, 0);
    let zookeeper = cluster.connect_string();
    for more in ["--exit-at-end", "--partition 18", "--group g --exit-at-end"] {
        let (status, _, stderr) = consume(&format!(
            "--zookeeper {zookeeper} --topic __consumer_offsets {more}"
        ));
        let hint = "the brokers create it when a group first uses offsets.storage=kafka";
        assert!(status == 1 && stderr.contains(hint), "{more}: {stderr}");
    }
}

#[test]
fn an_offsets_topic_that_a_filter_omits_is_not_missing() {
    let cluster = cluster_with_orders(1, 0);
    let config = cluster
        .consumer_config("g")
        .offsets_storage(OffsetsStorage::Kafka);
    connect(config)
        .commit_offsets_for([(orders(0), 0)])
        .unwrap();
    let (status, _, stderr) = consume(&format!(
        "--zookeeper {} --include __consumer_offsets --from-beginning --exit-at-end",
        cluster.connect_string()
    ));
    let error = "no topic matches __consumer_offsets; it exists, but the filter omits it";
    assert!(status == 1 && stderr.contains(error), "{stderr}");
}

fn consume(options: &str) -> (i32, String, String) {
    let line = format!("consume {FORMATTER} {options}");
    kzc(&Vec::from_iter(line.split_whitespace()), "")
}

/// Writes a text, a tombstone, a truncated commit and a tombstone to `orders`. Also returns the options to read them.
fn topic_with_commits() -> (EmbeddedCluster, String) {
    let cluster = cluster_with_orders(1, 0);
    let zookeeper = cluster.connect_string();
    let [a, b, c] = ["a", "b", "c"].map(|group| format!("\0\x01\0\x01{group}\0\x01t\0\0\0\x03"));
    let input = format!("alice=order\n{a}=-\n{b}=\0\0\0\n{c}=-\n");
    let options = ["--key-separator", "=", "--property", "null.marker=-"];
    let (status, stderr) = produce(["--zookeeper", &zookeeper], "orders", &options, &input);
    assert_eq!(status, 0, "{stderr}");
    let line = format!("--zookeeper {zookeeper} --topic orders --from-beginning --exit-at-end");
    (cluster, line)
}

//! Python's Kafka clients on the embedded cluster, with the verdicts of tests/clients/README.md.

use std::thread;
use std::time::Duration;

use assert_cmd::Command;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::kzc_command;
use crate::support::{Components, LIMIT};

const PAGE: &str = include_str!("../clients/README.md");

/// The columns of the table.
const DRILLS: [&str; 6] = ["read", "slow-broker", "leader", "crash", "join", "zombie"];

/// The last three drills wait for a session of 45 s, so each gets its own thread.
#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn clients_with_defaults_get_the_verdicts_of_the_table() {
    thread::scope(|scope| {
        for client in ["kafka-python", "confluent-kafka"] {
            for columns in [0..3, 3..4, 4..5, 5..6] {
                scope.spawn(move || columns.for_each(|column| assert_verdict(client, column)));
            }
        }
        // Its session has only 10 s.
        for columns in [0..4, 4..6] {
            scope.spawn(|| columns.for_each(|column| assert_verdict("aiokafka", column)));
        }
        let report = drill("crash", &[&program("confluent-kafka"), "pool"], false);
        assert!(report.contains(" lost, and "), "{report}");
    });
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn the_consumer_of_the_manual_passes_all_drills() {
    let code = include_str!("../../docs/examples/drill_consumer.py");
    for name in DRILLS {
        let report = drill(name, &["-c", code], true);
        assert!(!report.contains("note: "), "{report}");
    }
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn the_default_producer_of_kafka_python_can_write() {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let cluster = builder.topic("orders", 1, 1).start().unwrap();
    let code = "import kafka, sys\n\
        producer = kafka.KafkaProducer(bootstrap_servers=sys.argv[1])\n\
        print([producer.send('orders', b'a').get().offset for _ in range(3)])";
    Command::new("python3")
        .args(["-c", code, &cluster.bootstrap()[0].to_string()])
        .env("PYTHONPATH", Components::python_clients())
        .timeout(LIMIT)
        .assert()
        .success()
        .stdout("[0, 1, 2]\n");
}

fn assert_verdict(client: &str, column: usize) {
    let row = PAGE.split_once(&format!("\n| {client} ")).unwrap().1;
    let passes = row.split('|').nth(column + 1).unwrap().trim() == "passes";
    let report = drill(DRILLS[column], &[&program(client)], passes);
    assert!(passes || report.contains("; 1 lost\n"), "{report}");
    let has_note = report.contains("close the consumer on SIGTERM");
    assert_eq!(has_note, DRILLS[column] == "join", "{report}");
}

fn program(client: &str) -> String {
    let name = client.replace('-', "_");
    format!(
        "{}/tests/clients/with_{name}.py",
        env!("CARGO_MANIFEST_DIR")
    )
}

/// Runs Python through one drill, checks the verdict, and returns the report.
fn drill(name: &str, arguments: &[&str], passes: bool) -> String {
    let ended = kzc_command()
        .args(["drill", name, "--kafka-version", "4.4", "--", "python3"])
        .args(arguments)
        .env("PYTHONPATH", Components::python_clients())
        .timeout(Duration::from_mins(5))
        .assert()
        .code(if passes { 0 } else { 3 });
    String::from_utf8_lossy(&ended.get_output().stdout).into_owned()
}

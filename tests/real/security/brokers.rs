//! Brokers with a listener for each protocol.

use std::env::consts::ARCH;
use std::fs;
use std::path::Path;

use assert_cmd::Command;
use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector};

use super::zookeeper::{assert_acls, assert_fails, secure_zookeeper};
use crate::kit::*;
use crate::support::*;

const PROTOCOLS: [&str; 3] = ["SSL", "SASL_PLAINTEXT", "SASL_SSL"];
const REJECTED: &str = "broker rejected the login of alice";
const TLS_VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

mod on_0_9_0_1 {
    use super::*;

    #[test]
    fn reads_with_each_key_store() {
        let (cluster, _) = start(KafkaVersion::V0_9_0_1, &["SSL"]);
        check_certificates(
            &zookeeper_config(&cluster.connect_string(), GROUP),
            &["TLSv1.2"],
        );
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers, which builds kzc for musl"]
    fn a_static_kzc_reads_over_tls() {
        let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
        let kzc = target.join(format!("{ARCH}-unknown-linux-musl/debug/kzc"));
        let libraries = Command::new("ldd").arg(&kzc).output().unwrap();
        let libraries = [libraries.stdout, libraries.stderr].concat();
        let libraries = String::from_utf8(libraries).unwrap();
        let is_static = ["statically linked", "not a dynamic"].map(|it| libraries.contains(it));
        assert!(is_static.contains(&true), "{libraries}");

        let (cluster, _) = start(KafkaVersion::V0_9_0_1, &["SSL"]);
        let (ca, key) = (
            security_fixture("test-ca.pem"),
            security_fixture("test-client.p12"),
        );
        let properties = [
            "security.protocol=SSL",
            &format!("ssl.truststore.location={ca}"),
            &format!("ssl.keystore.location={key}"),
            "ssl.keystore.password=changeit",
        ];
        let consumed = Command::new(kzc)
            .args(["consume", "--zookeeper", &cluster.connect_string()])
            .args(["--topic", TOPIC, "--from-beginning", "--exit-at-end"])
            .args(["--print", "partition,offset"])
            .args(properties.iter().flat_map(|it| ["--property", it]))
            .timeout(LIMIT)
            .assert()
            .success();
        let lines = String::from_utf8_lossy(&consumed.get_output().stdout);
        let mut lines = Vec::from_iter(lines.lines());
        lines.sort_unstable();
        let expected = (0..10).map(|it| format!("{}\t{}", it / 5, it % 5));
        assert_eq!(lines, Vec::from_iter(expected));
    }
}

mod on_0_10_2_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn reads_over_each_protocol_and_shares_a_group_with_java() {
        let (cluster, _) = check_all(
            KafkaVersion::V0_10_2_2,
            &["TLSv1.2"],
            "password is probably wrong",
        );
        share_group_with_java(&cluster);
    }
}

mod on_1_1_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn reads_over_each_protocol() {
        check_all(KafkaVersion::V1_1_1, &["TLSv1.2"], REJECTED);
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_closed_consumers_node_names_the_defect() {
        let (version, jaas) = (KafkaVersion::V1_1_1, security_fixture("kafka.jaas"));
        let zookeeper = secure_zookeeper(ZooKeeperVersion::BesideKafka(version), "");
        let settings = [(JAAS_FILE, jaas.as_str()), ("zookeeper.set.acl", "true")];
        let cluster = RealCluster::start_on(zookeeper, version, 1, &settings, false);
        let text = "only sasl:kafka can write to /consumers, as created by Kafka 1.1.0 to 2.0.0 (KAFKA-7287)";
        assert_fails(zookeeper_config(&cluster.connect_string(), GROUP), text);
    }
}

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn reads_over_each_protocol() {
        let (cluster, listeners) = check_all(KafkaVersion::V2_8_2, &TLS_VERSIONS, REJECTED);
        check_wrong_listeners(&cluster.address(0), &listeners);
    }
}

mod on_3_9_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn reads_over_each_protocol() {
        check_all(KafkaVersion::V3_9_2, &TLS_VERSIONS, REJECTED);
    }
}

mod on_4_4_0 {
    use super::*;

    #[test]
    fn broker_groups_read_over_each_protocol() {
        let listeners = SecureListeners::new(&PROTOCOLS);
        let node = KRaftNode::start_with("4.4.0", Some(&listeners));
        let group = BrokerGroup::start(&node, TOPIC);
        let base = |protocol: &str| broker_config(&[listeners.address(protocol).into()], GROUP);
        check_certificates(&base("SSL"), &TLS_VERSIONS);
        check_logins(base, REJECTED);
        check_wrong_listeners(&node.address(), &listeners);
        group.stop();
    }
}

fn start(version: KafkaVersion, protocols: &[&'static str]) -> (RealCluster, SecureListeners) {
    let zookeeper = secure_zookeeper(ZooKeeperVersion::BesideKafka(version), "");
    let alice = fs::read_to_string(security_fixture("alice.json")).unwrap();
    ZooKeeperShell::connect(&zookeeper.connect_string())
        .put("/config/users/alice", &alice)
        .unwrap();
    let listeners = SecureListeners::new(protocols);
    let settings = listeners.settings();
    let settings: Vec<_> = settings
        .iter()
        .map(|(key, value)| (*key, value.as_str()))
        .collect();
    let cluster = RealCluster::start_on(zookeeper, version, 1, &settings, false);
    cluster.create_topic(TOPIC, 2, 1);
    produce(&cluster, TOPIC, 2, 0, 5);
    (cluster, listeners)
}

fn check_all(
    version: KafkaVersion,
    tls_versions: &[&str],
    rejection: &str,
) -> (RealCluster, SecureListeners) {
    let (cluster, listeners) = start(version, &PROTOCOLS);
    let base = config_in_kafka(&cluster.connect_string(), GROUP);
    check_certificates(
        &base.clone().offsets_storage(OffsetsStorage::ZooKeeper),
        tls_versions,
    );
    check_logins(|_| base.clone(), rejection);
    (cluster, listeners)
}

fn check_certificates(base: &ConsumerConfigBuilder, tls_versions: &[&str]) {
    for version in tls_versions {
        let anonymous = over(base.clone(), "SSL").set("ssl.enabled.protocols", *version);
        for (trust_store, key_store, key_password) in [
            ("test-ca.pem", "test-client-encrypted.pem", "key-secret"),
            ("test-trust.jks", "test-client.jks", "key-secret"),
            ("test-trust.p12", "test-client.p12", "changeit"),
        ] {
            println!("trust_store {trust_store:?}, key_store {key_store:?}");
            let config = anonymous
                .clone()
                .set("ssl.truststore.location", security_fixture(trust_store))
                .set("ssl.truststore.password", "changeit")
                .set("ssl.keystore.location", security_fixture(key_store))
                .set("ssl.keystore.password", "changeit")
                .set("ssl.key.password", key_password);
            assert_reads(config, &format!("{key_store}-{version}"));
        }
        assert_rejected(anonymous, "set ssl.keystore.location");
    }
}

fn check_logins(base: impl Fn(&str) -> ConsumerConfigBuilder, rejection: &str) {
    for protocol in ["SASL_PLAINTEXT", "SASL_SSL"] {
        for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
            let config = over(base(protocol), protocol).set("sasl.mechanism", mechanism);
            assert_reads(config.clone(), &format!("{protocol}-{mechanism}"));
            assert_rejected(config.set("sasl.password", "wrong"), rejection);
        }
    }
}

fn check_wrong_listeners(plaintext: &str, listeners: &SecureListeners) {
    for (address, protocol, text) in [
        (plaintext, "SSL", "if this listener does not use TLS"),
        (plaintext, "SASL_PLAINTEXT", "does not support SASL"),
        (listeners.address("SSL"), "PLAINTEXT", "requires TLS"),
        (listeners.address("SASL_SSL"), "SSL", "requires a login"),
    ] {
        println!("address {address:?}, protocol {protocol:?}");
        assert_rejected(
            over(broker_config(&[address.into()], GROUP), protocol),
            text,
        );
    }
}

/// Both members log in as `consumer`, and each takes over partitions and offsets of the other.
fn share_group_with_java(cluster: &RealCluster) {
    let (zookeeper, shell, jaas) = (
        cluster.connect_string(),
        cluster.shell(),
        security_fixture("consumer.jaas"),
    );
    let ours = zookeeper_config(&zookeeper, GROUP)
        .consumer_id("ours")
        .set(JAAS_FILE, &jaas);
    let (connector, reader) = join_reading(ours.clone(), &[TOPIC]);
    reader.until_count(TOPIC, 10);
    let options = ConsoleConsumerOptions {
        properties: &[
            ("group.id", GROUP),
            ("consumer.id", "java"),
            ("rebalance.max.retries", "60"),
            (JAAS_FILE, &jaas),
        ],
        ..ConsoleConsumerOptions::default()
    };
    let mut java =
        ConsoleConsumer::start(cluster.version(), &zookeeper, ["--topic", TOPIC], &options);
    wait_for_owners(&shell, &["java", "ours"]);
    assert_acls(&shell, "ours", "sasl:consumer");
    reader.leave(&connector);
    wait_for_owners(&shell, &["java", "java"]);
    produce(cluster, TOPIC, 2, 5, 10);
    assert_eq!(numbers(java.wait_for_lines(10, LIMIT)), each(2, 5, 10));
    java.stop();
    produce(cluster, TOPIC, 2, 10, 15);
    assert_eq!(
        numbers(take(&mut only_stream(&connect(ours), TOPIC), 10)),
        each(2, 10, 15)
    );
}

fn over(mut config: ConsumerConfigBuilder, protocol: &str) -> ConsumerConfigBuilder {
    if protocol.ends_with("SSL") {
        config = config.set("ssl.truststore.location", security_fixture("test-ca.pem"));
    }
    if protocol.starts_with("SASL") {
        config = config
            .set("sasl.mechanism", "PLAIN")
            .set("sasl.username", "alice")
            .set("sasl.password", "alice-secret");
    }
    config.set("security.protocol", protocol)
}

fn assert_reads(config: ConsumerConfigBuilder, group: &str) {
    println!("=== group {group}");
    let connector = connect(config.group_id(group));
    let mut stream = only_stream(&connector, TOPIC);
    assert_eq!(parse_numbered(&take(&mut stream, 10)[0]).1, 0);
    connector.commit_offsets().unwrap();
}

#[track_caller]
fn assert_rejected(config: ConsumerConfigBuilder, text: &str) {
    // `connect` leaves a slow broker to the background threads.
    let error = wait_for(LIMIT, text, || {
        ConsumerConnector::connect(config.clone().build().unwrap()).err()
    });
    assert!(error.chain().contains(text), "{error:?}");
}

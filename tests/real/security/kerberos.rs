//! Kerberos with brokers and ZooKeeper. The client is `kzc`, because each login needs its own environment.

mod realm;

use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use super::zookeeper::assert_acls;
use crate::kit::*;
use crate::support::*;
use realm::{Realm, address_of, by_name};

const BROKER_ONLY: &str = "zookeeper.sasl.client=false\nzookeeper.set.acl=false\n";
const KDC_ADVICE: &str = "check that the KDC runs";

mod on_0_9_0_1 {
    use super::*;

    #[test]
    fn logs_in_and_shares_a_group_with_java() {
        let mut realm = Realm::start();
        let cluster = realm.cluster(KafkaVersion::V0_9_0_1, "");
        let address = address_of(&cluster);
        check_logins(&realm, &address);
        check_unknown_version(&realm);
        share_group_with_java(&realm, &cluster);
        check_failures(&mut realm, &[&address, &(address.clone() + BROKER_ONLY)]);
    }
}

mod on_0_10_2_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn logs_in_and_reports_a_wrong_clock() {
        check_version(KafkaVersion::V0_10_2_2);
    }
}

mod on_1_1_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn logs_in_and_reports_a_wrong_clock() {
        check_version(KafkaVersion::V1_1_1);
    }
}

mod on_2_8_2 {
    use super::*;

    /// The broker ends each session after 3 s, so the member needs a valid ticket all the time.
    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_member_outlives_its_ticket_and_an_outage_of_the_kdc() {
        let mut realm = Realm::start();
        let mut cluster = realm.cluster(KafkaVersion::V2_8_2, "connections.max.reauth.ms=3000");
        let client = realm.client(&realm.keytab("clients", "brief"));
        let mut member = realm.member(&(client + &address_of(&cluster)));
        wait_until(LIMIT, "four tickets", || {
            realm
                .kdc
                .log()
                .matches("brief@KZC.TEST for kafka/localhost")
                .count()
                >= 4
        });
        cluster.zookeeper().restart();
        produce(&cluster, TOPIC, 2, 5, 10);
        let shell = cluster.shell();
        wait_until(LIMIT, "the commits", || {
            (0..2).all(|partition| stored_offset(&shell, GROUP, TOPIC, partition) == Some(10))
        });
        drop(shell);
        assert!(
            !realm.member_log().contains("Kerberos"),
            "{}",
            realm.member_log()
        );

        realm.kdc.kill();
        wait_until(LIMIT, "the end of the ticket", || {
            realm.member_log().contains("Ticket expired")
        });
        cluster.zookeeper().restart();
        thread::sleep(Duration::from_mins(1));
        realm.kdc.restart();
        produce(&cluster, TOPIC, 2, 10, 15);
        member.wait_for(30);
        member.stop();
        println!("{}", realm.member_log());
        assert_eq!(numbers(member.lines()), each(2, 0, 15));
        assert!(realm.member_log().contains("for zookeeper/localhost"));
    }

    /// The pauses allow logins 0, 5, 15 and 35 s after the ticket has expired, and the next after 65 s.
    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_stale_keytab_causes_few_failed_logins() {
        let realm = Realm::start();
        let cluster = realm.cluster(KafkaVersion::V2_8_2, "connections.max.reauth.ms=3000");
        let client = realm.client(&realm.keytab("clients", "brief"));
        let mut member = realm.member(&(client + &address_of(&cluster)));
        member.wait_for(10);
        let refusals = || realm.kdc.log().matches("PREAUTH_FAILED: brief@").count();

        realm.kdc.administer(&["cpw", "-randkey", "brief"]);
        wait_until(LIMIT, "the end of the ticket", || {
            realm.member_log().contains("the KDC has issued no new one")
        });
        let earlier = refusals();
        thread::sleep(Duration::from_secs(40));
        let later = refusals() - earlier;
        println!("{earlier} refusals until the first warning, and {later} in the next 40 s");
        assert!((1..=4).contains(&later), "{}", realm.kdc.log());

        let keytab = realm.kdc.path("clients.keytab");
        realm.kdc.administer(&["ktadd", "-k", &keytab, "brief"]);
        produce(&cluster, TOPIC, 2, 5, 10);
        member.wait_for(20);
        member.stop();
        assert_eq!(numbers(member.lines()), each(2, 0, 10));
    }
}

mod on_3_9_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn logs_in_and_reports_a_wrong_clock() {
        check_version(KafkaVersion::V3_9_2);
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn logs_in_to_zookeeper_over_tls() {
        let (realm, port) = (Realm::start(), free_port());
        let lines = format!(
            "secureClientPortAddress=127.0.0.1\nsecureClientPort={port}\nssl.clientAuth=none\n\
             serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
             ssl.keyStore.location={}\nssl.keyStore.password=changeit\n",
            security_fixture("test-server.p12")
        );
        let cluster = realm.cluster(KafkaVersion::V3_9_2, &lines);
        let client = format!(
            "{}zookeeper.connect=localhost:{port}\nzookeeper.ssl.client.enable=true\n\
             zookeeper.ssl.truststore.location={}\n",
            realm.client(&realm.keytab("clients", "alice")),
            security_fixture("test-ca.pem")
        );
        let _member = realm.member(&client);
        assert_acls_of_alice(&cluster);
    }
}

mod on_4_4_0 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn broker_groups_log_in_and_report_each_failure() {
        let mut realm = Realm::start();
        let node =
            KRaftNode::start_with_settings("4.4.0", &realm.listeners, &realm.broker_settings());
        let group = BrokerGroup::start(&node, TOPIC);
        let address = |protocol| {
            let server = by_name(realm.listeners.address(protocol));
            format!("bootstrap.servers={server}\n")
        };
        let (plain, tls) = (address("SASL_PLAINTEXT"), address("SASL_SSL"));
        let client = realm.client(&realm.keytab("clients", "alice"));
        realm.assert_reads(&(client.clone() + &plain), "plain");
        realm.assert_reads(&(client + &tls + &over_tls()), "tls");
        check_clocks(&realm, &plain);
        check_failures(&mut realm, &[&plain]);
        group.stop();
    }
}

fn check_version(version: KafkaVersion) {
    let realm = Realm::start();
    let cluster = realm.cluster(version, "");
    let address = address_of(&cluster);
    check_logins(&realm, &address);
    check_unknown_version(&realm);
    check_clocks(&realm, &address);
    check_clocks(&realm, &(address + BROKER_ONLY));
}

fn check_logins(realm: &Realm, address: &str) {
    let keytab = realm.client(&realm.keytab("clients", "alice")) + address;
    let log = realm.assert_reads(&keytab, "keytab");
    assert!(!log.contains("warning"), "{log}");
    realm.assert_reads(&(keytab + &over_tls() + "offsets.storage=kafka\n"), "tls");

    let (keytab, cache) = (realm.kdc.path("clients.keytab"), realm.kdc.path("other"));
    realm
        .kdc
        .run("kinit", &["-k", "-t", &keytab, "-c", &cache, "alice"]);
    let named = format!("useTicketCache=true ticketCache=\"{cache}\"");
    realm.assert_reads(&(realm.client(&named) + address), "named-cache");
    realm.kdc.run("kinit", &["-k", "-t", &keytab, "alice"]);
    realm.assert_reads(
        &(realm.client("useTicketCache=true") + address),
        "default-cache",
    );
    realm.kdc.run("kdestroy", &[]);

    let log = realm.kdc.log();
    let mut requests = log.lines().filter(|line| line.contains("TGS_REQ"));
    assert!(
        !requests.any(|line| line.contains("for krbtgt")),
        "a forwarded ticket: {log}"
    );
}

/// Without ZooKeeper, `kzc produce` has no registration that shows the broker's version.
fn check_unknown_version(realm: &Realm) {
    let client = realm.client(&realm.keytab("clients", "alice"));
    let config = realm.kdc.write("producer.properties", &client);
    let broker = by_name(realm.listeners.address("SASL_PLAINTEXT"));
    kzc_command()
        .args([
            "produce", "--config", &config, "--broker", &broker, "--topic", "other",
        ])
        .write_stdin("one\n")
        .assert()
        .success();
}

/// Each member takes over partitions and offsets of the other, with the same JAAS file.
fn share_group_with_java(realm: &Realm, cluster: &RealCluster) {
    let (client, shell) = (
        realm.client(&realm.keytab("clients", "alice")),
        cluster.shell(),
    );
    let ours = client.clone() + &address_of(cluster);
    let mut member = realm.member(&ours);
    member.wait_for(10);
    assert_acls_of_alice(cluster);
    // Kafka's old consumer only logs in to ZooKeeper.
    let java = client + "group.id=g\nconsumer.id=java\nrebalance.max.retries=60\n";
    let properties: Vec<_> = java.lines().filter_map(|it| it.split_once('=')).collect();
    let options = ConsoleConsumerOptions {
        properties: &properties,
        ..ConsoleConsumerOptions::default()
    };
    let zookeeper = by_name(&cluster.connect_string());
    let mut java =
        ConsoleConsumer::start(cluster.version(), &zookeeper, ["--topic", TOPIC], &options);
    wait_for_owners(&shell, &["java", "ours"]);
    member.stop();
    wait_for_owners(&shell, &["java", "java"]);
    produce(cluster, TOPIC, 2, 5, 10);
    assert_eq!(numbers(java.wait_for_lines(10, LIMIT)), each(2, 5, 10));
    java.stop();
    produce(cluster, TOPIC, 2, 10, 15);
    let mut member = realm.member(&ours);
    member.wait_for(10);
    assert_eq!(numbers(member.lines()), each(2, 10, 15));
}

/// Leaves the realm unusable.
fn check_failures(realm: &mut Realm, addresses: &[&str]) {
    let assert_fails = |realm: &Realm, options: &str, lines: &str, parts: &[&str]| {
        for address in addresses {
            realm.assert_fails(&(realm.client(options) + address + lines), parts);
        }
    };
    let [alice, first, bob] = ["alice", "first", "bob"].map(|it| realm.keytab("clients", it));
    assert_fails(
        realm,
        "useTicketCache=true",
        "",
        &["No Kerberos credentials", "run `kinit"],
    );
    assert_fails(realm, &bob, "", &["ticket of bob@KZC.TEST", "klist -k"]);
    let services = "sasl.kerberos.service.name=other\nzookeeper.sasl.client.username=other\n";
    assert_fails(
        realm,
        &alice,
        services,
        &[
            "other/localhost@KZC.TEST not found",
            "to the first part",
            "dns_canonicalize_hostname = false and rdns = false",
        ],
    );
    realm.kdc.administer(&["addprinc", "-randkey", "narrow"]);
    let keytab = realm.kdc.path("narrow.keytab");
    let export = ["ktadd", "-k", &keytab, "-e", "aes128-cts", "narrow"];
    realm.kdc.administer(&export);
    realm
        .kdc
        .administer(&["cpw", "-randkey", "-e", "aes256-cts", "narrow"]);
    let narrow = realm.keytab("narrow", "narrow");
    assert_fails(realm, &narrow, "", &["the keytab lacks the key type"]);
    realm.kdc.administer(&["cpw", "-randkey", "first"]);
    assert_fails(realm, &first, "", &["export the keytab again"]);
    realm.kdc.administer(&["delprinc", "-force", "first"]);
    assert_fails(
        realm,
        &first,
        "",
        &["'first@KZC.TEST' not found", "set principal"],
    );
    for server in ["kafka/localhost", "zookeeper/localhost"] {
        realm.kdc.administer(&["cpw", "-randkey", server]);
    }
    assert_fails(
        realm,
        &alice,
        "",
        &["the server has the current key of", "map alice@KZC.TEST to"],
    );
    realm.kdc.kill();
    assert_fails(realm, &alice, "", &["Cannot contact any KDC", KDC_ADVICE]);
}

/// The client adopts the time of the KDC unless `kdc_timesync` is off.
fn check_clocks(realm: &Realm, address: &str) {
    let client = realm.client(&realm.keytab("clients", "alice")) + address;
    let text = realm
        .kdc
        .client_configuration()
        .replace("rdns", "kdc_timesync = 0\nrdns");
    let strict = format!(
        "{client}{KRB5_FILE}={}\n",
        realm.kdc.write("strict.conf", &text)
    );
    let library = std::process::Command::new("faketime")
        .args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"])
        .output()
        .unwrap();
    assert!(library.status.success(), "faketime has failed: {library:?}");
    let library = String::from_utf8(library.stdout).unwrap();
    let mut command = realm.consume(&strict);
    command
        .env("LD_PRELOAD", library.trim())
        .envs([("FAKETIME", "+1h"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
    realm.assert_command_fails(command, &["Clock skew", "synchronize the clocks"]);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn a_silent_kdc_or_a_server_without_kerberos_is_reported() {
    let (realm, zookeeper) = (Realm::start(), ZooKeeper::start());
    let client = format!(
        "{}zookeeper.connect={}\n",
        realm.client(&realm.keytab("clients", "alice")),
        by_name(&zookeeper.connect_string())
    );
    realm.assert_fails(&client, &["but not the Kerberos login", "section Server"]);

    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = realm.kdc.client_configuration();
    let kdc = text
        .lines()
        .find(|line| line.starts_with("kdc = "))
        .unwrap();
    let text = text.replace(kdc, &format!("kdc = {}", silent.local_addr().unwrap()));
    realm.kdc.write("krb5.conf", &text);
    let client = client + "zookeeper.connection.timeout.ms=2000\n";
    realm.assert_fails(&client, &["no Kerberos ticket in time", KDC_ADVICE]);
}

fn assert_acls_of_alice(cluster: &RealCluster) {
    let shell = cluster.shell();
    wait_for_owners(&shell, &["ours", "ours"]);
    assert_acls(&shell, "ours", "sasl:alice@KZC.TEST");
}

fn over_tls() -> String {
    let trusted = security_fixture("test-ca.pem");
    format!("security.protocol=SASL_SSL\nssl.truststore.location={trusted}\n")
}

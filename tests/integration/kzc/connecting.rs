//! Addresses that are wrong or not ready yet, and members that get in each other's way.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster, EmbeddedZooKeeperOptions};
use rustix::process::Signal;

use super::kzc;
use super::running::{Running, cluster, produce};
use crate::kit::*;
use crate::support::*;

#[test]
fn consume_reports_a_refused_connection_and_retries() {
    let port = free_port();
    let address = format!("127.0.0.1:{port}");
    let words = ["consume", "--zookeeper", &address, "--topic", "orders"];
    let mut running = Running::start(&[&words[..], &["--from-beginning"]].concat());
    running.wait_for_error("cannot connect to ZooKeeper, retrying: ");
    let zookeeper = EmbeddedZooKeeperOptions {
        port,
        ..EmbeddedZooKeeperOptions::default()
    };
    let cluster = EmbeddedCluster::builder().zookeeper(zookeeper);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    cluster.produce("orders", 0, ["a"]).unwrap();
    assert_eq!(running.lines().next().unwrap().unwrap(), "a");
}

#[test]
fn produce_reports_a_refused_connection_and_retries() {
    let port = free_port();
    let address = format!("127.0.0.1:{port}");
    let words = ["produce", "--broker", &address, "--topic", "orders"];
    let mut running = Running::start(&words);
    writeln!(running.child().stdin.take().unwrap(), "a").unwrap();
    running.wait_for_error("refused");
    let cluster = EmbeddedCluster::builder().broker_port(port);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    assert_eq!(running.end(), 0);
    let description = cluster.describe();
    assert_eq!(description.partition("orders", 0).unwrap().log_end, 1);
}

#[test]
fn readers_wait_for_a_broker_behind_a_proxy() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    cluster.produce("orders", 0, ["a"]).unwrap();
    let proxy = Relay::start(cluster.bootstrap()[0].port);
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("archive {} --json", folder.path().display());
    for (command, output) in [
        ("consume --exit-at-end --group g --from-beginning", "a"),
        ("consume --exit-at-end --offset -1", "a"),
        (&archive, r#""messages":1,"#),
    ] {
        proxy.cut();
        let words = format!(
            "{command} --bootstrap-server {} --topic orders --property default.api.timeout.ms=90000",
            proxy.connect_string()
        );
        let mut running = Running::start(&Vec::from_iter(words.split(' ')));
        running.wait_for_error("; retrying for 90000 ms");
        proxy.mend();
        let mut lines = running.lines();
        assert!(lines.next().unwrap().unwrap().contains(output));
        assert_eq!(running.end(), 0, "{command}");
    }
}

#[test]
fn a_wrong_advertised_address_is_named_before_the_failure() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster
        .topic("orders", 1, 1)
        .offsets_topic(1, 1)
        .start()
        .unwrap();
    let broker = &cluster.bootstrap()[0];
    let kzc = Operator::of_brokers(&[format!("localhost:{}", broker.port)]);
    let words = format!(
        "consume --topic orders --group g --property broker.address.map={broker}=127.0.0.1:{} \
         --property rebalance.backoff.ms=50",
        free_port()
    );
    let (_, stderr) = kzc.run(&words, "", 1);
    let [warning, error] = Vec::from_iter(stderr.lines())[..] else {
        panic!("{stderr}");
    };
    assert!(
        warning.contains(&broker.to_string()) && warning.contains("advertised.listeners"),
        "{stderr}"
    );
    // The address has an entry, so the advice is to check it.
    assert!(
        warning.contains("its entry in broker.address.map"),
        "{stderr}"
    );
    assert!(!warning.contains("set broker.address.map"), "{stderr}");
    assert!(error.contains("could not rebalance"), "{stderr}");
}

#[test]
fn a_listed_name_finds_its_group_on_a_late_broker() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    cluster.produce("orders", 0, ["old"]).unwrap();
    let proxy = Relay::start(cluster.bootstrap()[0].port);
    let words = format!(
        "consume --bootstrap-server {} --topic orders --from-beginning --exit-at-end \
         --property default.api.timeout.ms=90000 --group",
        proxy.connect_string()
    );
    let start = |group| Running::start(&Vec::from_iter(words.split(' ').chain([group])));
    let read_all = |mut running: Running| {
        let lines = Vec::from_iter(running.lines().map(Result::unwrap));
        (running.end(), lines.join(" "))
    };
    assert_eq!(read_all(start("a b")), (0, "old".into()));
    cluster.produce("orders", 0, ["new"]).unwrap();
    proxy.cut();
    let mut running = start("a%20b");
    running.wait_for_error("; retrying for 90000 ms");
    proxy.mend();
    assert_eq!(read_all(running), (0, "new".into()));
}

#[test]
fn consume_retries_a_closed_port_but_no_other_service() {
    let closed = format!("127.0.0.1:{}", free_port());
    let http = service(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    for (address, warnings) in [(closed, 1), (http, 0)] {
        let words = format!(
            "consume --bootstrap-server {address} --topic orders --property default.api.timeout.ms=2000"
        );
        let (status, _, stderr) = kzc(&Vec::from_iter(words.split(' ')), "");
        assert_eq!(status, 1, "{stderr}");
        assert_eq!(stderr.matches("retrying").count(), warnings, "{stderr}");
    }
}

/// Starts a server that responds to everything with `response` and closes the connection.
fn service(response: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 100]);
            let _ = stream.write_all(response);
        }
    });
    address
}

#[test]
fn each_command_names_a_wrong_chroot_but_no_empty_cluster() {
    let (cluster, folder) = (
        quick_cluster().start().unwrap(),
        tempfile::tempdir().unwrap(),
    );
    cluster.shell().put("/elsewhere", "").unwrap();
    let archive = format!("archive {} --topic a --topic b", folder.path().display());
    for (chroot, warnings) in [("/elsewhere", 1), ("", 0)] {
        let address = cluster.connect_string() + chroot;
        let on_empty = 1 - i32::from(chroot.is_empty());
        for (command, status) in [
            ("consume --topic a --exit-at-end", 1),
            ("consume --whitelist a.* --exit-at-end", 1),
            ("consume --topic a --partition 0", 1),
            (&archive, 1),
            ("perf --topic a", 1),
            ("topics", on_empty),
            ("groups list", 0),
            ("groups list --names", 0),
            ("groups describe g", 1),
            ("groups check", 3),
            ("groups reset-offsets g --topic a --to-latest", 1),
            ("top g", 1),
            ("produce --topic a --partition 9", 1),
        ] {
            let words = Vec::from_iter(command.split(' ').chain(["--zookeeper", &address]));
            let (found, _, stderr) = kzc(&words, "");
            let count = stderr.matches("or correct the chroot").count();
            assert_eq!((found, count), (status, warnings), "{command}: {stderr}");
        }
    }
}

#[test]
fn names_another_service_on_the_port() {
    let cluster = cluster(1);
    let broker = cluster.bootstrap()[0].to_string();
    let http = service(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    for (address, reason) in [
        (broker, "is a Kafka broker, not ZooKeeper"),
        (http.clone(), "is an HTTP server, not ZooKeeper"),
        (
            service(b"<!DOCTYPE HTML>"),
            "is an HTTP server, not ZooKeeper",
        ),
        (
            service(&[0x15, 3, 3, 0, 2, 2, 10]),
            "requires TLS; set zookeeper.ssl.client.enable to true",
        ),
    ] {
        let words = ["consume", "--zookeeper", &address, "--topic", "orders"];
        let (status, _, stderr) = kzc(&words, "");
        assert_eq!(status, 1, "{stderr}");
        let reason = format!("{address} {reason}; check zookeeper.connect\n");
        assert!(stderr.ends_with(&reason), "{stderr}");
    }
    let (status, stderr) = produce(["--broker", &http], "orders", &[], "a\n");
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains("another service"), "{stderr}");
}

#[test]
fn names_each_failed_bootstrap_server_once() {
    let servers = [service(b""), service(b"")];
    let list = servers.join(",");
    for command in ["consume --property default.api.timeout.ms=0", "produce"] {
        let words = format!("{command} --bootstrap-server {list} --topic orders");
        let (status, _, stderr) = kzc(&Vec::from_iter(words.split(' ')), "");
        assert_eq!(status, 1, "{stderr}");
        for server in &servers {
            assert_eq!(stderr.matches(server).count(), 1, "{stderr}");
        }
    }
}

#[test]
fn unknown_broker_host_suggests_the_address_map() {
    let cluster = EmbeddedCluster::builder().advertised_host_name("kafka.invalid");
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    let mut running = Running::on(&cluster, "consume", &["--timeout-ms", "120000"]);
    running.wait_for_error("set broker.address.map");
    let (status, stderr) = produce(
        ["--zookeeper", &cluster.connect_string()],
        "orders",
        &[],
        "a\n",
    );
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains("set --broker-address-map"), "{stderr}");
}

/// Starts a member of the group `g`.
fn join(cluster: &EmbeddedCluster, property: &str) -> Running {
    Running::on(
        cluster,
        "consume",
        &["--group", "g", "--property", property],
    )
}

/// Starts a member of the group `g` and waits until it owns `orders/0`.
pub(super) fn member(cluster: &EmbeddedCluster, property: &str) -> Running {
    // The session of a suspended member must outlast the attempts of the next one.
    let session = "zookeeper.session.timeout.ms=60000";
    let words = [
        "--group",
        "g",
        "--property",
        property,
        "--property",
        session,
    ];
    let running = Running::on(cluster, "consume", &words);
    let shell = cluster.shell();
    wait_until(LIMIT, "a partition", || shell.exists(&owner_path(0)));
    running
}

#[test]
fn reports_members_that_get_in_the_way() {
    for (first, second, reason) in [
        (
            "consumer.id=a",
            "consumer.id=a",
            "warning: consumer.id is in use",
        ),
        (
            "partition.assignment.strategy=roundrobin",
            "rebalance.backoff.ms=100",
            "need the same partition.assignment.strategy",
        ),
    ] {
        println!("first {first:?}, second {second:?}");
        let cluster = cluster(4);
        let first = member(&cluster, first);
        let shell = cluster.shell();
        wait_until(LIMIT, "all partitions", || {
            (0..4).all(|it| shell.exists(&owner_path(it)))
        });
        // A running member could lose the race for a partition, and report the conflict itself.
        first.0.signal(Signal::STOP);
        // Without a member such as those on the JVM, the second one would wait a minute longer for a slow handler.
        let registration = r#"{"subscription":{"bills":1},"pattern":"static"}"#;
        shell
            .create("/consumers/g/ids/g_jvm", registration)
            .unwrap();
        join(&cluster, second).wait_for_error(reason);
    }
}

#[test]
fn reports_the_wait_for_a_crashed_member() {
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    cluster.produce("orders", 0, ["a"]).unwrap();
    let words = format!(
        "consume --bootstrap-server {} --topic orders --group g --from-beginning \
         --property session.timeout.ms=120000",
        cluster.address(0)
    );
    let mut words: Vec<&str> = words.split(' ').collect();
    let mut crashed = Running::start(&words);
    let mut lines = crashed.lines();
    assert_eq!(lines.next().unwrap().unwrap(), "a");
    crashed.signal(Signal::KILL);
    words.push("--exit-at-end");
    Running::start(&words).wait_for_error("crashed one until its session.timeout.ms");
}

#[test]
fn interrupt_without_zookeeper_opens_no_new_connection() {
    let cluster = cluster(1);
    cluster.produce("orders", 0, ["a"]).unwrap();
    let mut running = Running::on(&cluster, "consume", &["--from-beginning"]);
    let mut lines = running.lines();
    assert_eq!(lines.next().unwrap().unwrap(), "a");
    drop(cluster);
    assert_eq!(running.signal(Signal::INT), 0);
    let stderr = running.stderr();
    assert!(!stderr.contains("cannot connect to ZooKeeper"), "{stderr}");
}

#[test]
fn zookeeper_variable_is_the_default_address() {
    let cluster = cluster(1);
    let (zookeeper, broker) = (cluster.connect_string(), &cluster.bootstrap()[0]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("zookeeper.connect={zookeeper}")).unwrap();
    let config = format!("--config {}", file.path().display());
    for (variable, command) in [
        (zookeeper.as_str(), "produce"),
        (&zookeeper, "consume --exit-at-end"),
        ("unused:1", &format!("produce --broker {broker}")),
        ("unused:1", &format!("produce --zookeeper {zookeeper}")),
        ("unused:1", &format!("produce {config}")),
        ("unused:1", &format!("consume --exit-at-end {config}")),
    ] {
        let words: Vec<&str> = command.split(' ').chain(["--topic", "orders"]).collect();
        let mut running = Running::start_within(&["env", &format!("ZOOKEEPER={variable}")], &words);
        drop(running.child().stdin.take());
        assert_eq!(running.end(), 0, "{command}: {}", running.stderr());
    }
}

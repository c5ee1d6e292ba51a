//! Tests of the support code for real servers.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs, io};

use crate::support::*;

/// Checks the ZooKeeper of each tested broker in docs/reference/compatibility.md, and the version of its registration.
pub(crate) fn broker_registers_in_the_expected_version(version: KafkaVersion) {
    let (zookeeper, registration) = match version {
        KafkaVersion::V0_8_2_2 => ("3.4.6", 1),
        KafkaVersion::V0_9_0_1 => ("3.4.6", 2),
        KafkaVersion::V0_10_2_2 => ("3.4.9", 4),
        KafkaVersion::V0_11_0_3 | KafkaVersion::V1_1_1 | KafkaVersion::V2_3_1 => ("3.4.10", 4),
        KafkaVersion::V2_8_2 => ("3.5.9", 5),
        KafkaVersion::V3_9_2 => ("3.8.4", 5),
    };
    let mut cluster = RealCluster::start(version, 1);
    let response = cluster.zookeeper().command("srvr").unwrap();
    let expected = format!("Zookeeper version: {zookeeper}-");
    assert!(response.starts_with(&expected), "{response}");
    let node = cluster.shell().get("/brokers/ids/0").unwrap();
    let node: serde_json::Value = serde_json::from_str(&node).unwrap();
    assert_eq!(node["version"], registration, "{node}");
}

#[test]
fn dropping_a_paused_server_kills_it() {
    let mut server = ZooKeeper::start();
    let id = server.process().id();
    assert!(is_zookeeper(id));
    server.pause();
    drop(server);
    assert!(!is_zookeeper(id));
}

#[test]
fn servers_end_with_a_killed_test_process() {
    const NAME: &str = "servers::support_itself::servers_end_with_a_killed_test_process";
    const HOST: &str = "KZC_HOST_A_SERVER";
    if env::var_os(HOST).is_some() {
        let mut server = ZooKeeper::start();
        println!("\nserver {}", server.process().id());
        // Runs until the parent test kills the process, or until standard input ends.
        io::stdin().read_to_end(&mut Vec::new()).unwrap();
        return;
    }

    let mut host = Command::new(env::current_exe().unwrap())
        .args(["--exact", NAME, "--nocapture"])
        .env(HOST, "yes")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let output = BufReader::new(host.stdout.take().unwrap());
    let mut ids = output
        .lines()
        .map_while(Result::ok)
        .filter_map(|line| line.strip_prefix("server ")?.parse().ok());
    let id = ids.next().unwrap();
    assert!(is_zookeeper(id));

    host.kill().unwrap();
    host.wait().unwrap();
    wait_until(
        Duration::from_secs(10),
        "the server of a killed process to end",
        || !is_zookeeper(id),
    );
}

/// Returns whether the process is running. A zombie has no command line.
fn is_zookeeper(id: u32) -> bool {
    fs::read_to_string(format!("/proc/{id}/cmdline"))
        .is_ok_and(|line| line.contains("QuorumPeerMain"))
}

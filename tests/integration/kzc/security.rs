//! The commands on a cluster with TLS and logins.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use kafka_zk_consumer::net::SimpleConsumerOptions;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
use tempfile::NamedTempFile;

use super::kzc;
use super::running::Running;
use crate::support::security_fixture;

const CONSUME: [&str; 3] = ["consume", "--from-beginning", "--exit-at-end"];

#[test]
fn commands_connect_with_the_file_of_dev_cluster() {
    // The message needs many TLS records.
    let line = "x".repeat(200_000) + "\n";
    for version in [&[][..], &["--kafka-version", "4.4"]] {
        let (_cluster, file) = dev_cluster(version, "");
        let (status, _, stderr) = run(&file, &["produce"], &line);
        assert_eq!(status, 0, "{stderr}");
        let (_, stdout, stderr) = run(&file, &CONSUME, "");
        assert!(stdout == line && !stderr.contains("chmod"), "{stderr}");
        let (status, _, stderr) = run(&file, &["perf"], "");
        assert_eq!(status, 0, "{stderr}");
    }
}

#[test]
fn no_secret_is_in_logs_errors_or_debug_output() {
    let pem = fs::read_to_string(security_fixture("test-client-encrypted.pem")).unwrap();
    let inline = pem.replace('\n', " ");
    let more = format!(
        "ssl.keystore.key={inline}\nssl.keystore.certificate.chain={inline}\nssl.key.password=key-secret\n\
         ssl.keystore.password=store-secret\nssl.truststore.password=trust-secret\n\
         zookeeper.digest.auth=bob:digest-secret\nzookeeper.set.acl=false\nzookeeper.sasl.client=false\n\
         zookeeper.sasl.jaas.config=DigestLoginModule required username=bob password=jaas-secret;\n"
    );
    let (_cluster, file) = dev_cluster(&[], &more);
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let builder = ConsumerConfig::builder().group_id("g").load(&file).unwrap();
    let config = builder.clone().build().unwrap();
    let options = SimpleConsumerOptions {
        security: config.security().clone(),
        ..SimpleConsumerOptions::default()
    };
    let connector = ConsumerConnector::connect(config.clone()).unwrap();
    let mut output = format!("{builder:?} {config:?} {options:?} {connector:?}");
    for (property, expected) in [
        ("sasl.mechanism=PLAIN", 0),
        ("sasl.password=wrong-secret", 1),
        ("ssl.key.password=wrong-secret", 2),
        ("sasl.pasword=wrong-secret", 2),
    ] {
        let (status, _, stderr) = run(
            &file,
            &[&CONSUME[..], &["-vv", "--property", property]].concat(),
            "",
        );
        assert_eq!(status, expected, "{stderr}");
        output += &stderr;
    }
    for text in ["sasl.password is set", "process list", "chmod 600"] {
        assert!(output.contains(text), "{text}: {output}");
    }
    for secret in [
        "-secret",
        builder.get("sasl.password").unwrap(),
        pem.lines()
            .find(|line| line.len() == 64 && !line.contains(' '))
            .unwrap(),
    ] {
        assert!(!output.contains(secret), "{secret}: {output}");
    }
}

/// Starts a cluster, and stores its output and `more` in a file.
fn dev_cluster(options: &[&str], more: &str) -> (Running, NamedTempFile) {
    let words = "dev-cluster --security SASL_SSL --zookeeper-port 0 --broker-port 0 --topic t:1";
    let mut cluster = Running::start(&[&words.split(' ').collect::<Vec<_>>(), options].concat());
    let (mut lines, mut text) = (cluster.lines(), String::new());
    while !text.contains("END CERTIFICATE") {
        text += &(lines.next().unwrap().unwrap() + "\n");
    }
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, text + more).unwrap();
    (cluster, file)
}

fn run(file: &NamedTempFile, words: &[&str], input: &str) -> (i32, String, String) {
    kzc(
        &[
            words,
            &["--topic", "t", "--config", file.path().to_str().unwrap()],
        ]
        .concat(),
        input,
    )
}

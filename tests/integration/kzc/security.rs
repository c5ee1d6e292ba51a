//! The commands on a cluster with TLS and logins.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use kafka_zk_consumer::net::SimpleConsumerOptions;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
use tempfile::NamedTempFile;

use super::kzc;
use super::running::Running;
use crate::support::{ZooKeeperShell, repeat_after_stall, security_fixture};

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
fn an_error_without_security_keys_names_the_protocol() {
    let (_cluster, file) = dev_cluster(&[], "");
    let keys = ConsumerConfig::builder().load(file.path()).unwrap();
    let address = keys.get("zookeeper.connect").unwrap();
    let (status, _, stderr) = kzc(&["topics", "--zookeeper", address], "");
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.ends_with("check security.protocol\n"), "{stderr}");
    assert!(!stderr.contains("KRaft"), "{stderr}");
}

#[cfg(feature = "kerberos")]
#[test]
fn a_piped_jaas_file_prevents_the_restart_for_kerberos() {
    // The new process would find no section, and connect to ZooKeeper without a login.
    let (_cluster, file) = dev_cluster(&[], "");
    let keytab = NamedTempFile::new().unwrap();
    let jaas = format!(
        "Client {{ com.sun.security.auth.module.Krb5LoginModule required \
         useKeyTab=true keyTab=\"{}\" principal=\"billing\"; }};",
        keytab.path().display()
    );
    for path in ["/dev/stdin", "=file:///dev/stdin"] {
        let property = format!("java.security.auth.login.config={path}");
        let (status, _, stderr) = run(&file, &["topics", "--property", &property], &jaas);
        assert_eq!(status, 2, "{path}: {stderr}");
        assert!(stderr.contains("KRB5_CLIENT_KTNAME"), "{path}: {stderr}");
    }
}

#[test]
fn a_rejected_login_names_the_pipe_of_its_password() {
    let (_cluster, file) = dev_cluster(&["--kafka-version", "4.4"], "");
    let keys = fs::read_to_string(&file).unwrap();
    let keys = keys
        .replace("sasl.username", "#")
        .replace("sasl.password", "#");
    fs::write(&file, keys).unwrap();
    let jaas = "KafkaClient { PlainLoginModule required username=alice password=old; };";
    let regular = NamedTempFile::new().unwrap();
    fs::write(&regular, jaas).unwrap();
    for (path, is_pipe) in [
        ("/dev/stdin", true),
        (regular.path().to_str().unwrap(), false),
    ] {
        let property = format!("java.security.auth.login.config={path}");
        let (status, _, stderr) = run(&file, &["topics", "--property", &property], jaas);
        assert_eq!(status, 1, "{path}: {stderr}");
        assert!(stderr.contains("rejected the login"), "{path}: {stderr}");
        let note = format!("reads the pipe `{path}` only once");
        assert_eq!(stderr.contains(&note), is_pipe, "{path}: {stderr}");
    }
}

#[test]
fn operator_commands_log_in_and_protect_new_znodes() {
    // With ZooKeeper, a rejection that takes longer than 3 s is only a warning.
    repeat_after_stall(check_operator_commands);
}

fn check_operator_commands() {
    for version in ["2.3", "4.4"] {
        let (_cluster, file) =
            dev_cluster(&["--kafka-version", version], "zookeeper.digest.auth=bob:b");
        let config = ["--config", file.path().to_str().unwrap()];
        let words = |line: &'static str| line.split(' ').chain(config).collect::<Vec<_>>();
        let offsets = "/consumers/g/offsets/t/0:11\n/consumers/h/offsets/t/0:11\n";
        let assert_rejected = |line| {
            let (status, _, stderr) = kzc(
                &[words(line), vec!["--property", "sasl.password=x"]].concat(),
                offsets,
            );
            assert_eq!(status, 1, "{line}: {stderr}");
            assert!(stderr.contains("kzc: cannot log in"), "{line}: {stderr}");
        };
        assert_eq!(run(&file, &["produce"], &"x\n".repeat(77)).0, 0);
        for (line, expected_status, expected) in [
            ("topics", 0, "77"),
            ("groups reset-offsets --from-file - --execute", 0, "11"),
            ("groups list", 0, "66"),
            ("groups describe g", 0, "66"),
            ("groups export-offsets g", 0, "11"),
            ("groups check g", 3, ""),
            ("groups delete h --execute", 0, ""),
        ] {
            println!("line {line:?}");
            assert_rejected(line);
            let (status, stdout, stderr) = kzc(&words(line), offsets);
            assert_eq!(status, expected_status, "{line}: {stderr}");
            assert!(stdout.contains(expected), "{line}: {stdout}");
        }
        assert_rejected("top g");
        let mut top = Running::start(&words("top g"));
        assert!(
            top.lines()
                .take(20)
                .any(|it| it.unwrap().contains("lag 66"))
        );

        let builder = ConsumerConfig::builder().load(&file).unwrap();
        if let Some(zookeeper) = builder
            .get("zookeeper.connect")
            .map(ZooKeeperShell::connect)
        {
            for node in ["g", "g/offsets", "g/offsets/t", "g/offsets/t/0"] {
                let acl = zookeeper.acl(&format!("/consumers/{node}")).unwrap();
                assert_eq!(acl, ["auth::31", "world:anyone:1"], "{node}");
            }
        }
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

#[test]
fn a_wrapped_password_is_reported_only_by_its_line() {
    let cluster = crate::kit::quick_cluster()
        .topic("t", 1, 1)
        .start()
        .unwrap();
    let file = NamedTempFile::new().unwrap();
    let address = cluster.connect_string();
    for rest in ["hunter2", "hunter2=", "hunter2=="] {
        let text = format!("zookeeper.connect={address}\nfetch.mim.bytes=1\n\n{rest}\n");
        fs::write(&file, text).unwrap();
        let (status, _, mut output) = run(&file, &["topics", "-vv"], "");
        assert_eq!(status, 0, "{output}");
        let place = format!("in line 4 of {} is unknown", file.path().display());
        assert!(output.contains(&place), "{output}");
        assert!(output.contains("fetch.mim.bytes is unknown"), "{output}");

        let builder = ConsumerConfig::builder().group_id("g").load(&file).unwrap();
        let config = builder.clone().build().unwrap();
        assert_eq!(config.unrecognised_keys().len(), 2);
        output += &format!("{builder:?} {config:?}");
        assert!(!output.contains("hunter2"), "{output}");
    }
}

#[test]
fn an_unknown_key_after_a_secret_is_named_by_its_line() {
    let cluster = crate::kit::quick_cluster().topic("t", 1, 1);
    let cluster = cluster.start().unwrap();
    let file = NamedTempFile::new().unwrap();
    let address = cluster.connect_string();
    for (line, expected, part) in [
        ("hunter2:3", 0, "join both lines"),
        ("hunter2=3", 0, "join both lines"),
        ("hunter2 and more", 0, "join both lines"),
        ("fetch.mim.bytes=1", 0, "did you mean fetch.min.bytes?"),
        ("security.protocl=SSL", 2, "did you mean security.protocol?"),
        ("ssl.hunter2=3", 2, "is not a known security key"),
    ] {
        println!("{line}");
        let text = format!(
            "zookeeper.connect={address}\nssl.truststore.password=\n{line}\nclient.id=c\napp.name=a"
        );
        fs::write(&file, text).unwrap();
        let (status, _, mut output) = run(&file, &["topics", "-vv"], "");
        assert_eq!(status, expected, "{output}");
        let place = format!("line 3 of {}", file.path().display());
        assert!(output.contains(&place) && output.contains(part), "{output}");
        assert_eq!(output.contains("app.name is unknown"), status == 0);

        let builder = ConsumerConfig::builder().load(&file).unwrap();
        output += &format!("{builder:?} {:?}", builder.clone().build());
        assert!(!output.contains("hunter2"), "{output}");
    }
}

#[test]
fn a_secret_in_many_lines_is_hidden_up_to_a_known_key() {
    let cluster = crate::kit::quick_cluster().topic("t", 1, 1);
    let cluster = cluster.start().unwrap();
    let file = NamedTempFile::new().unwrap();
    let address = cluster.connect_string();
    let wrapped = "hunter2a:hunter2b\nhunter2c=hunter2d\nhunter2e\nhunter2f hunter2g";
    let text =
        format!("ssl.truststore.password=\n{wrapped}\nzookeeper.connect={address}\napp.name=a");
    fs::write(&file, text).unwrap();
    let (status, _, mut output) = run(&file, &["topics", "-vv"], "");
    assert_eq!(status, 0, "{output}");
    assert!(output.contains("app.name is unknown"), "{output}");

    let builder = ConsumerConfig::builder().load(&file).unwrap();
    output += &format!("{builder:?} {:?}", builder.clone().build());
    assert!(!output.contains("hunter2"), "{output}");
}

#[test]
fn a_key_of_another_client_after_a_secret_keeps_its_name() {
    let file = NamedTempFile::new().unwrap();
    for key in ["max.poll.records", "acks", "producer.ssl.key.password"] {
        fs::write(&file, format!("ssl.truststore.password=\n{key}=1")).unwrap();
        let builder = ConsumerConfig::builder().load(&file).unwrap();
        assert!(format!("{builder:?}").contains(key), "{builder:?}");
    }
}

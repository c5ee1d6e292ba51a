//! Secrets that come through a pipe, as from `<(decrypt jaas.conf)`.

use std::io::{self, PipeReader, Write};
use std::os::fd::AsRawFd;

use super::*;
use crate::config::ConsumerConfigBuilder;

#[test]
fn a_piped_jaas_file_has_both_logins_in_each_build() {
    let (_reader, path) = pipe(jaas("alice"));
    let builder = builder(SASL).set(keys::JAAS_FILE, path);
    for builder in [builder.clone(), builder] {
        assert_logins(&builder.build().unwrap(), "alice");
    }
}

#[test]
fn a_reload_reads_a_replaced_file_and_keeps_a_pipe() {
    let (_reader, store) = pipe(fs::read(security_fixture("test-ca.pem")).unwrap());
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, jaas("alice")).unwrap();
    let config = builder("security.protocol=SASL_SSL|sasl.mechanism=PLAIN")
        .set("ssl.truststore.location", store)
        .set(keys::JAAS_FILE, file.path().to_str().unwrap())
        .build()
        .unwrap();
    assert_logins(&config, "alice");
    fs::write(&file, jaas("bob")).unwrap();
    config.security().reload();
    assert_logins(&config, "bob");
}

#[test]
fn a_piped_password_opens_the_store_and_its_key() {
    let (_reader, password) = pipe("changeit");
    let store = "zookeeper.ssl.keystore.location=@test-client.p12";
    let text = format!("{ZOOKEEPER_TLS}|{store}|zookeeper.ssl.keystore.passwordPath={password}");
    assert!(load(&text).unwrap().zookeeper.has_certificate());
}

#[test]
fn a_pipe_provides_several_variables() {
    let (_reader, path) = pipe("user=alice\npassword=secret");
    let builder = builder(SASL)
        .set("config.providers", "file")
        .set("sasl.username", format!("${{file:{path}:user}}"))
        .set("sasl.password", format!("${{file:{path}:password}}"));
    assert_eq!(builder.resolve("sasl.password").unwrap().unwrap(), "secret");
    assert_eq!(builder.build().unwrap().security().user().unwrap(), "alice");
}

#[test]
fn another_pipe_at_the_same_path_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let link = folder.path().join("jaas");
    let builder = builder(SASL).set(keys::JAAS_FILE, link.to_str().unwrap());
    let pipes = ["alice", "bob"].map(|user| (user, pipe(jaas(user))));
    for (user, (_, path)) in &pipes {
        std::os::unix::fs::symlink(path, &link).unwrap();
        assert_logins(&builder.clone().build().unwrap(), user);
        fs::remove_file(&link).unwrap();
    }
}

#[test]
fn only_a_password_from_a_pipe_has_a_note() {
    let inline = "sasl.jaas.config=PlainLoginModule required username=a password=b;";
    for (label, more, expected) in [
        ("both from the pipe", "client.id=c", [true, true]),
        (
            "account keys",
            "sasl.username=a|sasl.password=b",
            [false, true],
        ),
        ("inline for brokers", inline, [false, true]),
        (
            "inline for ZooKeeper",
            &format!("zookeeper.{inline}"),
            [true, false],
        ),
    ] {
        println!("{label}");
        let (_reader, path) = pipe(jaas("alice"));
        let builder = builder(&format!("{SASL}|{more}")).set(keys::JAAS_FILE, path);
        let credentials = builder.build().unwrap().security().credentials();
        let notes = [&credentials.pipe_note, &credentials.zookeeper.pipe_note];
        assert_eq!(notes.map(Option::is_some), expected, "{label}");
    }
}

/// Returns a pipe whose writer has ended, and its path.
fn pipe(contents: impl AsRef<[u8]>) -> (PipeReader, String) {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(contents.as_ref()).unwrap();
    let path = format!("/dev/fd/{}", reader.as_raw_fd());
    (reader, path)
}

fn jaas(user: &str) -> String {
    let login = format!("{{ PlainLoginModule required username={user} password=secret; }};");
    format!("KafkaClient {login} Client {login}")
}

fn builder(text: &str) -> ConsumerConfigBuilder {
    let builder = ConsumerConfig::builder().zookeeper_connect("h");
    builder.group_id("g").properties(pairs(text))
}

#[track_caller]
fn assert_logins(config: &ConsumerConfig, user: &str) {
    assert_eq!(config.security().user().unwrap(), user);
    let identity = config.security().credentials().zookeeper.identity();
    assert_eq!(identity, Some(format!("sasl:{user}")));
}

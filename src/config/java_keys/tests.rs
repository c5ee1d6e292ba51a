use std::time::Duration;

use super::*;
use crate::config::{ConsumerConfig, keys};
use crate::security::keys as security_keys;
use crate::tests::logged_warnings::warnings_of;

const BROKERS: &str = "bootstrap.servers=b:9092";
const ZOOKEEPER: &str = "zookeeper.connect=z:2181";

/// Lines of the form `client key default`.
const JAVA: &str = include_str!("../../../tests/fixtures/java-keys.tsv");

#[test]
fn every_key_of_java_has_a_recorded_effect() {
    let consumer = Vec::from_iter(java_keys("consumer").map(|(key, _)| key));
    let (secure, others): (Vec<&str>, Vec<&str>) = consumer
        .into_iter()
        .partition(|key| security_keys::affects_security(key));
    assert_eq!(others, Vec::from_iter(names()));
    for key in secure {
        assert!(security_keys::is_known(key) || is_own(key), "{key}");
    }
    for &(key, effect) in KEYS.iter().filter(|(key, _)| *key != "config.providers") {
        assert_eq!(is_own(key), effect == Same, "{key}");
        assert!(effect.equivalent().is_none_or(is_own), "{key}");
    }
    let producer = Vec::from_iter(java_keys("producer").map(|(key, _)| key));
    assert_eq!(producer, PRODUCER_KEYS);
}

#[test]
fn the_defaults_of_consumer_and_producer_are_accepted() {
    let defaults = java_keys("consumer").chain(java_keys("producer"));
    let defaults = defaults.filter(|(key, _)| !security_keys::affects_security(key));
    let builder = ConsumerConfig::builder().properties(defaults).group_id("g");
    builder.clone().bootstrap_servers("b:1").build().unwrap();
    let builder = builder.bootstrap_servers("b:1").zookeeper_connect("z:1");
    builder.build().unwrap();
}

#[test]
fn equivalent_keys_apply_only_without_zookeeper() {
    let java = "enable.auto.commit=False max.partition.fetch.bytes=11 receive.buffer.bytes=12 \
                fetch.max.wait.ms=13 retry.backoff.ms=14 request.timeout.ms=15 max.poll.interval.ms=16000";
    let migrating = format!("{BROKERS} {ZOOKEEPER} group.coordination=Kafka");
    for address in [BROKERS, &migrating] {
        let config = built(&format!("{address} {java}")).unwrap();
        assert!(!config.auto_commit_enable());
        assert!(config.fixed_fetch_size().is_some());
        assert_eq!(config.fetch_message_max_bytes(), 11);
        assert_eq!(config.socket_receive_buffer_bytes(), Some(12));
        let times = [
            config.fetch_wait_max(),
            config.refresh_leader_backoff(),
            config.socket_timeout(),
            config.rebalance_timeout(),
        ];
        assert_eq!(times, [13, 14, 15, 16_000].map(Duration::from_millis));
        assert!(config.unrecognised_keys().is_empty());
    }
    let config = built(&format!("{BROKERS} {ZOOKEEPER} {java}")).unwrap();
    assert!(config.auto_commit_enable());
    assert_eq!(config.unrecognised_keys().len(), 7);
}

#[test]
fn the_own_key_overrides_the_key_of_java() {
    for own in [true, false] {
        let text = format!(
            "{BROKERS} auto.commit.enable={own} enable.auto.commit={}",
            !own
        );
        assert_eq!(built(&text).unwrap().auto_commit_enable(), own);
    }
}

#[test]
fn errors_name_the_key_of_java() {
    for line in [
        "enable.auto.commit=no",
        "enable.auto.commit=0",
        "fetch.max.wait.ms=1s",
        "fetch.max.wait.ms=-1",
        "max.partition.fetch.bytes=-1",
        "max.poll.interval.ms=0",
        "request.timeout.ms=0",
        "share.acknowledgement.mode=explicit",
    ] {
        let error = built(&format!("{BROKERS} {line}")).unwrap_err();
        let is_named = matches!(&error, Error::InvalidConfig { key, .. } if line.starts_with(key));
        assert!(is_named, "{error}");
    }
}

#[test]
fn a_fetch_wait_above_its_timeout_is_shortened() {
    for (timeout, wait) in [(20_000, 10_000), (60_000, 60_000)] {
        let text = format!("{BROKERS} fetch.max.wait.ms=60000 request.timeout.ms={timeout}");
        let config = built(&text).unwrap();
        assert_eq!(config.fetch_wait_max().as_millis(), wait);
        assert_eq!(config.socket_timeout().as_millis(), timeout);
    }
}

#[test]
fn heartbeats_fit_into_each_lease_that_java_accepts() {
    for (text, rebalance_timeout, heartbeat) in [
        ("max.poll.interval.ms=2000", 2000, 600),
        ("max.poll.interval.ms=1", 1000, 300),
        ("max.poll.interval.ms=4000", 4000, 3000),
        (
            "session.timeout.ms=10000 heartbeat.interval.ms=9500",
            60_000,
            3000,
        ),
    ] {
        println!("{text}");
        let config = built(&format!("{BROKERS} {text}")).unwrap();
        assert_eq!(config.rebalance_timeout().as_millis(), rebalance_timeout);
        assert_eq!(config.heartbeat_interval().as_millis(), heartbeat);
    }
}

#[test]
fn a_zero_of_java_becomes_the_least_value() {
    let text = "auto.commit.interval.ms=0 max.partition.fetch.bytes=0 fetch.max.bytes=0";
    let config = built(&format!("{BROKERS} {text}")).unwrap();
    assert_eq!(config.auto_commit_interval(), Duration::from_millis(10));
    assert_eq!(config.fetch_message_max_bytes(), 1);
    assert_eq!(config.fetch_max_bytes(), 1);
}

#[test]
fn an_unknown_provider_fails_only_if_a_known_key_uses_it() {
    let text = format!("{ZOOKEEPER} config.providers=v config.providers.v.class=x.Vault");
    assert!(built(&format!("{text} database=${{v:a}}")).is_ok());
    let error = built(&format!("{text} client.id=${{v:a}}")).unwrap_err();
    assert!(
        error.to_string().contains("`x.Vault` is not supported"),
        "{error}"
    );
}

#[test]
fn a_lookup_of_canonical_names_causes_a_warning() {
    let warning = |value| JavaKey::named("client.dns.lookup")?.difference(value);
    assert!(warning("resolve_canonical_bootstrap_servers_only").is_some());
    assert_eq!(warning("use_all_dns_ips"), None);
}

#[test]
fn an_instance_id_warns_of_the_stopped_static_member() {
    let log = warnings_of(|| drop(built(&format!("{BROKERS} group.instance.id=a")).unwrap()));
    assert!(log.starts_with("property group.instance.id"), "{log}");
    let wait = "keeps its partitions until its session expires";
    assert!(log.contains(wait), "{log}");
}

fn java_keys(client: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    JAVA.lines().filter_map(move |line| {
        let rest = line.strip_prefix(client)?.trim_start();
        Some(rest.split_once('\t').unwrap_or((rest, "")))
    })
}

fn is_own(key: &str) -> bool {
    keys::KEYS.iter().any(|(own, _)| *own == key)
}

fn built(text: &str) -> Result<ConsumerConfig, Error> {
    let pairs = text
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap());
    let builder = ConsumerConfig::builder().group_id("g");
    builder.properties(pairs).build()
}

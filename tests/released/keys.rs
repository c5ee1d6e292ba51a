//! The configuration keys of a release, and the words that are their values.

use kafka_zk_consumer::{ConsumerConfig, Error};

#[test]
fn released_keys_and_values_are_known() {
    let keys = include_str!("keys.txt").lines();
    let unknown: Vec<&str> = keys.filter(|line| !is_known(line)).collect();
    assert!(
        unknown.is_empty(),
        "the releases also know {unknown:?}\n\
         fix the code, not the listing: keep the old name, and deprecate it; \
         edit a line only if no program can notice the change"
    );
}

#[test]
fn invented_keys_and_values_are_unknown() {
    for line in [
        "no.such.key",
        "ssl.no.such.key",
        "consumed.on=never",
        "group.coordination=kafka no.such.key",
    ] {
        assert!(!is_known(line), "{line}");
    }
}

#[test]
fn empty_bootstrap_servers_count_as_not_set() {
    let builder = ConsumerConfig::builder()
        .group_id("readers")
        .bootstrap_servers(" ");
    let config = builder
        .clone()
        .zookeeper_connect("localhost:2181")
        .build()
        .unwrap();
    assert_eq!(config.bootstrap_servers(), None);
    assert!(builder.build().is_err());
}

/// `keys.txt` cannot list this key, because it applies only without another address.
#[test]
fn broker_list_counts_as_bootstrap_servers() {
    let builder = ConsumerConfig::builder().group_id("readers");
    let config = builder.set("metadata.broker.list", "a:9092").build();
    assert_eq!(config.unwrap().bootstrap_servers(), Some("a:9092"));
}

/// Checks `KEY` or `KEY=VALUE`. Earlier words of the line are settings that the key needs.
fn is_known(line: &str) -> bool {
    let (needed, word) = line.rsplit_once(' ').unwrap_or(("", line));
    let (key, value) = word.split_once('=').unwrap_or((word, "1"));
    let builder = ConsumerConfig::builder()
        .zookeeper_connect("localhost:2181")
        .bootstrap_servers("localhost:9092")
        .group_id("readers")
        .properties(needed.split(' ').filter_map(|it| it.split_once('=')));
    match builder.set(key, value).build() {
        Ok(config) => config.unrecognised_keys().is_empty(),
        // Only a known key has a value that can be invalid, or needs other keys.
        Err(Error::InvalidConfig { key: named, reason }) => {
            let is_wrong_word =
                word.contains('=') && named == key && reason.contains("is not supported");
            !is_wrong_word && !reason.contains("is not a known security key")
        }
        Err(error) => panic!("{line}: {error}"),
    }
}

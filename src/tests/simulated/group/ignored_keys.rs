//! Keys that are meant to switch commits off, but have no effect.

use crate::Error;
use crate::tests::kit::*;

const KEYS: [&str; 2] = ["enable.auto.commit", "auto.commit.enabled"];

#[test]
fn connect_refuses_an_ignored_key_that_stops_commits() {
    for (version, key, value) in [
        (BrokerVersion::V0_8_2, "enable.auto.commit", "false"),
        (BrokerVersion::V0_8_2, "enable.auto.commit", "0"),
        (BrokerVersion::V0_8_2, "auto.commit.enabled", "False "),
        (BrokerVersion::V4_4, "auto.commit.enabled", "false"),
    ] {
        println!("{version:?}, {key}={value}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let config = config(&cluster).set(key, value).build().unwrap();
            let error = ConsumerConnector::connect(config.clone()).unwrap_err();
            let is_named =
                matches!(&error, Error::InvalidConfig { key: named, .. } if named == key);
            assert!(is_named, "{error}");
            assert!(error.to_string().contains("auto.commit.enable=false"));
            ConsumerConnector::connect_without_group(config).unwrap();
        });
    }
}

#[test]
fn an_ignored_key_is_accepted_if_the_intent_is_clear() {
    for key in KEYS {
        for (value, own, expected) in [
            ("false", Some(true), Some(2)),
            ("false", Some(false), None),
            ("TRUE", None, Some(2)),
        ] {
            println!("{key}={value}, auto.commit.enable={own:?}");
            simulate(move || {
                let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
                let mut config = config(&cluster).set(key, value).stop_at_end(true);
                if let Some(own) = own {
                    config = config.auto_commit_enable(own);
                }
                assert_eq!(run_job_on(config, TOPIC).0.len(), 2);
                assert_eq!(stored(&cluster, 0), expected);
            });
        }
    }
}

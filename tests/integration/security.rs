//! Groups on embedded brokers with TLS and logins.

use std::assert_matches;
use std::fs;
use std::time::Duration;

use kafka_zk_consumer::configuration::SecurityProtocol::{SaslPlaintext, SaslSsl, Ssl};
use kafka_zk_consumer::configuration::{OffsetsStorage, SecurityProtocol};
use kafka_zk_consumer::embedded::BrokerVersion::{
    V0_8_2, V0_9_0, V0_10_2, V0_11_0, V1_1, V2_3, V4_4,
};
use kafka_zk_consumer::embedded::{Api, BrokerVersion, EmbeddedCluster, ResponseFault};
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::ProduceRequest;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, Error};

use crate::kit::secure_cluster::*;
use crate::kit::*;
use crate::support::*;

#[test]
fn consumer_config_needs_no_further_key() {
    for version in [BrokerVersion::V2_3, V4_4] {
        let builder = quick_cluster().version(version).offsets_topic(1, 1);
        let builder = builder
            .listener(SecurityProtocol::SaslSsl)
            .user("billing", "secret");
        let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
        cluster.produce(TOPIC, 0, ["first"]).unwrap();
        let connector = connect(cluster.consumer_config(GROUP).consumer_timeout(Some(LIMIT)));
        assert_eq!(take(&mut only_stream(&connector, TOPIC), 1), ["first"]);
    }
}

#[test]
fn groups_read_over_each_protocol_and_mechanism() {
    for version in [V0_9_0, V0_10_2, V2_3, V4_4] {
        assert_reads(member(&start_secure(secure(version, Ssl)), version));
    }
    for version in [V0_10_2, V2_3, V4_4] {
        for protocol in [SaslPlaintext, SaslSsl] {
            let cluster = start_secure(secure(version, protocol));
            cluster.set_password("a=b,c", "p\u{e4}ss");
            for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
                let config = member(&cluster, version)
                    .set("sasl.username", "a=b,c")
                    .set("sasl.password", "p\u{e4}ss");
                assert_reads(config.group_id(mechanism).set("sasl.mechanism", mechanism));
            }
        }
    }
}

/// Tokens in frames without a header are not listed as requests.
#[test]
fn a_login_sends_api_versions_once_and_tokens_by_version() {
    use Api::{ApiVersions, Produce, SaslAuthenticate, SaslHandshake};
    for (version, expected) in [
        (V0_10_2, &[ApiVersions, SaslHandshake, Produce][..]),
        (V0_11_0, &[ApiVersions, SaslHandshake, Produce]),
        (
            V1_1,
            &[ApiVersions, SaslHandshake, SaslAuthenticate, Produce],
        ),
        (
            V2_3,
            &[ApiVersions, SaslHandshake, SaslAuthenticate, Produce],
        ),
    ] {
        let cluster = start_secure(secure(version, SaslPlaintext));
        let config = member(&cluster, version).set("sasl.mechanism", "PLAIN");
        producer(&cluster, config)
            .send(&ProduceRequest::default())
            .unwrap();
        assert_eq!(requests(&cluster), expected);
    }
}

#[test]
fn a_broker_without_the_protocol_receives_nothing() {
    for version in [V0_8_2, V2_3] {
        let cluster = start_secure(secure(version, SecurityProtocol::Plaintext));
        let login = [
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", "a"),
            ("sasl.password", "b"),
        ];
        let config = quick_config(&cluster, GROUP)
            .security_protocol(SaslPlaintext)
            .properties(login);
        let (connector, _reader) = join_reading(config, &[TOPIC]);
        wait_for_text(&connector, "no SASL_PLAINTEXT listener");
        wait_for_text(&connector, "no metadata");
        assert_eq!(requests(&cluster), []);
    }
}

#[test]
fn connecting_fails_only_if_every_broker_rejects_the_login() {
    for version in [V2_3, V4_4] {
        let cluster = start_secure(secure(version, SaslSsl).brokers(2));
        let wrong = member(&cluster, version).set("sasl.password", "wrong");
        let error = ConsumerConnector::connect(wrong.build().unwrap()).unwrap_err();
        assert!(
            matches!(error, Error::Authentication { .. }) && !error.is_retriable(),
            "{error:?}"
        );
        assert_eq!(logins(&cluster), 2);

        let fault = ResponseFault::Error(ErrorCode::SaslAuthenticationFailed);
        cluster
            .spoil_response(0, Api::SaslAuthenticate, fault)
            .unwrap();
        connect(member(&cluster, version));
    }
}

#[test]
fn an_unreachable_server_does_not_hide_a_wrong_password() {
    let cluster = start_secure(secure(V4_4, SaslPlaintext));
    let config = member(&cluster, V4_4)
        .bootstrap_servers(format!("{},127.0.0.1:1", cluster.bootstrap()[0]))
        .set("sasl.password", "wrong");
    let error = ConsumerConnector::connect(config.build().unwrap()).unwrap_err();
    assert_matches!(error, Error::Authentication { .. });
}

#[test]
fn a_rotated_password_is_read_from_the_jaas_file() {
    let cluster = start_secure(secure(V2_3, SaslPlaintext));
    let file = tempfile::NamedTempFile::new().unwrap();
    let rotate = |password| {
        let login = format!("PlainLoginModule required username=alice password={password}");
        fs::write(&file, format!("KafkaClient {{ {login}; }};")).unwrap();
        cluster.set_password("alice", password);
        cluster.cut_connections(0).unwrap();
    };
    rotate("old");
    let config = quick_config(&cluster, GROUP)
        .security_protocol(SaslPlaintext)
        .set("sasl.mechanism", "PLAIN");
    let (_connector, reader) = join_reading(
        config.set(JAAS_FILE, file.path().to_str().unwrap()),
        &[TOPIC],
    );
    reader.until_numbers(2, 5);
    rotate("new");
    produce_numbers(&cluster, TOPIC, 2, 5..10);
    reader.until_numbers(2, 10);
}

#[test]
fn a_denied_fetch_names_the_user_and_no_secret() {
    let cluster = start_secure(secure(V2_3, SaslSsl));
    let fault = ResponseFault::Error(ErrorCode::TopicAuthorizationFailed);
    cluster.spoil_response(0, Api::Fetch, fault).unwrap();
    let (connector, _reader) = join_reading(member(&cluster, V2_3), &[TOPIC]);
    wait_for_text(&connector, "alice is not authorized to read topic orders");
    assert!(!format!("{connector:?} {cluster:?}").contains("alice-secret"));
}

fn assert_reads(config: ConsumerConfigBuilder) {
    let connector = connect(
        config
            .offsets_storage(OffsetsStorage::Kafka)
            .offsets_channel_backoff(Duration::from_millis(100)),
    );
    let mut stream = only_stream(&connector, TOPIC);
    assert_eq!(numbers(take(&mut stream, 10)), each(2, 0, 5));
    connector.commit_offsets().unwrap();
}

fn requests(cluster: &EmbeddedCluster) -> Vec<Api> {
    cluster
        .take_requests()
        .into_iter()
        .map(|(api, _)| api)
        .collect()
}

fn logins(cluster: &EmbeddedCluster) -> usize {
    requests(cluster)
        .iter()
        .filter(|api| **api == Api::SaslHandshake)
        .count()
}

//! Logins with OAUTHBEARER.

use std::fs;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_zk_consumer::configuration::OauthToken;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, Error};
use tempfile::NamedTempFile;

use crate::kit::*;
use crate::support::*;

const JAAS: &str = "sasl.jaas.config";
const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const HOUR: Duration = Duration::from_hours(1);

mod on_2_3_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_zookeeper_member_outlives_unsigned_tokens() {
        check_unsigned_tokens(KafkaVersion::V2_3_1);
    }
}

mod on_3_9_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_zookeeper_member_outlives_unsigned_tokens() {
        check_unsigned_tokens(KafkaVersion::V3_9_2);
    }
}

mod on_4_4_0 {
    use super::*;

    #[test]
    fn each_source_logs_in_and_a_member_outlives_its_tokens() {
        let cluster = OauthCluster::start(Duration::from_secs(3));
        let group = BrokerGroup::start(&cluster.node, TOPIC);
        cluster.check_file_and_callback();
        cluster.check_output_of_kzc();

        let member = group.join_with("a", connect(cluster.client()));
        group.wait_for_owners(&[&member]);
        let rebalances = member.rebalances();
        cluster.wait_for_tokens(4);
        group.wait_for_commits();
        assert_eq!(member.rebalances(), rebalances);
        group.finish([member]).assert_without_repeats();
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn a_member_recovers_after_an_outage_of_the_endpoint() {
        let cluster = OauthCluster::start(Duration::from_secs(4));
        let group = BrokerGroup::start(&cluster.node, TOPIC);
        let start = Instant::now();
        let member = group.join_with("a", connect(cluster.client()));
        group.wait_for_owners(&[&member]);
        let rebalances = member.rebalances();
        cluster
            .endpoint
            .respond_with(&["HTTP/1.1 503 -\r\n\r\n"; 1000]);
        wait_until(LIMIT, "an event that names the endpoint", || {
            member
                .event(start, |event| event.to_string().contains("HTTP status 503"))
                .is_some()
        });
        cluster.endpoint.respond_with(&[]);
        group.wait_for_commits();
        assert_eq!(member.rebalances(), rebalances, "{:?}", member.events());
        cluster.assert_no_secret(&format!("{:?} {:?}", member.events(), member.connector));
        group.finish([member]).assert_without_repeats();
    }
}

/// A broker that verifies the tokens of an endpoint.
struct OauthCluster {
    node: KRaftNode,
    address: String,
    endpoint: TokenEndpoint,
}

impl OauthCluster {
    fn start(life: Duration) -> Self {
        let (endpoint, listeners) = (
            TokenEndpoint::start(life),
            SecureListeners::new(&["SASL_SSL"]),
        );
        let (keys, listener) = (endpoint.file("keys.json"), "listener.name.sasl_ssl");
        let settings = format!(
            "{listener}.sasl.enabled.mechanisms=OAUTHBEARER\n\
             {listener}.oauthbearer.{JAAS}={OAUTH_PACKAGE}.OAuthBearerLoginModule required;\n\
             {listener}.oauthbearer.sasl.server.callback.handler.class=\
             {OAUTH_PACKAGE}.OAuthBearerValidatorCallbackHandler\n\
             org.apache.kafka.sasl.oauthbearer.allowed.urls=file:{keys}\n\
             sasl.oauthbearer.jwks.endpoint.url=file:{keys}\n\
             sasl.oauthbearer.expected.audience=kafka\n\
             sasl.oauthbearer.expected.issuer=test\n"
        );
        Self {
            node: KRaftNode::start_with_settings("4.4.0", &listeners, &settings),
            address: listeners.address("SASL_SSL").into(),
            endpoint,
        }
    }

    fn properties(&self) -> [(&str, String); 6] {
        [
            ("bootstrap.servers", self.address.clone()),
            ("security.protocol", "SASL_SSL".into()),
            ("ssl.truststore.location", security_fixture("test-ca.pem")),
            ("sasl.mechanism", "OAUTHBEARER".into()),
            (URL, self.endpoint.url()),
            (
                JAAS,
                self.endpoint.jaas("scope=read extension_pool=pool-secret"),
            ),
        ]
    }

    fn client(&self) -> ConsumerConfigBuilder {
        broker_config(&[], TOPIC).properties(self.properties())
    }

    fn wait_for_tokens(&self, count: usize) {
        let total = self.endpoint.tokens().len() + count;
        wait_until(LIMIT, "more tokens", || {
            self.endpoint.tokens().len() >= total
        });
    }

    fn check_file_and_callback(&self) {
        let file = NamedTempFile::new().unwrap();
        for audience in ["kafka", "another"] {
            let token = self.endpoint.sign(audience, HOUR);
            fs::write(&file, format!("{token}\n")).unwrap();
            let from_file = self
                .client()
                .set(URL, format!("file:{}", file.path().display()));
            let from_callback = self
                .client()
                .oauth_token(move || Ok(OauthToken::new(&token)));
            for config in [from_file, from_callback] {
                let config = config.build().unwrap();
                let result = ConsumerConnector::connect(config.clone());
                self.assert_no_secret(&format!("{config:?} {result:?}"));
                match result {
                    Ok(_) => assert_eq!(audience, "kafka"),
                    Err(Error::Authentication { reason, .. }) if audience == "another" => {
                        assert!(reason.contains("invalid_token"), "{reason}");
                    }
                    Err(error) => panic!("{error:?}"),
                }
            }
        }
    }

    /// The level `trace` includes the logs of all dependencies.
    fn check_output_of_kzc(&self) {
        let file = NamedTempFile::new().unwrap();
        let lines = self
            .properties()
            .map(|(key, value)| format!("{key}={value}\n"));
        let [valid, refused] = ["kafka", "another"].map(|audience| {
            let token = self.endpoint.sign(audience, HOUR);
            format!("HTTP/1.1 200 -\r\n\r\n{{\"access_token\":\"{token}\"}}")
        });
        for (more, responses, expected) in [
            ("", &[valid.as_str()][..], TOPIC),
            ("", &[refused.as_str()], "broker rejected the token"),
            (
                "sasl.oauthbearer.client.credentials.client.secret=wrong-secret",
                &[],
                "invalid_client",
            ),
        ] {
            println!("more {more:?}, expected {expected:?}");
            fs::write(&file, lines.concat() + more).unwrap();
            self.endpoint.respond_with(responses);
            let mut kzc = kzc_command();
            kzc.args(["topics", "--config"]).arg(file.path());
            let output = kzc.env("RUST_LOG", "trace").output().unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert_eq!(output.status.success(), expected == TOPIC, "{text}");
            assert!(text.contains(expected) && text.contains("DEBUG"), "{text}");
            self.assert_no_secret(&text);
        }
    }

    #[track_caller]
    fn assert_no_secret(&self, text: &str) {
        let (tokens, basic) = (
            self.endpoint.tokens(),
            STANDARD.encode(format!("billing:{CLIENT_SECRET}")),
        );
        let parts = tokens.iter().flat_map(|token| token.split('.'));
        for secret in parts.chain([CLIENT_SECRET, "pool-secret", "wrong-secret", &basic]) {
            assert!(!text.contains(secret), "{secret}: {text}");
        }
    }
}

/// Uses Kafka's default handlers on both sides.
fn check_unsigned_tokens(version: KafkaVersion) {
    let login = |options| {
        format!(
            "{OAUTH_PACKAGE}.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"a\" {options};"
        )
    };
    let listeners = SecureListeners::new(&["SASL_PLAINTEXT"]);
    let mut settings = listeners.settings();
    settings.extend([
        (
            "listener.name.sasl_plaintext.sasl.enabled.mechanisms",
            "OAUTHBEARER".into(),
        ),
        (
            "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config",
            login("unsecuredValidatorRequiredScope=read"),
        ),
        ("connections.max.reauth.ms", "3600000".into()),
    ]);
    let settings: Vec<_> = settings
        .iter()
        .map(|(key, value)| (*key, value.as_str()))
        .collect();
    let zookeeper = super::zookeeper::secure_zookeeper(ZooKeeperVersion::BesideKafka(version), "");
    let cluster = RealCluster::start_on(zookeeper, version, 1, &settings, false);
    cluster.create_topic(TOPIC, 2, 1);
    let base = config_in_kafka(&cluster.connect_string(), GROUP)
        .set("security.protocol", "SASL_PLAINTEXT")
        .set("sasl.mechanism", "OAUTHBEARER");
    let without_scope = base.clone().set(JAAS, login(""));
    let error = wait_for(LIMIT, "a refusal", || {
        ConsumerConnector::connect(without_scope.clone().build().unwrap()).err()
    });
    assert!(error.chain().contains("insufficient_scope"), "{error:?}");

    let options = "unsecuredLoginListClaim_scope=\",read\" unsecuredLoginLifetimeSeconds=\"2\"";
    let (connector, reader) = join_reading(base.set(JAAS, login(options)), &[TOPIC]);
    let (start, mut count) = (Instant::now(), 0);
    while start.elapsed() < Duration::from_secs(10) {
        produce(&cluster, TOPIC, 2, count, count + 1);
        count += 1;
        reader.until_count(TOPIC, 2 * usize::try_from(count).unwrap());
    }
    connector.commit_offsets().unwrap();
    let rebalances =
        events_so_far(&connector).filter(|it| matches!(it, Event::RebalanceStarted { .. }));
    assert_eq!(rebalances.count(), 1);
    assert_eq!(numbers(reader.leave(&connector)), each(2, 0, count));
}

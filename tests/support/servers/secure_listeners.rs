//! Listeners with TLS and logins for a real broker.

use crate::support::free_port;

/// The key that names a JAAS file, in the configuration of servers and clients.
pub const JAAS_FILE: &str = "java.security.auth.login.config";

/// Protocols with their addresses. `SSL` requires a client certificate.
pub struct SecureListeners(pub Vec<(&'static str, String)>);

impl SecureListeners {
    pub fn new(protocols: &[&'static str]) -> Self {
        Self(
            protocols
                .iter()
                .map(|protocol| (*protocol, format!("127.0.0.1:{}", free_port())))
                .collect(),
        )
    }

    pub fn address(&self, protocol: &str) -> &str {
        &self
            .0
            .iter()
            .find(|(name, _)| *name == protocol)
            .expect("a listener")
            .1
    }

    /// Lines of `server.properties`, which keep the plaintext listener.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let listeners: Vec<String> = self
            .0
            .iter()
            .map(|(protocol, address)| format!("{protocol}://{address}"))
            .collect();
        vec![
            (
                "listeners",
                format!("PLAINTEXT://127.0.0.1:{{port}},{}", listeners.join(",")),
            ),
            (JAAS_FILE, security_fixture("broker.jaas")),
            (
                "sasl.enabled.mechanisms",
                "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512".into(),
            ),
            ("ssl.client.auth", "required".into()),
            ("ssl.keystore.location", security_fixture("test-server.p12")),
            ("ssl.keystore.password", "changeit".into()),
            ("ssl.keystore.type", "PKCS12".into()),
            (
                "ssl.truststore.location",
                security_fixture("test-trust.jks"),
            ),
            ("ssl.truststore.password", "changeit".into()),
            ("zookeeper.session.timeout.ms", "30000".into()),
        ]
    }
}

/// Path of a file in `tests/fixtures/security`.
pub fn security_fixture(name: &str) -> String {
    format!(
        "{}/tests/fixtures/security/{name}",
        env!("CARGO_MANIFEST_DIR")
    )
}

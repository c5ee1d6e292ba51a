//! The registration of a broker in `/brokers/ids/<id>`.

use std::fmt;
use std::str::FromStr;

use serde_json::Value;

use crate::cluster::BrokerAddress;
use crate::config::{ConsumerConfig, SecurityProtocol};

/// The listener to connect to. The default is any plaintext listener.
#[derive(Clone, Copy, Default)]
pub(crate) struct ListenerChoice<'a> {
    pub(super) name: Option<&'a str>,
    pub(super) protocol: SecurityProtocol,
}

impl<'a> ListenerChoice<'a> {
    pub(crate) fn of(config: &'a ConsumerConfig) -> Self {
        Self {
            name: config.broker_listener_name(),
            protocol: config.security_protocol(),
        }
    }
}

/// The registration of a live broker, from version 0.8 on. Fields of future versions are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokerRegistration {
    /// From 1 on. It shows which requests the broker supports.
    pub(super) version: i32,
    /// The address of the selected listener. An error names the available listeners; such a broker is still alive.
    pub(super) address: Result<BrokerAddress, String>,
}

impl BrokerRegistration {
    /// Parses a registration.
    ///
    /// Fails if the registration has no valid version.
    pub(crate) fn parse(registration: &[u8], listener: ListenerChoice<'_>) -> Result<Self, String> {
        let json: Value =
            serde_json::from_slice(registration).map_err(|error| format!("not JSON: {error}"))?;
        let version = json.get("version").ok_or("lacks `version`")?;
        let version = version
            .as_i64()
            .filter(|version| *version >= 1)
            .ok_or_else(|| format!("version is {version}"))?;
        Ok(Self {
            version: i32::try_from(version).unwrap_or(i32::MAX),
            address: address(&json, version, listener),
        })
    }
}

/// Selects the address. From version 2 on, `host` and `port` repeat an endpoint, or are `null` and -1.
fn address(
    json: &Value,
    version: i64,
    listener: ListenerChoice<'_>,
) -> Result<BrokerAddress, String> {
    let protocol = listener.protocol.to_string();
    let endpoints = json.get("endpoints").and_then(Value::as_array);
    let Some(endpoints) = endpoints.filter(|_| version > 1) else {
        return match listener.name {
            _ if listener.protocol != SecurityProtocol::Plaintext => Err(format!(
                "no {protocol} listener: the broker registered only host and port"
            )),
            // As in Kafka 0.9: a registration without endpoints has one listener, named after its protocol.
            Some(name) if name.to_uppercase() != protocol => Err(format!(
                "no listener {name}: the broker registered only host and port"
            )),
            _ => host_and_port(json),
        };
    };
    let listeners = Listeners::read(endpoints, json.get("listener_security_protocol_map"));
    match listener.name {
        Some(name) => listeners.named(&name.to_uppercase(), &protocol),
        None => listeners.with_protocol(&protocol),
    }
}

/// The listeners of a broker from registration version 2 on.
struct Listeners {
    /// Each endpoint with its protocol.
    endpoints: Vec<(Endpoint, String)>,
    /// Invalid endpoints, each with the reason.
    unreadable: Vec<String>,
}

impl Listeners {
    fn read(endpoints: &[Value], protocols: Option<&Value>) -> Self {
        let mut listeners = Self {
            endpoints: Vec::new(),
            unreadable: Vec::new(),
        };
        for endpoint in endpoints {
            match endpoint.as_str().map(Endpoint::from_str) {
                Some(Ok(endpoint)) => {
                    let protocol = endpoint.protocol(protocols);
                    // Brokers of Hortonworks register SASL_PLAINTEXT as PLAINTEXTSASL.
                    let known = protocol.parse::<SecurityProtocol>();
                    let protocol = known.map_or(protocol, |it| it.to_string());
                    listeners.endpoints.push((endpoint, protocol));
                }
                Some(Err(reason)) => listeners.unreadable.push(reason),
                None => listeners.unreadable.push(endpoint.to_string()),
            }
        }
        listeners
    }

    /// Selects the listener named like the protocol, as Kafka 1.1.1 does, or else the first that uses it.
    fn with_protocol(&self, wanted: &str) -> Result<BrokerAddress, String> {
        let usable = self
            .endpoints
            .iter()
            .filter(|(_, protocol)| protocol == wanted)
            .map(|(endpoint, _)| endpoint)
            .filter(|endpoint| endpoint.address().is_ok());
        match usable.min_by_key(|endpoint| endpoint.listener != wanted) {
            Some(endpoint) => endpoint.address(),
            None => Err(format!(
                "no {wanted} listener among [{self}]; check security.protocol"
            )),
        }
    }

    /// Selects the listener with this upper-case name.
    fn named(&self, name: &str, wanted: &str) -> Result<BrokerAddress, String> {
        let mut endpoints = self.endpoints.iter();
        match endpoints.find(|(endpoint, _)| endpoint.listener == name) {
            Some((endpoint, protocol)) if protocol == wanted => endpoint.address(),
            Some((endpoint, protocol)) => {
                Err(format!("listener {endpoint} uses {protocol}, not {wanted}"))
            }
            None => Err(format!("no listener {name} among [{self}]")),
        }
    }
}

impl fmt::Display for Listeners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(endpoint, _): &(Endpoint, String)| match endpoint.address() {
            Err(reason) => reason,
            _ => endpoint.to_string(),
        };
        let mut all: Vec<String> = self.endpoints.iter().map(text).collect();
        all.extend(self.unreadable.iter().cloned());
        f.write_str(&all.join(", "))
    }
}

fn host_and_port(json: &Value) -> Result<BrokerAddress, String> {
    let host = json.get("host").unwrap_or(&Value::Null);
    let port = json.get("port").unwrap_or(&Value::Null);
    let number = port.as_i64().and_then(|port| u16::try_from(port).ok());
    match (host.as_str(), number) {
        (Some(host), Some(number)) if !host.is_empty() && number > 0 => {
            Ok(BrokerAddress::new(host, number))
        }
        _ => Err(format!("host is {host} and port is {port}")),
    }
}

/// A listener of a broker, with the text form `LISTENER://host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Endpoint {
    /// Upper case.
    listener: String,
    /// Without brackets; empty if the listener has no host.
    host: String,
    port: i32,
}

impl Endpoint {
    /// Returns the protocol in upper case. Without a map, it is the listener's name.
    fn protocol(&self, protocols: Option<&Value>) -> String {
        let Some(protocols) = protocols.and_then(Value::as_object) else {
            return self.listener.clone();
        };
        protocols
            .iter()
            .find(|(listener, _)| listener.to_uppercase() == self.listener)
            .and_then(|(_, protocol)| protocol.as_str())
            .map(str::to_uppercase)
            .unwrap_or_default()
    }

    fn address(&self) -> Result<BrokerAddress, String> {
        match u16::try_from(self.port) {
            Ok(port) if port > 0 && !self.host.is_empty() => {
                Ok(BrokerAddress::new(self.host.as_str(), port))
            }
            _ => Err(format!("endpoint {self} has no valid host and port")),
        }
    }
}

impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("`{text}` is not LISTENER://host:port");
        let (listener, address) = text.split_once("://").ok_or_else(invalid)?;
        let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
        let host = host.strip_circumfix('[', ']').unwrap_or(host);
        let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '%' | '.' | '_' | ':');
        if listener.is_empty() || !host.chars().all(legal) {
            return Err(invalid());
        }
        Ok(Self {
            listener: listener.to_uppercase(),
            host: host.to_owned(),
            port: port.parse().map_err(|_| invalid())?,
        })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "{}://[{}]:{}", self.listener, self.host, self.port)
        } else {
            write!(f, "{}://{}:{}", self.listener, self.host, self.port)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(json: &str) -> BrokerRegistration {
        BrokerRegistration::parse(json.as_bytes(), ListenerChoice::default()).unwrap()
    }

    fn address_of(json: &str, listener: &str) -> Result<String, String> {
        let broker = BrokerRegistration::parse(
            json.as_bytes(),
            ListenerChoice {
                name: Some(listener),
                ..ListenerChoice::default()
            },
        )
        .unwrap();
        let address = broker.address?;
        Ok(address.to_string())
    }

    /// Registrations by brokers of each version, with one plaintext listener or with several listeners.
    const OF_0_8_2: &str =
        r#"{"jmx_port":-1,"timestamp":"1784801234567","host":"kafka1","version":1,"port":9092}"#;
    const OF_0_9_0: &str = r#"{"jmx_port":-1,"timestamp":"1784801234567","endpoints":["PLAINTEXT://kafka1:9092","SSL://kafka1:9093"],"host":"kafka1","version":2,"port":9092}"#;
    const OF_0_10_1: &str = r#"{"jmx_port":-1,"timestamp":"1784801234567","endpoints":["SASL_SSL://kafka1:9094","PLAINTEXT://kafka1:9092"],"rack":"r1","host":"kafka1","version":3,"port":9092}"#;
    const OF_0_10_2: &str = r#"{"listener_security_protocol_map":{"INTERNAL":"PLAINTEXT","TUNNEL":"PLAINTEXT","CLIENT":"SASL_SSL"},"endpoints":["INTERNAL://10.0.0.7:9092","TUNNEL://[2001:db8::7]:19092","CLIENT://kafka1:9093"],"rack":"r1","jmx_port":-1,"host":null,"timestamp":"1784801234567","port":-1,"version":4}"#;
    const OF_2_8: &str = r#"{"features":{},"listener_security_protocol_map":{"PLAINTEXT":"PLAINTEXT","SSL":"SSL"},"endpoints":["SSL://kafka1:9093","PLAINTEXT://kafka1:9092"],"jmx_port":-1,"port":9092,"host":"kafka1","version":5,"timestamp":"1784801234567"}"#;
    const OF_3_9: &str = r#"{"features":{},"listener_security_protocol_map":{"DOCKER":"PLAINTEXT","PLAINTEXT":"PLAINTEXT"},"endpoints":["DOCKER://kafka:29092","PLAINTEXT://localhost:9092"],"jmx_port":-1,"port":9092,"host":"localhost","version":5,"timestamp":"1784801234567"}"#;

    #[track_caller]
    fn listens(json: &str, version: i32, address: &str) {
        let broker = parsed(json);
        assert_eq!(broker.version, version);
        assert_eq!(broker.address.unwrap().to_string(), address);
    }

    #[track_caller]
    fn alive_but_not_connectable(json: &str, part: &str) {
        let broker = parsed(json);
        let reason = broker.address.unwrap_err();
        assert!(reason.contains(part), "`{reason}` lacks `{part}`");
    }

    #[test]
    fn registrations_of_real_brokers_are_read() {
        let old = include_str!("../../tests/fixtures/zookeeper/k082-zk-broker-ids.json");
        let new = include_str!("../../tests/fixtures/zookeeper/k090-zk-broker-ids.json");
        for (file, version, port) in [(old, 1, 31_092), (new, 2, 31_192)] {
            println!("version {version:?}, port {port:?}");
            let brokers: Value = serde_json::from_str(file).unwrap();
            for (id, port) in [("0", port), ("1", port + 1)] {
                let json = brokers[id].as_str().unwrap();
                listens(json, version, &format!("127.0.0.1:{port}"));
            }
        }
    }

    #[test]
    fn only_listeners_with_the_protocol_are_selected() {
        let port = |json: &str, name| {
            let listener = ListenerChoice {
                name,
                protocol: SecurityProtocol::SaslSsl,
            };
            BrokerRegistration::parse(json.as_bytes(), listener)
                .unwrap()
                .address
                .map(|address| address.port)
        };
        assert_eq!(port(OF_0_10_1, None), Ok(9094));
        assert_eq!(port(OF_0_10_2, None), Ok(9093));
        assert!(
            port(OF_0_10_2, Some("internal"))
                .unwrap_err()
                .ends_with("uses PLAINTEXT, not SASL_SSL")
        );
    }

    #[test]
    fn the_listener_named_plaintext_is_selected_first() {
        for (json, version, address) in [
            (OF_0_8_2, 1, "kafka1:9092"),
            (OF_0_9_0, 2, "kafka1:9092"),
            (OF_0_10_1, 3, "kafka1:9092"),
            (OF_0_10_2, 4, "10.0.0.7:9092"),
            (OF_2_8, 5, "kafka1:9092"),
            (OF_3_9, 5, "localhost:9092"),
        ] {
            println!("json {json:?}, version {version:?}");
            listens(json, version, address);
        }
    }

    #[test]
    fn a_listener_is_selected_by_name_ignoring_case() {
        for (json, listener, address) in [
            (OF_0_8_2, "plaintext", "kafka1:9092"),
            (OF_0_9_0, "PLAINTEXT", "kafka1:9092"),
            (OF_0_10_2, "tunnel", "[2001:db8::7]:19092"),
            (OF_0_10_2, "INTERNAL", "10.0.0.7:9092"),
            (OF_3_9, "Docker", "kafka:29092"),
        ] {
            assert_eq!(address_of(json, listener).as_deref(), Ok(address), "{json}");
        }
    }

    #[test]
    fn the_error_for_an_unusable_listener_names_the_others() {
        for (json, listener, parts) in [
            (OF_0_8_2, "TUNNEL", ["no listener TUNNEL", "host and port"]),
            (
                OF_0_9_0,
                "TUNNEL",
                ["no listener TUNNEL", "SSL://kafka1:9093"],
            ),
            (OF_0_9_0, "SSL", ["SSL://kafka1:9093", "uses SSL"]),
            (
                OF_0_10_2,
                "client",
                ["CLIENT://kafka1:9093", "uses SASL_SSL"],
            ),
            (
                OF_0_10_2,
                "PLAINTEXT",
                ["no listener PLAINTEXT", "INTERNAL://10.0.0.7:9092"],
            ),
        ] {
            println!("json {json:?}, listener {listener:?}");
            let reason = address_of(json, listener).unwrap_err();
            assert!(parts.iter().all(|part| reason.contains(part)), "{reason}");
        }
    }

    #[test]
    fn plaintextsasl_means_sasl_plaintext() {
        let old = r#"{"version":2,"endpoints":["PLAINTEXTSASL://h:1"]}"#;
        let mapped = r#"{"version":4,"endpoints":["LAN://h:1"],"listener_security_protocol_map":{"LAN":"PLAINTEXTSASL"}}"#;
        for (json, name) in [(old, "PLAINTEXTSASL"), (mapped, "LAN")] {
            for (name, protocol) in [(None, "SASL_PLAINTEXT"), (Some(name), "PLAINTEXTSASL")] {
                let protocol = protocol.parse().unwrap();
                let choice = ListenerChoice { name, protocol };
                let broker = BrokerRegistration::parse(json.as_bytes(), choice).unwrap();
                assert_eq!(broker.address.unwrap().to_string(), "h:1");
            }
            alive_but_not_connectable(json, "no PLAINTEXT listener");
        }
    }

    #[test]
    fn a_plaintext_listener_without_address_is_skipped() {
        let json = r#"{"version":4,"endpoints":["PLAINTEXT://:9092","LAN://h:9093"],"listener_security_protocol_map":{"PLAINTEXT":"PLAINTEXT","LAN":"PLAINTEXT"}}"#;
        listens(json, 4, "h:9093");
    }

    #[test]
    fn a_future_version_with_unknown_fields_is_accepted() {
        // KAFKA-3100: consumers rejected registrations of newer brokers.
        let json = r#"{"version":100,"host":null,"port":-1,"endpoints":["SSL://localhost:9093"],"foo":{"bar":[1e9]}}"#;
        alive_but_not_connectable(json, "SSL://localhost:9093");
        let json = r#"{"version":9223372036854775807,"endpoints":["PLAINTEXT://h:1"]}"#;
        listens(json, i32::MAX, "h:1");
    }

    #[test]
    fn a_broker_without_usable_address_is_alive() {
        for (json, part) in [
            (
                r#"{"version":1,"host":null,"port":-1}"#,
                "host is null and port is -1",
            ),
            (r#"{"version":1,"host":"h","port":65536}"#, "port is 65536"),
            (r#"{"version":1}"#, "host is null"),
            (
                r#"{"version":2,"host":"h","port":1,"endpoints":[]}"#,
                "no PLAINTEXT listener",
            ),
            (
                r#"{"version":2,"endpoints":["SASL_PLAINTEXT://h:1"]}"#,
                "SASL_PLAINTEXT://h:1",
            ),
            (
                r#"{"version":2,"endpoints":["PLAINTEXT://:9092"]}"#,
                "PLAINTEXT://:9092 has no valid",
            ),
            (
                r#"{"version":2,"endpoints":["PLAINTEXT://h:-1"]}"#,
                "PLAINTEXT://h:-1 has no valid",
            ),
            (
                r#"{"version":2,"endpoints":["h:9092", 7]}"#,
                "`h:9092` is not LISTENER",
            ),
            (
                r#"{"version":4,"endpoints":["PLAINTEXT://h:1"],"listener_security_protocol_map":{"OTHER":"PLAINTEXT"}}"#,
                "PLAINTEXT://h:1",
            ),
        ] {
            alive_but_not_connectable(json, part);
        }
    }

    #[test]
    fn an_invalid_endpoint_is_skipped() {
        listens(
            r#"{"version":2,"endpoints":["??", null, "PLAINTEXT://h:1"]}"#,
            2,
            "h:1",
        );
    }

    #[test]
    fn an_invalid_registration_is_an_error() {
        for (text, part) in [
            ("broker1-1420485325400:broker1:9092", "not JSON"),
            ("", "not JSON"),
            ("[]", "lacks `version`"),
            (r#"{"host":"h","port":1}"#, "lacks `version`"),
            (r#"{"version":0,"host":"h","port":1}"#, "version is 0"),
            (r#"{"version":"1","host":"h","port":1}"#, "version is \"1\""),
        ] {
            let reason =
                BrokerRegistration::parse(text.as_bytes(), ListenerChoice::default()).unwrap_err();
            assert!(reason.contains(part), "`{reason}` lacks `{part}`");
        }
    }

    #[test]
    fn endpoints_survive_the_round_trip() {
        for (text, host) in [
            ("PLAINTEXT://localhost:9092", "localhost"),
            ("PLAINTEXT://local_host:9092", "local_host"),
            ("PLAINTEXT://[::1]:9092", "::1"),
            (
                "PLAINTEXT://[fe80::b1da:69ca:57f7:63d8%3]:9092",
                "fe80::b1da:69ca:57f7:63d8%3",
            ),
            ("PLAINTEXT://MyHostname:9092", "MyHostname"),
            ("PLAINTEXT://:9092", ""),
            ("SSL://h:-1", "h"),
        ] {
            let endpoint: Endpoint = text.parse().unwrap();
            assert_eq!(endpoint.host, host);
            assert_eq!(endpoint.to_string(), text);
        }
        for text in [
            "://h:1",
            "PLAINTEXT://h",
            "PLAINTEXT://h:",
            "PLAINTEXT://a b:1",
            "PLAINTEXT://h:9999999999",
        ] {
            assert!(text.parse::<Endpoint>().is_err(), "{text}");
        }
    }
}

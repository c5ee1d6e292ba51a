//! The live brokers, `/brokers/ids`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::cluster::Broker;
use crate::config::ConsumerConfig;
use crate::coordination::broker_registration::{BrokerRegistration, ListenerChoice};
use crate::coordination::redo::reread;
use crate::error::Error;
use crate::zk::{ZkClient, ZkConfig};

/// Reads the live brokers and their addresses.
pub(crate) struct BrokerRegistry {
    zk: Arc<ZkClient>,
}

impl BrokerRegistry {
    /// The parent of the brokers' registrations.
    pub(crate) const PATH: &'static str = "/brokers/ids";

    pub(crate) fn new(zk: Arc<ZkClient>) -> Self {
        Self { zk }
    }

    /// Returns all live brokers, in two round trips.
    pub(crate) fn brokers(&self, listener: ListenerChoice<'_>) -> Result<LiveBrokers, Error> {
        let names = self.zk.children(Self::PATH)?.unwrap_or_default();
        let paths: Vec<String> = names
            .iter()
            .map(|name| format!("{}/{name}", Self::PATH))
            .collect();
        let mut brokers = LiveBrokers::default();
        let mut nodes = self.zk.get_all(&paths);
        reread(&self.zk, &paths, &mut nodes, |registration| {
            BrokerRegistration::parse(registration, listener).is_ok()
        });
        for (name, node) in names.iter().zip(nodes) {
            if let Some(node) = node? {
                brokers.add(name, &node.data, listener);
            }
        }
        brokers.connectable.sort();
        brokers.skipped.sort();
        Ok(brokers)
    }

    /// Returns the id that brokers from 0.10.1 on store. `None` if its node is missing, invalid or protected.
    pub(crate) fn cluster_id(&self) -> Result<Option<String>, Error> {
        let node = match self.zk.get("/cluster/id").map_err(Error::from) {
            Err(Error::NoAuth { .. }) => None,
            node => node?,
        };
        let json: Option<Value> = node.and_then(|it| serde_json::from_slice(&it.data).ok());
        Ok(json.and_then(|it| Some(it.get("id")?.as_str()?.to_owned())))
    }

    /// Returns whether no broker is alive.
    pub(crate) fn is_empty(&self) -> Result<bool, Error> {
        let names = self.zk.children(Self::PATH)?;
        Ok(names.is_none_or(|names| names.is_empty()))
    }

    /// Returns whether no broker is alive, and reports the next change as an event.
    pub(crate) fn watch(&self) -> Result<bool, Error> {
        let names = self.zk.watch_children(Self::PATH)?;
        Ok(names.is_none_or(|names| names.is_empty()))
    }
}

/// Returns the live brokers of a cluster that have a listener for `security.protocol`.
///
/// Opens a ZooKeeper session for this request.
/// Brokers with an unusable registration are skipped, with a warning in the log.
///
/// # Errors
///
/// [`Error::ZooKeeper`] if ZooKeeper cannot be reached, [`Error::MissingChroot`], and
/// [`Error::InvalidConfig`] without `zookeeper.connect`.
pub fn registered_brokers(config: &ConsumerConfig) -> Result<Vec<Broker>, Error> {
    let (zk, _events) = ZkClient::connect(ZkConfig::of(config))?;
    let live = BrokerRegistry::new(zk).brokers(ListenerChoice::of(config))?;
    for (name, reason) in live.skipped {
        warn!("skipping broker {name}: {reason}");
    }
    Ok(live.connectable)
}

/// The registered brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LiveBrokers {
    /// Brokers with a usable address, sorted by id.
    pub(crate) connectable: Vec<Broker>,
    /// Names and reasons of the other brokers.
    pub(crate) skipped: Vec<(String, String)>,
    /// Versions of the valid registrations, by broker id.
    pub(crate) registration_versions: BTreeMap<i32, i32>,
}

impl LiveBrokers {
    /// Returns whether no broker is alive.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.connectable.is_empty() && self.skipped.is_empty()
    }

    /// Unlike Kafka 1.1.1: an unusable broker does not affect the others.
    fn add(&mut self, name: &str, registration: &[u8], listener: ListenerChoice<'_>) {
        let mut skip = |reason| self.skipped.push((name.to_owned(), reason));
        let Ok(id) = name.parse() else {
            return skip(String::from("its id is not a number"));
        };
        let broker = match BrokerRegistration::parse(registration, listener) {
            Ok(broker) => broker,
            Err(reason) => return skip(reason),
        };
        self.registration_versions.insert(id, broker.version);
        match broker.address {
            Ok(address) => self.connectable.push(Broker { id, address }),
            Err(reason) => skip(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_broker_is_skipped_with_the_reason() {
        // Kafka 0.8.2.2: one broker without a plaintext endpoint stopped the consumer.
        let mut brokers = LiveBrokers::default();
        assert!(brokers.is_empty());
        brokers.add(
            "7",
            br#"{"version":2,"endpoints":["SSL://h:9093"]}"#,
            ListenerChoice::default(),
        );
        brokers.add("x", b"{}", ListenerChoice::default());
        assert!(!brokers.is_empty(), "it is alive");
        brokers.add("3", b"broker:0.7:9092", ListenerChoice::default());
        brokers.add(
            "10",
            br#"{"version":1,"host":"h","port":9092}"#,
            ListenerChoice::default(),
        );
        assert_eq!(brokers.connectable.len(), 1);
        assert_eq!(brokers.connectable[0].to_string(), "10 (h:9092)");
        let parts = [
            ("7", "SSL://h:9093"),
            ("x", "not a number"),
            ("3", "not JSON"),
        ];
        assert_eq!(brokers.skipped.len(), parts.len());
        for ((name, reason), (skipped, part)) in brokers.skipped.iter().zip(parts) {
            assert!(name == skipped && reason.contains(part), "{name}: {reason}");
        }
        assert_eq!(
            brokers.registration_versions,
            BTreeMap::from([(7, 2), (10, 1)])
        );
    }
}

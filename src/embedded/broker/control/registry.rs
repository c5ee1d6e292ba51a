//! The nodes of the cluster in ZooKeeper.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;
use uuid::Uuid;

use crate::cluster::TopicPartition;
use crate::config::SecurityProtocol;
use crate::embedded::broker::control::cluster_state::BrokerState;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::zookeeper::{
    CreateMode, EmbeddedZooKeeper, LocalSession, NodeError, optional,
};
use crate::quoting::to_json;
use crate::sync::unix_millis;

/// Nodes that a broker of 0.8.2 creates when it starts.
const LAYOUT: [&str; 7] = [
    "/consumers",
    "/brokers/ids",
    "/brokers/topics",
    "/config/topics",
    "/config/changes",
    "/admin/delete_topics",
    "/controller_epoch",
];

/// Writes the nodes of a cluster. Every write can be repeated safely.
#[derive(Debug)]
pub(crate) struct Registry {
    zookeeper: Arc<EmbeddedZooKeeper>,
    /// The session for persistent nodes.
    session: LocalSession,
    /// The session of each broker, which owns its ephemeral nodes.
    brokers: BTreeMap<i32, LocalSession>,
}

impl Registry {
    pub(crate) fn new(zookeeper: Arc<EmbeddedZooKeeper>) -> Self {
        Self {
            session: zookeeper.local_session(),
            zookeeper,
            brokers: BTreeMap::new(),
        }
    }

    pub(crate) fn write_layout(&mut self) -> Result<(), NodeError> {
        for path in LAYOUT {
            self.create(path, b"")?;
        }
        Ok(())
    }

    /// Returns the stored id of the cluster. Stores a random one if there is none.
    pub(crate) fn cluster_id(&mut self) -> Result<String, NodeError> {
        let path = "/cluster/id";
        let stored = self.read(path)?.unwrap_or_default();
        let stored: Value = serde_json::from_slice(&stored).unwrap_or_default();
        if let Some(id) = stored.get("id").and_then(Value::as_str) {
            return Ok(id.to_owned());
        }
        let id = Uuid::new_v4().simple().to_string();
        let data = to_json(&ClusterNode {
            version: "1",
            id: &id,
        });
        self.write(path, data.as_bytes()).map(|()| id)
    }

    /// Registers a broker. Opens a new session if the old one has expired.
    pub(crate) fn write_broker(
        &mut self,
        id: i32,
        broker: &BrokerState,
        protocol: SecurityProtocol,
    ) -> Result<(), NodeError> {
        let path = format!("/brokers/ids/{id}");
        let data = to_json(&broker_node(broker, protocol));
        self.write_ephemeral(id, &path, data.as_bytes())
    }

    /// Closes the session of a broker, which deletes its nodes.
    pub(crate) fn remove_broker(&mut self, id: i32) {
        self.brokers.remove(&id);
    }

    pub(crate) fn has_broker(&self, id: i32) -> bool {
        let session = self.brokers.get(&id);
        let found = session.map(|session| session.exists(&format!("/brokers/ids/{id}")));
        match found {
            Some(Ok(node)) => node.is_some(),
            // While the server is stopped, the registration still exists.
            Some(Err(error)) => error != NodeError::SessionExpired,
            None => false,
        }
    }

    pub(crate) fn write_controller(&mut self, id: i32, epoch: i32) -> Result<(), NodeError> {
        let data = to_json(&ControllerNode {
            version: 1,
            brokerid: id,
            timestamp: unix_millis().to_string(),
        });
        self.write_ephemeral(id, "/controller", data.as_bytes())?;
        self.write("/controller_epoch", epoch.to_string().as_bytes())
    }

    pub(crate) fn write_topic(
        &mut self,
        topic: &str,
        partitions: &[Partition],
    ) -> Result<(), NodeError> {
        let replicas = partitions
            .iter()
            .map(|partition| partition.replicas.as_slice());
        let partitions = replicas.enumerate().collect();
        let config = r#"{"version":1,"config":{}}"#;
        self.create(&format!("/config/topics/{topic}"), config.as_bytes())?;
        let data = to_json(&TopicNode {
            version: 1,
            partitions,
        });
        self.write(&format!("/brokers/topics/{topic}"), data.as_bytes())
    }

    pub(crate) fn delete_topic(&mut self, topic: &str) -> Result<(), NodeError> {
        self.delete(&format!("/brokers/topics/{topic}"))?;
        self.delete(&format!("/config/topics/{topic}"))
    }

    pub(crate) fn write_partition(
        &mut self,
        tp: &TopicPartition,
        partition: &Partition,
        controller_epoch: i32,
    ) -> Result<(), NodeError> {
        let data = to_json(&StateNode {
            controller_epoch,
            leader: partition.leader.unwrap_or(-1),
            version: 1,
            leader_epoch: partition.leader_epoch,
            isr: &partition.isr,
        });
        let path = format!(
            "/brokers/topics/{}/partitions/{}/state",
            tp.topic(),
            tp.partition()
        );
        self.write(&path, data.as_bytes())
    }

    /// Writes a persistent node. Creates it and its parents if necessary.
    pub(crate) fn write(&mut self, path: &str, data: &[u8]) -> Result<(), NodeError> {
        match self.session().set(path, data, None) {
            Ok(_) => Ok(()),
            Err(NodeError::NoNode) => self.create(path, data),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn read(&mut self, path: &str) -> Result<Option<Vec<u8>>, NodeError> {
        Ok(optional(self.session().get(path))?.map(|(data, _)| data))
    }

    /// Returns the names of a node's children. A missing node has none.
    pub(crate) fn children(&mut self, path: &str) -> Result<Vec<String>, NodeError> {
        Ok(optional(self.session().children(path))?.unwrap_or_default())
    }

    /// Creates a persistent node and its parents, unless it exists.
    fn create(&mut self, path: &str, data: &[u8]) -> Result<(), NodeError> {
        let created = self
            .session()
            .create_with_parents(path, data, CreateMode::Persistent);
        match created {
            Ok(_) | Err(NodeError::NodeExists) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn delete(&mut self, path: &str) -> Result<(), NodeError> {
        let Some(children) = optional(self.session().children(path))? else {
            return Ok(());
        };
        for child in children {
            self.delete(&format!("{path}/{child}"))?;
        }
        self.session().delete(path, None)
    }

    /// Writes an ephemeral node of a broker. Replaces a node of another session.
    fn write_ephemeral(&mut self, id: i32, path: &str, data: &[u8]) -> Result<(), NodeError> {
        let open = self.brokers.remove(&id).filter(is_open);
        let session = open.unwrap_or_else(|| self.zookeeper.local_session());
        let session = self.brokers.entry(id).or_insert(session);
        if let Some(stat) = session.exists(path)? {
            if stat.ephemeral_owner == Some(session.id()) {
                return session.set(path, data, None).map(drop);
            }
            session.delete(path, None)?;
        }
        session
            .create_with_parents(path, data, CreateMode::Ephemeral)
            .map(drop)
    }

    /// Returns the session for persistent nodes. Opens a new one if it has expired.
    fn session(&mut self) -> &LocalSession {
        if !is_open(&self.session) {
            self.session = self.zookeeper.local_session();
        }
        &self.session
    }
}

fn is_open(session: &LocalSession) -> bool {
    session.exists("/") != Err(NodeError::SessionExpired)
}

// The fields of each node have the order in which Kafka writes them.

#[derive(Serialize)]
struct ClusterNode<'a> {
    version: &'a str,
    id: &'a str,
}

#[derive(Serialize)]
struct ControllerNode {
    version: i32,
    brokerid: i32,
    timestamp: String,
}

#[derive(Serialize)]
struct TopicNode<'a> {
    version: i32,
    partitions: BTreeMap<usize, &'a [i32]>,
}

#[derive(Serialize)]
struct StateNode<'a> {
    controller_epoch: i32,
    leader: i32,
    version: i32,
    leader_epoch: i32,
    isr: &'a [i32],
}

#[derive(Serialize)]
struct BrokerNode<'a> {
    jmx_port: i32,
    timestamp: String,
    host: Option<&'a str>,
    version: i32,
    port: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    endpoints: Option<[String; 1]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    listener_security_protocol_map: Option<BTreeMap<String, String>>,
}

fn broker_node(broker: &BrokerState, protocol: SecurityProtocol) -> BrokerNode<'_> {
    let version = broker.protocol.behaviour().registration;
    let address = &broker.advertised;
    let (host, port) = match protocol {
        SecurityProtocol::Plaintext => (Some(address.host.as_str()), address.port.into()),
        _ => (None, -1),
    };
    BrokerNode {
        jmx_port: -1,
        timestamp: unix_millis().to_string(),
        host,
        version,
        port,
        endpoints: (version >= 2).then(|| [format!("{protocol}://{address}")]),
        listener_security_protocol_map: (version >= 4)
            .then(|| [(protocol.to_string(), protocol.to_string())].into()),
    }
}

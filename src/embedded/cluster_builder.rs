//! Configures and starts an embedded cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "security")]
use crate::config::SecurityProtocol;
use crate::embedded::broker_settings::BrokerSettings;
use crate::embedded::broker_version::BrokerVersion;
use crate::embedded::embedded_cluster::EmbeddedCluster;
#[cfg(feature = "security")]
use crate::embedded::listener_security::ListenerSecurity;
use crate::embedded::zookeeper::{EmbeddedZooKeeper, EmbeddedZooKeeperOptions};
use crate::error::Error;
use crate::protocol::MessageFormat;
#[cfg(feature = "security")]
use crate::security::Secret;

/// Configures an [`EmbeddedCluster`]. Setters named like Kafka's properties have the same meaning.
#[derive(Clone, Debug)]
pub struct ClusterBuilder {
    brokers: i32,
    /// The version of the brokers that have none in `settings`.
    version: BrokerVersion,
    first_port: u16,
    data_dir: Option<PathBuf>,
    topics: Vec<(String, i32, usize)>,
    settings: BrokerSettings,
    zookeeper: EmbeddedZooKeeperOptions,
}

impl ClusterBuilder {
    pub(crate) fn new() -> Self {
        Self {
            brokers: 1,
            version: BrokerVersion::default(),
            first_port: 0,
            data_dir: None,
            topics: Vec::new(),
            settings: BrokerSettings::default(),
            zookeeper: EmbeddedZooKeeperOptions::default(),
        }
    }

    /// Sets the number of brokers, whose ids start at 0. Default 1.
    #[must_use]
    pub fn brokers(mut self, brokers: i32) -> Self {
        self.brokers = brokers;
        self
    }

    /// Sets the port of broker 0; the other brokers use the next ones. By default any free ports.
    #[must_use]
    pub fn broker_port(mut self, port: u16) -> Self {
        self.first_port = port;
        self
    }

    /// Stores all data in a folder, for the next cluster with the same folder.
    ///
    /// The folder keeps topics, messages, committed offsets, the cluster id and ZooKeeper's persistent nodes. Only one
    /// cluster may use it at a time, and nothing checks that. By default the data is lost when the cluster is dropped,
    /// and each cluster has a random id.
    ///
    /// | file | content |
    /// |---|---|
    /// | `logs/<topic>/<partition>/<base offset>.log` | one segment of the leader's log; all replicas start with it, and keep it in memory |
    /// | `zookeeper/tree.journal` | the persistent nodes, and the changes of each transaction |
    ///
    /// The files are written before each acknowledgement, but not synced, so only a crash of the machine can lose data.
    /// The next start removes an incomplete write at the end of a file. Other damage in a log reaches the consumers,
    /// and a damaged journal fails the start.
    #[must_use]
    pub fn data_dir(mut self, folder: impl Into<PathBuf>) -> Self {
        self.data_dir = Some(folder.into());
        self
    }

    /// Sets the Kafka version that the brokers emulate. Default 0.8.2.
    ///
    /// With 4.4, ZooKeeper only stores the topics for the brokers, and refuses connections.
    #[must_use]
    pub fn version(mut self, version: BrokerVersion) -> Self {
        self.version = version;
        self
    }

    /// Sets the Kafka version of one broker.
    ///
    /// All brokers register and store messages like the oldest one, as with correct values of
    /// `inter.broker.protocol.version` and `log.message.format.version`. See [`EmbeddedCluster::restart_as`].
    #[must_use]
    pub fn broker_version(mut self, broker: i32, version: BrokerVersion) -> Self {
        self.settings.versions.insert(broker, version);
        self
    }

    /// `log.message.format.version`: the newest format in which messages are stored.
    ///
    /// By default the newest format that all brokers support.
    #[must_use]
    pub fn message_format(mut self, format: MessageFormat) -> Self {
        self.settings.message_format = Some(format);
        self
    }

    /// `message.timestamp.type=LogAppendTime`: brokers from 0.10 on set the timestamps of messages.
    ///
    /// By default messages keep the timestamps of the producer.
    #[must_use]
    pub fn log_append_time(mut self) -> Self {
        self.settings.has_log_append_time = true;
        self
    }

    /// Creates a topic at the start, unless the [`data_dir`](Self::data_dir) already contains it.
    #[must_use]
    pub fn topic(mut self, topic: impl Into<String>, partitions: i32, replicas: usize) -> Self {
        self.topics.push((topic.into(), partitions, replicas));
        self
    }

    /// `auto.create.topics.enable`, with `num.partitions` and `default.replication.factor`. Off by default.
    #[must_use]
    pub fn auto_create_topics(mut self, partitions: i32, replicas: usize) -> Self {
        self.settings.auto_create_topics = Some((partitions, replicas));
        self
    }

    /// `advertised.host.name`: the host that brokers register and return to clients. Default 127.0.0.1.
    #[must_use]
    pub fn advertised_host_name(mut self, host: impl Into<String>) -> Self {
        self.settings.advertised_host_name = Some(host.into());
        self
    }

    /// `message.max.bytes`: the size of the largest accepted message. Default 1,000,012.
    #[must_use]
    pub fn message_max_bytes(mut self, bytes: usize) -> Self {
        self.settings.message_max_bytes = bytes;
        self
    }

    /// `log.segment.bytes`: the size of a log segment, which also limits a fetch. Default 1 GiB.
    ///
    /// Segments of committed offsets always have 100 MiB.
    #[must_use]
    pub fn log_segment_bytes(mut self, bytes: usize) -> Self {
        self.settings.log_segment_bytes = bytes;
        self
    }

    /// `log.retention.bytes`: the size above which a partition loses its oldest segments. Default: no limit.
    ///
    /// Committed offsets are never deleted.
    #[must_use]
    pub fn log_retention_bytes(mut self, bytes: usize) -> Self {
        self.settings.log_retention_bytes = Some(bytes);
        self
    }

    /// `log.retention.ms`: the time after the last write when a segment is deleted. Default: never.
    ///
    /// Unlike Kafka from 0.10.1 on, the brokers ignore the timestamps of messages. Committed offsets are never deleted.
    #[must_use]
    pub fn log_retention(mut self, time: Duration) -> Self {
        self.settings.log_retention_time = Some(time);
        self
    }

    /// `min.insync.replicas`: the replicas that must be in sync for a write with `acks=-1`. Default 1.
    #[must_use]
    pub fn min_insync_replicas(mut self, replicas: usize) -> Self {
        self.settings.min_insync_replicas = replicas;
        self
    }

    /// `unclean.leader.election.enable`: whether a replica that is not in sync may become the leader.
    ///
    /// The messages that it lacks are lost. Default false, unlike Kafka before 0.11.
    #[must_use]
    pub fn unclean_leader_election(mut self, is_enabled: bool) -> Self {
        self.settings.unclean_leader_election = is_enabled;
        self
    }

    /// `zookeeper.session.timeout.ms` of the brokers. Default 300 ms.
    ///
    /// The partitions of a killed broker get new leaders after this time.
    #[must_use]
    pub fn broker_session_timeout(mut self, timeout: Duration) -> Self {
        self.settings.session_timeout = timeout;
        self
    }

    /// `offsets.topic.num.partitions` and `offsets.topic.replication.factor`. Default 50 and 3.
    ///
    /// There are never more replicas than brokers.
    #[must_use]
    pub fn offsets_topic(mut self, partitions: i32, replicas: usize) -> Self {
        self.settings.offsets_topic_partitions = partitions;
        self.settings.offsets_topic_replicas = replicas;
        self
    }

    /// Sets how long a new coordinator responds with `CoordinatorLoadInProgress`. Default 0.
    #[must_use]
    pub fn offsets_load_time(mut self, time: Duration) -> Self {
        self.settings.offsets_load_time = time;
        self
    }

    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members. Default 0.
    #[must_use]
    pub fn group_initial_rebalance_delay(mut self, delay: Duration) -> Self {
        self.settings.group_initial_rebalance_delay = delay;
        self
    }

    /// Sets the protocol of the brokers' listener. Default `PLAINTEXT`.
    ///
    /// TLS needs brokers from 0.9.0 on. A login needs 0.10.2 and a [`user`](Self::user).
    /// Clients connect with [`EmbeddedCluster::client_properties`]. The brokers request no client certificate, and
    /// ZooKeeper has neither TLS nor SASL.
    #[cfg(feature = "security")]
    #[must_use]
    pub fn listener(mut self, protocol: SecurityProtocol) -> Self {
        self.settings.listener = protocol;
        self
    }

    /// Adds a user that can log in with PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512.
    #[cfg(feature = "security")]
    #[must_use]
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.settings
            .security
            .passwords
            .insert(name.into(), Secret::new(password));
        self
    }

    /// `connections.max.reauth.ms`: the time after which a login expires. Default: never.
    #[cfg(feature = "security")]
    #[must_use]
    pub fn connections_max_reauth(mut self, lifetime: Duration) -> Self {
        self.settings.security.session_lifetime = Some(lifetime);
        self
    }

    /// Sets the options of the ZooKeeper server.
    #[must_use]
    pub fn zookeeper(mut self, options: EmbeddedZooKeeperOptions) -> Self {
        self.zookeeper = options;
        self
    }

    /// Starts ZooKeeper and the brokers, and creates the topics.
    ///
    /// # Errors
    ///
    /// - [`Error::InvalidArgument`] for an invalid topic, listener, port or number of brokers, or an unknown broker id
    /// - [`Error::Broker`] if a port is in use
    /// - [`Error::DataFolder`] if the folder cannot be used
    pub fn start(mut self) -> Result<EmbeddedCluster, Error> {
        self.check_brokers()?;
        if let Some(folder) = &self.data_dir {
            self.settings.log_dir = Some(folder.join("logs"));
            self.zookeeper.data_dir = Some(folder.join("zookeeper"));
        }
        for id in 0..self.brokers {
            self.settings.versions.entry(id).or_insert(self.version);
        }
        #[cfg(feature = "security")]
        ListenerSecurity::prepare(&mut self.settings)?;
        let hides_zookeeper = self.version >= BrokerVersion::V4_4;
        self.settings.hides_zookeeper = hides_zookeeper;
        if hides_zookeeper {
            self.zookeeper.port = 0;
        }
        let zookeeper = Arc::new(EmbeddedZooKeeper::start(self.zookeeper)?);
        if hides_zookeeper {
            zookeeper.refuse_connections(true)?;
        }
        let cluster = EmbeddedCluster::start(self.settings, zookeeper, self.first_port)?;
        let restored = cluster.describe();
        for (topic, partitions, replicas) in &self.topics {
            if restored.partition(topic, 0).is_none() {
                cluster.create_topic(topic, *partitions, *replicas)?;
            }
        }
        Ok(cluster)
    }

    fn check_brokers(&self) -> Result<(), Error> {
        if self.brokers < 1 {
            let reason = format!("{} is less than 1", self.brokers);
            return Err(Error::invalid_argument("brokers", reason));
        }
        let mut ids = self.settings.versions.keys();
        if let Some(id) = ids.find(|id| !(0..self.brokers).contains(*id)) {
            let reason = format!("broker {id} is not one of the {} brokers", self.brokers);
            return Err(Error::invalid_argument("broker_version", reason));
        }
        let (brokers, port) = (self.brokers, self.first_port);
        if port > 0 && brokers - 1 > i32::from(u16::MAX - port) {
            let reason =
                format!("{brokers} brokers starting at port {port} need ports above 65535");
            return Err(Error::invalid_argument("broker_port", reason));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_invalid_settings_by_name() {
        let builder = EmbeddedCluster::builder;
        for (builder, text) in [
            (builder().brokers(0), "invalid brokers: 0 is less than 1"),
            (
                builder().brokers(2).broker_port(u16::MAX),
                "invalid broker_port: 2 brokers starting at port 65535 need ports above 65535",
            ),
            (
                builder().brokers(3).broker_version(3, BrokerVersion::V2_3),
                "invalid broker_version: broker 3 is not one of the 3 brokers",
            ),
        ] {
            assert_eq!(builder.start().unwrap_err().to_string(), text);
        }
    }
}

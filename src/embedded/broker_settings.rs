//! The configuration of the brokers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::config::SecurityProtocol;
use crate::embedded::broker_version::BrokerVersion;
#[cfg(feature = "security")]
use crate::embedded::listener_security::ListenerSecurity;
use crate::protocol::MessageFormat;

/// The configuration that all brokers share. Fields are named like Kafka's properties.
#[derive(Clone, Debug)]
pub(crate) struct BrokerSettings {
    /// Read from ZooKeeper at the start.
    pub(crate) cluster_id: Option<String>,
    pub(crate) versions: BTreeMap<i32, BrokerVersion>,
    /// Whether ZooKeeper refuses clients from the start.
    pub(crate) hides_zookeeper: bool,
    /// `log.message.format.version`. `None` for the newest format that all brokers support.
    pub(crate) message_format: Option<MessageFormat>,
    /// `message.timestamp.type=LogAppendTime`
    pub(crate) has_log_append_time: bool,
    /// The folder of the logs. `None` keeps them in memory only.
    pub(crate) log_dir: Option<PathBuf>,
    /// `advertised.host.name`. `None` for 127.0.0.1.
    pub(crate) advertised_host_name: Option<String>,
    pub(crate) listener: SecurityProtocol,
    #[cfg(feature = "security")]
    pub(crate) security: ListenerSecurity,
    pub(crate) message_max_bytes: usize,
    pub(crate) log_segment_bytes: usize,
    pub(crate) log_retention_bytes: Option<usize>,
    pub(crate) log_retention_time: Option<Duration>,
    /// `num.partitions` and `default.replication.factor`. `None` disables the automatic creation.
    pub(crate) auto_create_topics: Option<(i32, usize)>,
    pub(crate) min_insync_replicas: usize,
    pub(crate) unclean_leader_election: bool,
    /// Time from the death of a broker to the expiry of its session.
    pub(crate) session_timeout: Duration,
    pub(crate) offsets_topic_partitions: i32,
    pub(crate) offsets_topic_replicas: usize,
    /// Time that a new coordinator takes to load its offsets.
    pub(crate) offsets_load_time: Duration,
    pub(crate) group_initial_rebalance_delay: Duration,
}

impl Default for BrokerSettings {
    fn default() -> Self {
        Self {
            cluster_id: None,
            versions: BTreeMap::new(),
            hides_zookeeper: false,
            message_format: None,
            has_log_append_time: false,
            log_dir: None,
            advertised_host_name: None,
            listener: SecurityProtocol::Plaintext,
            #[cfg(feature = "security")]
            security: ListenerSecurity::default(),
            message_max_bytes: 1_000_012,
            log_segment_bytes: 1 << 30,
            log_retention_bytes: None,
            log_retention_time: None,
            auto_create_topics: None,
            min_insync_replicas: 1,
            unclean_leader_election: false,
            session_timeout: Duration::from_millis(300),
            offsets_topic_partitions: 50,
            offsets_topic_replicas: 3,
            offsets_load_time: Duration::ZERO,
            group_initial_rebalance_delay: Duration::ZERO,
        }
    }
}

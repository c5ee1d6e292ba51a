//! The cluster of one drill, and the environment in which a program finds it.

use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::path::{self, PathBuf};
use std::process::Command;
use std::time::Duration;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::{Api, BrokerVersion, EmbeddedCluster, EmbeddedZooKeeperOptions};
use kafka_zk_consumer::protocol::{Codec, MessageSetBuilder, RequiredAcks};

use crate::cli::commands::demo::message_set;
use crate::cli::commands::drill::commit_reader::GROUP;
use crate::cli::commands::drill::drill_message::{DrillMessage, PARTITIONS, TOPIC};
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;

/// Partition `n` starts on broker `n % BROKERS`.
pub(super) const BROKERS: u8 = 3;

/// The broker that fails. It is not the coordinator, whose failure would permit repeated messages.
pub(super) const VICTIM: u8 = 2;

/// The retries outlast the session of a killed copy. A short socket timeout would hide a blocked fetcher.
const WITH_ZOOKEEPER: &str = "\
auto.offset.reset=smallest
auto.commit.interval.ms=500
zookeeper.session.timeout.ms=4000
zookeeper.connection.timeout.ms=30000
rebalance.backoff.ms=500
rebalance.max.retries=60
socket.timeout.ms=30000
";

/// Only keys that Java and librdkafka share, because librdkafka rejects unknown ones.
const WITHOUT_ZOOKEEPER: &str = "\
auto.offset.reset=earliest
auto.commit.interval.ms=500
session.timeout.ms=4000
heartbeat.interval.ms=500
";

pub(super) struct DrillCluster {
    pub(super) embedded: EmbeddedCluster,
    /// The types of the requests that the brokers have served.
    pub(super) served: HashSet<Api>,
    version: BrokerVersion,
    /// `None` if the brokers coordinate the group.
    zookeeper: Option<String>,
    brokers: String,
    /// The property file, which is deleted on drop.
    properties: PathBuf,
}

impl DrillCluster {
    pub(super) fn start(version: BrokerVersion) -> Result<Self, ExitError> {
        let embedded = EmbeddedCluster::builder()
            .version(version)
            .brokers(BROKERS.into())
            .topic(TOPIC, PARTITIONS.try_into().unwrap_or(1), BROKERS.into())
            .offsets_topic(1, BROKERS.into())
            .zookeeper(EmbeddedZooKeeperOptions {
                tick: Duration::from_millis(200),
                max_session_timeout: Some(Duration::from_secs(40)),
                ..EmbeddedZooKeeperOptions::default()
            })
            .start()
            .map_err(|error| ExitError::runtime("starting the cluster", &error))?;
        let name = format!("kzc-drill-{}.properties", uuid::Uuid::new_v4());
        let file = std::env::temp_dir().join(name);
        let cluster = Self {
            zookeeper: (version < BrokerVersion::V4_4).then(|| embedded.connect_string()),
            brokers: Vec::from_iter(embedded.bootstrap().iter().map(ToString::to_string)).join(","),
            // `$TMPDIR` can be relative, and the program can change its directory.
            properties: path::absolute(&file).unwrap_or(file),
            served: HashSet::new(),
            version,
            embedded,
        };
        let keys = match &cluster.zookeeper {
            Some(address) => format!("zookeeper.connect={address}\n{WITH_ZOOKEEPER}"),
            None => format!("bootstrap.servers={}\n{WITHOUT_ZOOKEEPER}", cluster.brokers),
        };
        let path = &cluster.properties;
        File::create_new(path)
            .and_then(|mut file| write!(file, "group.id={GROUP}\n{keys}"))
            .map_err(|error| {
                ExitError::Runtime(format!(
                    "cannot write {}: {error}; set $TMPDIR to a writable folder",
                    printable(&path.to_string_lossy())
                ))
            })?;
        Ok(cluster)
    }

    /// Returns the command for a copy, with the variables of this cluster.
    pub(super) fn command(&self, words: &[OsString]) -> Command {
        let mut command = Command::new(words.first().cloned().unwrap_or_default());
        command
            .args(words.iter().skip(1))
            .env("BROKERS", &self.brokers)
            .env("TOPIC", TOPIC)
            .env("GROUP", GROUP)
            .env("CONSUMER_PROPERTIES", &self.properties)
            // An inherited address would lead the program to another cluster.
            .env_remove("ZOOKEEPER")
            .envs(self.zookeeper.iter().map(|it| ("ZOOKEEPER", it)));
        command
    }

    /// Appends one batch to each partition.
    ///
    /// Unlike the demo's writer, it uses no socket: a silent broker would block it, and a retry would move the offsets.
    pub(super) fn write(
        &self,
        offsets: &Range<usize>,
        codec: Option<Codec>,
    ) -> Result<(), ExitError> {
        for (partition, number) in (0..PARTITIONS).zip(0..) {
            let ids = offsets
                .clone()
                .map(|offset| DrillMessage { partition, offset });
            let builder = codec.map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
            let set = message_set(builder, ids.map(DrillMessage::value))?;
            let log = TopicPartition::new(TOPIC, number);
            self.embedded.produce_set(&log, &set, RequiredAcks::All)?;
        }
        Ok(())
    }

    /// Adds the latest requests to `served`.
    pub(super) fn record_requests(&mut self) {
        let requests = self.embedded.take_requests().into_iter();
        self.served.extend(requests.map(|(api, _)| api));
    }

    /// Returns whether the program has contacted the brokers, but has not fetched.
    pub(super) fn is_before_fetch(&self) -> bool {
        let has_contact =
            !self.served.is_empty() || !self.embedded.unsupported_requests().is_empty();
        has_contact && !self.served.contains(&Api::Fetch)
    }

    /// Returns the notes for a client that may not fit the brokers. A mute one has printed no message.
    pub(super) fn version_notes(&self, is_mute: bool) -> Vec<String> {
        let version = self.version;
        let requests = self.embedded.unsupported_requests().join(", ");
        let mut notes = Vec::new();
        if !requests.is_empty() {
            notes.push(format!(
                "the embedded Kafka {version} does not serve {requests}"
            ));
        }
        // A client can also give up after ApiVersions, or over a key in the property file.
        if is_mute && self.zookeeper.is_some() && !self.served.contains(&Api::Fetch) {
            notes.push(String::from(
                "a client that does not use ZooKeeper needs `--kafka-version 4.4`",
            ));
        }
        notes
    }

    /// Returns the paths of the ephemeral nodes, for each ZooKeeper session of the copies that has any.
    pub(super) fn ephemerals(&self) -> Vec<Vec<String>> {
        let sessions = self.embedded.zookeeper().sessions().into_iter();
        let of_copies = sessions.filter(|it| it.timeout.is_some() && !it.ephemerals.is_empty());
        of_copies.map(|it| it.ephemerals).collect()
    }

    /// Describes a partition without an owner node. `None` if the copies do not form a classic group.
    pub(super) fn unowned(&self) -> Option<String> {
        let (nodes, group) = (self.ephemerals().concat(), format!("/consumers/{GROUP}"));
        nodes
            .iter()
            .find(|it| it.starts_with(&format!("{group}/ids/")))?;
        let mut names = (0..PARTITIONS).map(|partition| format!("{TOPIC}/{partition}"));
        let name = names.find(|name| !nodes.contains(&format!("{group}/owners/{name}")))?;
        Some(format!(
            "{name}: a copy reads it without the ephemeral owner node {group}/owners/{name}, \
             so the next one can start before it has stopped and committed"
        ))
    }

    /// Returns whether all partitions have a leader, and no longer wait for the victim.
    pub(super) fn has_replaced_victim(&self) -> bool {
        let mut partitions = self.embedded.describe().partitions.into_iter();
        partitions.all(|it| it.leader.is_some() && !it.isr.contains(&VICTIM.into()))
    }
}

impl Drop for DrillCluster {
    fn drop(&mut self) {
        // The program may have deleted it.
        let _ = fs::remove_file(&self.properties);
    }
}

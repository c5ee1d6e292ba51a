//! A group that a broker coordinates, and the clusters for it.

use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, unbounded};
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::monitoring::ConnectorState;
use kafka_zk_consumer::protocol::{MessageSet, RequiredAcks};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConfigBuilder, ConsumerConnector, TopicPartition};

use super::{Journal, Member, NumberedProducer, PAUSE, connect, streams};
use crate::runtime::{JoinHandle, receive_within, spawn};
use crate::support::{BrokerConnection, Cluster, KRaftNode, LIMIT, RealCluster, wait_until};

/// Brokers from 2.4 on.
pub(crate) trait Coordinators {
    fn servers(&self) -> Vec<String>;

    /// Stops the first broker, and restarts it after the call.
    fn bounce<T>(&mut self, while_down: impl FnOnce() -> T) -> T;

    fn create(&self, topic: &str, partitions: i32) {
        // A broker that has just started may have no controller yet.
        wait_until(LIMIT, "a new topic", || {
            self.open().create_topic(topic, partitions).is_ok()
        });
        wait_until(LIMIT, "its leaders", || self.open().leaders(topic).is_ok());
    }

    fn grow(&self, topic: &str, total: i32) {
        self.open().add_partitions(topic, total).unwrap();
    }

    fn delete(&self, topic: &str) {
        self.open().delete_topic(topic).unwrap();
    }

    fn produce_zstd(&self, topic: &str, set: &MessageSet) {
        self.open().produce_zstd(topic, set.as_bytes()).unwrap();
    }

    fn open(&self) -> BrokerConnection {
        BrokerConnection::open(&self.servers()[0]).unwrap()
    }
}

impl Coordinators for KRaftNode {
    fn servers(&self) -> Vec<String> {
        vec![self.address()]
    }

    fn bounce<T>(&mut self, while_down: impl FnOnce() -> T) -> T {
        self.stop();
        let result = while_down();
        self.restart();
        result
    }
}

impl Coordinators for RealCluster {
    fn servers(&self) -> Vec<String> {
        self.addresses()
    }

    fn bounce<T>(&mut self, while_down: impl FnOnce() -> T) -> T {
        self.kill_broker(0);
        let result = while_down();
        self.restart_broker(0);
        result
    }
}

impl Coordinators for EmbeddedCluster {
    fn servers(&self) -> Vec<String> {
        self.addresses()
    }

    fn bounce<T>(&mut self, while_down: impl FnOnce() -> T) -> T {
        self.kill_broker(0);
        let result = while_down();
        self.restart(0).unwrap();
        result
    }

    /// The last broker leads all partitions.
    fn create(&self, topic: &str, partitions: i32) {
        let last = self.describe().brokers.last().unwrap().id;
        let replicas: Vec<Vec<i32>> = (0..partitions).map(|_| vec![last]).collect();
        self.create_assigned_topic(topic, &replicas).unwrap();
    }

    fn grow(&self, topic: &str, total: i32) {
        self.add_partitions(topic, total).unwrap();
    }

    fn delete(&self, topic: &str) {
        self.delete_topic(topic).unwrap();
    }

    fn produce_zstd(&self, topic: &str, set: &MessageSet) {
        self.produce_set(&TopicPartition::new(topic, 0), set, RequiredAcks::All)
            .unwrap();
    }
}

/// The timeouts exceed [`LIMIT`], so a test fails if the group waits for one of them.
pub(crate) fn broker_config(servers: &[String], group: &str) -> ConsumerConfigBuilder {
    ConsumerConfig::builder()
        .bootstrap_servers(servers.join(","))
        .group_id(group)
        .session_timeout(2 * LIMIT)
        .rebalance_timeout(2 * LIMIT)
        .heartbeat_interval(Duration::from_millis(100))
        .auto_commit_interval(Duration::from_millis(200))
        .offsets_channel_backoff(Duration::from_millis(100))
        .refresh_leader_backoff(Duration::from_millis(50))
        .drain_timeout(LIMIT)
        .consumer_timeout(Some(3 * LIMIT))
}

/// Returns the offsets of a group from its coordinator.
pub(crate) fn coordinated_offsets(
    servers: &[String],
    group: &str,
    topic: &str,
    partitions: i32,
) -> Vec<Option<i64>> {
    let request = |server: &String| {
        BrokerConnection::open(server)?.offsets_in_kafka(group, topic, partitions)
    };
    let none = (0..partitions).map(|_| None).collect();
    servers.iter().flat_map(request).fold(none, Ord::max)
}

/// A group and its topic of the same name, whose four partitions get messages all the time.
pub(crate) struct BrokerGroup {
    pub(crate) name: &'static str,
    pub(crate) journal: Journal,
    pub(crate) producer: NumberedProducer,
    servers: Vec<String>,
    /// Panics if a stored offset decreases.
    monitor: (Sender<()>, JoinHandle<()>),
}

impl BrokerGroup {
    pub(crate) fn start(cluster: &impl Coordinators, name: &'static str) -> Self {
        println!("=== group {name}");
        cluster.create(name, 4);
        let (servers, (stop, stopped)) = (cluster.servers(), unbounded());
        let monitor = spawn(move || {
            let mut highest = [None; 4];
            while receive_within(&stopped, PAUSE) == Err(RecvTimeoutError::Timeout) {
                for (high, now) in highest
                    .iter_mut()
                    .zip(coordinated_offsets(&servers, name, name, 4))
                {
                    assert!(now.is_none() || now >= *high, "{now:?} after {high:?}");
                    *high = now.max(*high);
                }
            }
        });
        Self {
            name,
            journal: Journal::default(),
            producer: NumberedProducer::start_with_batches(&cluster.servers(), name, 4, PAUSE),
            servers: cluster.servers(),
            monitor: (stop, monitor),
        }
    }

    pub(crate) fn config(&self, id: &str) -> ConsumerConfigBuilder {
        broker_config(&self.servers, self.name).client_id(id)
    }

    pub(crate) fn join(&self, id: &str) -> Member {
        self.join_with(id, connect(self.config(id)))
    }

    pub(crate) fn join_with(&self, id: &str, connector: ConsumerConnector) -> Member {
        let streams = streams(&connector, self.name, 1);
        Member::of(connector, id, streams, &self.journal)
    }

    pub(crate) fn offsets(&self) -> Vec<Option<i64>> {
        coordinated_offsets(&self.servers, self.name, self.name, 4)
    }

    /// Waits until a message of each partition is committed that is written after this call.
    #[track_caller]
    pub(crate) fn wait_for_commits(&self) {
        let sent = self.producer.sent();
        wait_until(LIMIT, "commits of new messages", || {
            let mut pairs = self.offsets().into_iter().zip(&sent);
            pairs.all(|(stored, sent)| stored > Some(sent + 1))
        });
    }

    /// Waits until these members have equal shares of all partitions, and deliver their messages.
    #[track_caller]
    pub(crate) fn wait_for_owners(&self, members: &[&Member]) {
        wait_until(LIMIT, "one owner of each partition", || {
            let mut owned: Vec<i32> = members.iter().flat_map(|it| it.partitions()).collect();
            owned.sort_unstable();
            owned == [0, 1, 2, 3] && members.iter().all(|it| consumes(it, 4 / members.len()))
        });
        self.journal.wait_for_flow(4);
    }

    /// Stops the producer, and checks that no offset has decreased. Returns the numbers of messages.
    #[track_caller]
    pub(crate) fn stop(self) -> (Journal, Vec<i64>) {
        drop(self.monitor.0);
        self.monitor.1.join().expect("offsets that never decrease");
        (self.journal, self.producer.stop())
    }

    /// As [`stop`](Self::stop), and checks that the members deliver every message before they leave.
    #[track_caller]
    pub(crate) fn finish(self, members: impl IntoIterator<Item = Member>) -> Journal {
        let (journal, written) = self.stop();
        journal.wait_for_all(&written);
        members.into_iter().for_each(Member::leave);
        journal.assert_without_gap(&written);
        journal
    }
}

/// Returns whether a member has finished its rebalance with this number of partitions.
pub(crate) fn consumes(member: &Member, count: usize) -> bool {
    matches!(member.connector.state(), ConnectorState::Consuming { partitions, .. } if partitions == count)
}

/// Returns the values in a journal.
pub(crate) fn journal_values(journal: &Journal) -> Vec<String> {
    let deliveries = journal.deliveries().into_iter();
    deliveries
        .map(|it| super::numbered(it.partition, it.number))
        .collect()
}

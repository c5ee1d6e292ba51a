//! A running cluster, with methods that cause faults.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::cluster::{BrokerAddress, OFFSETS_TOPIC, TopicPartition};
use crate::config::{ConsumerConfig, ConsumerConfigBuilder};
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::broker_server::BrokerServer;
use crate::embedded::broker::control::cluster_state::{
    ClusterState, SharedState, missing_partition,
};
use crate::embedded::broker::control::controller::Controller;
use crate::embedded::broker::control::registry::Registry;
use crate::embedded::broker::control::replica_assignment::{checked, offsets_topic, spread};
use crate::embedded::broker::log::append_rules::AppendSource;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::log::transaction_batch::TransactionMarker;
use crate::embedded::broker::requests::offset_expiry::{age_groups, delete_unused_groups};
use crate::embedded::broker::requests::offset_record::OffsetKey;
use crate::embedded::broker::requests::request_handler::RequestHandler;
use crate::embedded::broker_settings::BrokerSettings;
use crate::embedded::broker_version::BrokerVersion;
use crate::embedded::cluster_builder::ClusterBuilder;
use crate::embedded::cluster_description::ClusterDescription;
use crate::embedded::faults::{Api, ConnectionFault, ResponseFault};
use crate::embedded::local_producer::append;
use crate::embedded::transactions::{TransactionId, Transactions};
use crate::embedded::zookeeper::EmbeddedZooKeeper;
use crate::error::Error;
use crate::protocol::{MessageSet, MessageSetBuilder, NewMessage, RequiredAcks};
use crate::sync::{Mutex, unix_millis};
use crate::thread::ShutdownableThread;

/// Interval of the controller's periodic tasks.
const TICK: Duration = Duration::from_millis(20);

/// A Kafka cluster with ZooKeeper, on loopback ports of this process.
///
/// Its methods cause the faults that a consumer must survive. Most fail with [`Error::InvalidArgument`] for an unknown
/// topic, partition or broker. Dropping the cluster stops all servers and deletes the data, unless
/// [`data_dir`](ClusterBuilder::data_dir) is set.
///
/// ```no_run
/// # fn main() -> Result<(), kafka_zk_consumer::Error> {
/// use kafka_zk_consumer::embedded::EmbeddedCluster;
///
/// let cluster = EmbeddedCluster::builder().brokers(3).topic("orders", 6, 3).start()?;
/// cluster.produce("orders", 0, ["first", "second"])?;
/// println!("zookeeper.connect={}", cluster.connect_string());
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct EmbeddedCluster {
    /// Dropped first, because its thread uses the other fields.
    _ticker: ShutdownableThread,
    shared: Arc<SharedState>,
    controller: Arc<Controller>,
    transactions: Transactions,
    brokers: Mutex<BTreeMap<i32, BrokerServer>>,
    /// Dropped after the brokers, which have sessions.
    zookeeper: Arc<EmbeddedZooKeeper>,
}

impl EmbeddedCluster {
    /// Returns a builder for a cluster of one broker.
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder::new()
    }

    /// Restores the stored topics, and starts a broker for each version in `settings`.
    ///
    /// The brokers listen on `first_port` and the ports after it. 0 selects any free ports.
    pub(crate) fn start(
        mut settings: BrokerSettings,
        zookeeper: Arc<EmbeddedZooKeeper>,
        first_port: u16,
    ) -> Result<Self, Error> {
        let ids: Vec<i32> = settings.versions.keys().copied().collect();
        let mut registry = Registry::new(Arc::clone(&zookeeper));
        let cluster_id = registry.cluster_id().map_err(|error| Error::ZooKeeper {
            doing: String::from("storing the cluster id"),
            source: error.into(),
        })?;
        settings.cluster_id = Some(cluster_id);
        let shared = Arc::new(SharedState::new(settings));
        let controller = Arc::new(Controller::new(Arc::clone(&shared), registry));
        let tick = TICK;
        // The ticks would take a fifth of the time of a search.
        #[cfg(test)]
        let tick = crate::tests::simulator::in_network(|_| 5 * tick).unwrap_or(tick);
        let ticking = Arc::clone(&controller);
        let ticker = ShutdownableThread::start("embedded-controller", move |stop| {
            while stop.wait(tick) {
                ticking.tick();
            }
        })?;
        let cluster = Self {
            _ticker: ticker,
            transactions: Transactions::new(Arc::clone(&shared)),
            shared,
            controller,
            brokers: Mutex::default(),
            zookeeper,
        };
        cluster.controller.restore()?;
        let mut port = first_port;
        for id in ids {
            let mut broker = BrokerServer::new(port, cluster.handler(id))?;
            broker.start()?;
            cluster.brokers.lock().insert(id, broker);
            port = if port == 0 { 0 } else { port.saturating_add(1) };
        }
        Ok(cluster)
    }

    /// Returns the configuration for a member of `group`, to which a test can add its own keys.
    ///
    /// It has the address of ZooKeeper, or with [`BrokerVersion::V4_4`] those of the brokers, and the keys for TLS and
    /// the login.
    pub fn consumer_config(&self, group: &str) -> ConsumerConfigBuilder {
        let config = ConsumerConfig::builder().group_id(group);
        #[cfg(feature = "security")]
        let config = config.properties(self.client_properties());
        if self.shared.read(|state| state.settings.hides_zookeeper) {
            let brokers = Vec::from_iter(self.bootstrap().iter().map(ToString::to_string));
            return config.bootstrap_servers(brokers.join(","));
        }
        config.zookeeper_connect(self.connect_string())
    }

    /// Returns the address of ZooKeeper, for `zookeeper.connect`.
    pub fn connect_string(&self) -> String {
        self.zookeeper.connect_string()
    }

    /// Returns the ZooKeeper server.
    pub fn zookeeper(&self) -> &EmbeddedZooKeeper {
        &self.zookeeper
    }

    /// Returns the addresses of the brokers. [`consumer_config`](Self::consumer_config) puts them into a configuration.
    pub fn bootstrap(&self) -> Vec<BrokerAddress> {
        let brokers = self.describe().brokers.into_iter();
        brokers.map(|broker| broker.address).collect()
    }

    /// Returns the properties for the [`listener`](ClusterBuilder::listener): protocol, generated CA and one user.
    ///
    /// They contain no address. [`consumer_config`](Self::consumer_config) has both.
    #[cfg(feature = "security")]
    pub fn client_properties(&self) -> Vec<(&'static str, String)> {
        self.shared.read(|state| {
            state
                .settings
                .security
                .client_properties(state.settings.listener)
        })
    }

    /// Changes the password of a user, or adds the user. Open connections stay logged in.
    #[cfg(feature = "security")]
    pub fn set_password(&self, user: &str, password: &str) {
        let (user, password) = (user.to_owned(), crate::security::Secret::new(password));
        self.shared
            .change(|state| state.settings.security.passwords.insert(user, password));
    }

    /// Returns the current state of all brokers and partitions.
    pub fn describe(&self) -> ClusterDescription {
        self.shared.read(ClusterDescription::of)
    }

    /// Returns the requests since the last call, with their client ids, oldest first.
    ///
    /// Keeps only the last 10,000.
    pub fn take_requests(&self) -> Vec<(Api, String)> {
        self.shared.take_requests()
    }

    /// Names the requests that the brokers have rejected as unsupported, such as `JoinGroup v5`.
    ///
    /// Keeps only the first 20 different ones.
    pub fn unsupported_requests(&self) -> Vec<String> {
        self.shared.unsupported_requests()
    }

    /// Appends messages without keys, and returns the offset of the first.
    ///
    /// Waits until all replicas in sync have the messages. Their timestamp is the current time.
    ///
    /// # Errors
    ///
    /// [`Error::Partition`] if the partition is unknown or has no live leader, or if replication times out. From Kafka
    /// 0.11 on, even if all messages together exceed [`message_max_bytes`](ClusterBuilder::message_max_bytes).
    pub fn produce<V: AsRef<[u8]>>(
        &self,
        topic: &str,
        partition: i32,
        values: impl IntoIterator<Item = V>,
    ) -> Result<i64, Error> {
        let now = Some(unix_millis());
        let values: Vec<V> = values.into_iter().collect();
        let messages = values.iter().map(|value| NewMessage {
            value: Some(value.as_ref()),
            timestamp: now,
            ..NewMessage::default()
        });
        self.produce_messages(topic, partition, messages)
    }

    /// Like [`produce`](Self::produce), with keys, headers and timestamps.
    ///
    /// Brokers before 0.11 do not store headers, and brokers before 0.10 do not store timestamps.
    pub fn produce_messages<'a>(
        &self,
        topic: &str,
        partition: i32,
        messages: impl IntoIterator<Item = NewMessage<'a>>,
    ) -> Result<i64, Error> {
        let tp = TopicPartition::new(topic, partition);
        let format = self.shared.read(|state| {
            let leader = state.partition(&tp).and_then(|partition| partition.leader);
            leader.map(|leader| state.message_format(leader))
        });
        let mut builder = MessageSetBuilder::new().in_format(format.unwrap_or_default());
        for (message, offset) in messages.into_iter().zip(0..) {
            builder.add(offset, &message)?;
        }
        self.produce_set(&tp, &builder.build()?, RequiredAcks::All)
    }

    /// Appends an encoded message set, and waits for the replicas that `acks` requires.
    ///
    /// # Errors
    ///
    /// As [`produce`](Self::produce), and if the broker rejects the set.
    pub fn produce_set(
        &self,
        topic_partition: &TopicPartition,
        set: &MessageSet,
        acks: RequiredAcks,
    ) -> Result<i64, Error> {
        let sets = vec![(topic_partition.clone(), set.clone())];
        append(&self.shared, AppendSource::Producer, acks, |_| Ok(sets))
    }

    /// Begins a transaction. It stays open until it is committed or aborted, and never times out.
    ///
    /// Until then, a `read_committed` consumer stops before its first message. It survives a change of leader, the
    /// deletion of its messages, and a new cluster on the same data folder. Batches that a client sends with its own
    /// producer id count as ordinary messages.
    ///
    /// Fails unless all brokers are [`BrokerVersion::V0_11_0`] or later, and store [message format 2].
    ///
    /// ```
    /// # fn main() -> Result<(), kafka_zk_consumer::Error> {
    /// use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
    /// use kafka_zk_consumer::protocol::NewMessage;
    ///
    /// let cluster = EmbeddedCluster::builder().version(BrokerVersion::V4_4).topic("orders", 1, 1).start()?;
    /// let order = NewMessage { value: Some(b"order 1"), ..NewMessage::default() };
    /// let id = cluster.begin_transaction()?;
    /// assert_eq!(cluster.produce_in_transaction(id, "orders", 0, [order])?, 0);
    /// cluster.abort_transaction(id)?;
    /// // The marker has offset 1.
    /// assert_eq!(cluster.produce("orders", 0, ["order 2"])?, 2);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [message format 2]: crate::protocol::MessageFormat::V2
    pub fn begin_transaction(&self) -> Result<TransactionId, Error> {
        self.transactions.begin()
    }

    /// Like [`produce_messages`](Self::produce_messages), in a transaction. Fails if the transaction has ended.
    pub fn produce_in_transaction<'a>(
        &self,
        id: TransactionId,
        topic: &str,
        partition: i32,
        messages: impl IntoIterator<Item = NewMessage<'a>>,
    ) -> Result<i64, Error> {
        let tp = TopicPartition::new(topic, partition);
        self.transactions.produce(id, tp, messages)
    }

    /// Stores an offset of a group, which is pending until the transaction ends.
    ///
    /// While it is pending, a request for stable offsets gets an error for the partition (KIP-447).
    ///
    /// # Errors
    ///
    /// [`Error::Partition`] if the group has no live coordinator, or replication times out.
    pub fn commit_offset_in_transaction(
        &self,
        id: TransactionId,
        group: &str,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<(), Error> {
        let key = OffsetKey {
            group: group.to_owned(),
            topic_partition: TopicPartition::new(topic, partition),
        };
        self.controller.create_topic(OFFSETS_TOPIC, offsets_topic)?;
        self.transactions.commit_offset(id, key, offset)
    }

    /// Commits a transaction with its messages and offsets. Fails if it was aborted.
    ///
    /// Appends a marker with the current time to each partition in which the transaction is open. The marker takes one
    /// offset, so a search by time can return it. A truncation that removes it opens the transaction again.
    ///
    /// # Errors
    ///
    /// As [`produce`](Self::produce). Another call appends the missing markers, even after a truncation.
    pub fn commit_transaction(&self, id: TransactionId) -> Result<(), Error> {
        self.transactions.end(id, TransactionMarker::Commit)
    }

    /// Like [`commit_transaction`](Self::commit_transaction), but aborts the transaction. Fails if it was committed.
    pub fn abort_transaction(&self, id: TransactionId) -> Result<(), Error> {
        self.transactions.end(id, TransactionMarker::Abort)
    }

    /// Simulates that `time` passes for all groups, and deletes the offsets that expire.
    ///
    /// Offsets expire seven days after the last member has left, or after their commit if there never was a member.
    /// While a group has members, only the offsets of topics without a subscriber expire, seven days after their
    /// commit. An offset stays while a transaction has a pending one for its partition.
    ///
    /// Real time and the retention time of a commit do not count. A data folder stores neither the simulated time nor
    /// whether a group has had members. Fails unless all brokers are [`BrokerVersion::V4_4`].
    ///
    /// # Errors
    ///
    /// [`Error::Partition`] if a coordinator cannot delete an offset. The time has passed, so retry with zero.
    pub fn age_offsets(&self, time: Duration) -> Result<(), Error> {
        let tombstones = |state: &mut ClusterState| {
            state.check_version(BrokerVersion::V4_4, "simulated expiry of offsets")?;
            Ok(age_groups(state, time))
        };
        let source = AppendSource::Producer;
        let deleted = append(&self.shared, source, RequiredAcks::All, tombstones);
        self.shared.change(delete_unused_groups);
        deleted.map(drop)
    }

    /// Creates a topic, and spreads its replicas over the registered brokers. Fails if the topic exists.
    pub fn create_topic(&self, topic: &str, partitions: i32, replicas: usize) -> Result<(), Error> {
        let assign = |state: &_| spread(state, partitions, replicas, 0);
        check_new(topic, self.controller.create_topic(topic, assign)?)
    }

    /// Creates a topic with the given replicas of each partition, the leader first. Fails if the topic exists.
    pub fn create_assigned_topic(&self, topic: &str, replicas: &[Vec<i32>]) -> Result<(), Error> {
        let assign = |state: &_| checked(state, replicas);
        check_new(topic, self.controller.create_topic(topic, assign)?)
    }

    /// Increases the number of partitions of a topic to `total`. Fails if it has more.
    pub fn add_partitions(&self, topic: &str, total: i32) -> Result<(), Error> {
        self.controller.add_partitions(topic, total)
    }

    /// Deletes a topic with all its messages.
    ///
    /// Committed offsets remain, but Kafka from 0.10.2 on deletes them unless they are in ZooKeeper. So a group that
    /// passes a test here can skip messages there.
    pub fn delete_topic(&self, topic: &str) -> Result<(), Error> {
        self.controller.delete_topic(topic)
    }

    /// Kills a broker. Its partitions get new leaders when its ZooKeeper session expires.
    pub fn kill(&self, broker: i32) -> Result<(), Error> {
        self.with_broker(broker, |server| {
            self.controller.broker_killed(broker);
            server.stop();
        })
    }

    /// Stops a broker cleanly: other brokers become leaders first.
    pub fn stop(&self, broker: i32) -> Result<(), Error> {
        self.with_broker(broker, |server| {
            self.controller.broker_stopping(broker);
            server.stop();
        })
    }

    /// Restarts a killed or stopped broker with its logs, on the same port. Fails if it is running.
    pub fn restart(&self, broker: i32) -> Result<(), Error> {
        self.restart_after(broker, |_| Ok(()))
    }

    /// Like [`restart`](Self::restart), on another port.
    pub fn restart_on_new_port(&self, broker: i32) -> Result<(), Error> {
        self.restart_after(broker, BrokerServer::change_port)
    }

    /// Like [`restart`](Self::restart), with another Kafka version.
    ///
    /// A broker registers and stores messages like the oldest broker at its start, as with correct values of
    /// `inter.broker.protocol.version` and `log.message.format.version`. A rolling upgrade therefore takes two rounds
    /// of restarts: only the second one enables the new registration and message format everywhere.
    pub fn restart_as(&self, broker: i32, version: BrokerVersion) -> Result<(), Error> {
        self.restart_after(broker, |_| {
            self.shared
                .change(|state| state.settings.versions.insert(broker, version));
            Ok(())
        })
    }

    /// Makes another replica in sync the leader. Fails if the broker is down or not in sync.
    pub fn move_leader(&self, topic: &str, partition: i32, broker: i32) -> Result<(), Error> {
        let tp = TopicPartition::new(topic, partition);
        self.controller.move_leader(&tp, broker, None)
    }

    /// Makes a running replica the leader, as if it had been out of sync. The messages from `log_end` on are lost.
    ///
    /// A batch or compressed set that contains `log_end` is removed as a whole, as by [`truncate`](Self::truncate).
    /// To keep its earlier messages, produce them in a separate call.
    pub fn elect_uncleanly(
        &self,
        topic: &str,
        partition: i32,
        broker: i32,
        log_end: i64,
    ) -> Result<(), Error> {
        let tp = TopicPartition::new(topic, partition);
        self.controller.move_leader(&tp, broker, Some(log_end))
    }

    /// Disturbs all connections of a broker until [`heal`](Self::heal) or a restart.
    pub fn disturb(&self, broker: i32, fault: ConnectionFault) -> Result<(), Error> {
        self.set_connection_fault(broker, Some(fault))
    }

    /// Ends the fault that [`disturb`](Self::disturb) started.
    pub fn heal(&self, broker: i32) -> Result<(), Error> {
        self.set_connection_fault(broker, None)
    }

    /// Cuts a broker off from its cluster but not from clients, or connects it again.
    ///
    /// The other brokers elect new leaders at once. The isolated broker keeps its old metadata and logs, and still
    /// acts as leader and coordinator, even for heartbeats. Its high watermarks stop, so commits and requests with
    /// `acks=all` time out, and SyncGroup fails.
    /// When the isolation ends, it loses the messages that it has appended during it.
    ///
    /// Fails if the broker is not running.
    pub fn set_isolated(&self, broker: i32, is_isolated: bool) -> Result<(), Error> {
        self.with_broker(broker, |server| {
            let (is_alive, is_connected) = self
                .shared
                .read(|state| (state.is_alive(broker), state.is_running(broker)));
            if !is_alive {
                let reason = format!("{broker} is not running");
                return Err(Error::invalid_argument("broker", reason));
            }
            match (is_connected, is_isolated) {
                (true, true) => self.controller.broker_isolated(broker),
                (false, false) => server.register(),
                _ => (),
            }
            Ok(())
        })?
    }

    /// Closes the current connections of a broker. Clients can reconnect at once.
    pub fn cut_connections(&self, broker: i32) -> Result<(), Error> {
        self.with_broker(broker, |server| server.cut_connections())
    }

    /// Spoils the next response of a broker to a request of type `api`.
    ///
    /// Each further call spoils one more response.
    pub fn spoil_response(&self, broker: i32, api: Api, fault: ResponseFault) -> Result<(), Error> {
        self.with_broker(broker, |server| server.faults().add_response(api, fault))
    }

    /// Returns the number of responses that a broker will still spoil.
    pub fn responses_to_spoil(&self, broker: i32) -> Result<usize, Error> {
        self.with_broker(broker, |server| server.faults().responses_left())
    }

    /// Denies all clients a right on the topic or group `name`, or grants it again.
    ///
    /// The topic or group need not exist. ZooKeeper and the methods of this type are not affected.
    ///
    /// Brokers respond as their version of Kafka does, and those of 0.8.2, which has no ACLs, as 0.9.0. So 0.10.2 and
    /// 0.11.0 report a topic without DESCRIBE as unknown, and versions before 1.1 need READ for the offsets of a group.
    pub fn set_denied(&self, right: AccessRight, name: &str, is_denied: bool) {
        self.shared
            .change(|state| state.denied.set(right, name, is_denied));
    }

    /// Limits the messages that each connection of a broker produces and fetches. `None` ends the quota.
    ///
    /// Each response has the throttle time that its messages take at this rate. From version 2.3 on, the broker
    /// responds at once and then reads nothing for that time (KIP-219). Older versions delay the response.
    pub fn set_quota(
        &self,
        broker: i32,
        bytes_per_second: Option<NonZeroU32>,
    ) -> Result<(), Error> {
        self.with_broker(broker, |server| server.faults().set_quota(bytes_per_second))
    }

    /// Empties responses, as Kafka 2.0 and later do over a quota.
    ///
    /// `cycle` has the throttle time of each next fetch, or `None` for a usual response.
    #[cfg(test)]
    pub(crate) fn set_emptied_fetches(&self, broker: i32, cycle: &[Option<Duration>]) {
        self.with_broker(broker, |server| server.faults().set_emptied_fetches(cycle))
            .unwrap();
    }

    /// Adds `bytes` to the limit of each partition in a fetch, as a read of tiered storage can.
    #[cfg(test)]
    pub(crate) fn set_fetch_excess(&self, broker: i32, bytes: i32) {
        self.with_broker(broker, |server| server.faults().set_fetch_excess(bytes))
            .unwrap();
    }

    /// Makes a broker miss the controller's requests, or catch up. It acts like an isolated one, but stays registered.
    #[cfg(test)]
    pub(crate) fn set_misses_controller(&self, broker: i32, misses: bool) {
        self.shared.change(|state| {
            if misses {
                state.isolate(broker);
            } else {
                state.isolated.remove(&broker);
            }
        });
    }

    /// Stops or resumes the replication to a broker. While stopped, it holds back high watermarks.
    pub fn set_replicating(&self, broker: i32, is_replicating: bool) -> Result<(), Error> {
        self.with_broker(broker, |_| {
            self.controller.set_replicating(broker, is_replicating);
        })
    }

    /// Lowers the high watermark of a partition, as a new leader does before its followers fetch.
    ///
    /// It rises again with the next message, or when a broker catches up.
    pub fn lower_high_watermark(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<(), Error> {
        self.change(topic, partition, |state| {
            state.high_watermark = state.high_watermark.min(offset);
        })
    }

    /// Damages one byte of the leader's copy of a message, or of the compressed set that contains it.
    ///
    /// Fails if there is no message at `offset`.
    pub fn corrupt(&self, topic: &str, partition: i32, offset: i64) -> Result<(), Error> {
        if self.change(topic, partition, |it| it.corrupt(offset))? {
            Ok(())
        } else {
            let reason = format!("{topic}/{partition} has no message at {offset}, or no leader");
            Err(Error::invalid_argument("offset", reason))
        }
    }

    /// Deletes all messages from `offset` on, as an unclean leader election does.
    ///
    /// A batch or compressed set that contains `offset` is removed as a whole, but the log still ends at `offset`.
    /// From Kafka 0.11 on, each call of [`produce`](Self::produce) writes one batch. To keep the messages before
    /// `offset`, produce them in a separate call.
    pub fn truncate(&self, topic: &str, partition: i32, offset: i64) -> Result<(), Error> {
        self.change(topic, partition, |it| it.truncate(offset))
    }

    /// As [`truncate`](Self::truncate), but without an election, as when a sole broker returns after a power cut.
    #[cfg(test)]
    pub(crate) fn lose_end(&self, topic: &str, partition: i32, offset: i64) -> Result<(), Error> {
        self.change(topic, partition, |it| it.lose_end(offset))
    }

    /// Deletes all messages before `offset`, as retention does.
    ///
    /// If `offset` is past the end, the log becomes empty and continues there.
    pub fn set_log_start(&self, topic: &str, partition: i32, offset: i64) -> Result<(), Error> {
        self.change(topic, partition, |it| it.set_log_start(offset))
    }

    /// Removes the messages at `offsets`, as compaction does. The log keeps its end, so it can end with a gap.
    ///
    /// A batch or compressed set is removed as a whole, if its last offset is among them.
    /// The marker of a transaction stays while one of its messages does.
    /// As in Kafka, a segment that becomes empty hides the later ones from a lookup of an earlier time (KAFKA-6662).
    pub fn compact(&self, topic: &str, partition: i32, offsets: Range<i64>) -> Result<(), Error> {
        self.change(topic, partition, |it| it.compact(&offsets))
    }

    /// Sets the time at which the segments of a log were last written. For the tests of this crate.
    #[doc(hidden)]
    pub fn set_file_times(
        &self,
        topic: &str,
        partition: i32,
        time: SystemTime,
    ) -> Result<(), Error> {
        self.change(topic, partition, |it| it.set_file_times(time))
    }

    /// Moves the messages before `offset` to tiered storage, where each read takes `time`.
    ///
    /// A fetch whose wait is shorter gets neither messages nor an error, as with Kafka 3.6 and 3.7. A `time` of zero
    /// ends the fault. Fails unless all brokers are [`BrokerVersion::V4_4`].
    pub fn slow_remote_reads(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        time: Duration,
    ) -> Result<(), Error> {
        self.shared
            .read(|state| state.check_version(BrokerVersion::V4_4, "tiered storage"))?;
        self.change(topic, partition, |state| {
            (state.local_start, state.remote_read_time) = (offset.min(state.high_watermark), time);
        })
    }

    fn change<T>(
        &self,
        topic: &str,
        partition: i32,
        change: impl FnOnce(&mut Partition) -> T,
    ) -> Result<T, Error> {
        let tp = TopicPartition::new(topic, partition);
        let changed = self
            .shared
            .change(|state| state.change_partition(&tp, |partition, _| change(partition)));
        changed.ok_or_else(|| missing_partition(&tp))
    }

    fn set_connection_fault(&self, id: i32, fault: Option<ConnectionFault>) -> Result<(), Error> {
        self.with_broker(id, |server| {
            server.faults().set_connections(fault);
            match fault {
                Some(ConnectionFault::Refuse) => server.stop(),
                _ if self.shared.read(|state| state.is_alive(id)) => server.listen()?,
                _ => (),
            }
            Ok(())
        })?
    }

    /// Restarts a broker after a change of it.
    fn restart_after(
        &self,
        id: i32,
        change: impl FnOnce(&mut BrokerServer) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.with_broker(id, |server| {
            if self.shared.read(|state| state.is_alive(id)) {
                let reason = format!("{id} is running");
                return Err(Error::invalid_argument("broker", reason));
            }
            change(server)?;
            server.faults().set_connections(None);
            server.start()
        })?
    }

    fn with_broker<T>(
        &self,
        id: i32,
        run: impl FnOnce(&mut BrokerServer) -> T,
    ) -> Result<T, Error> {
        let mut brokers = self.brokers.lock();
        brokers
            .get_mut(&id)
            .map(run)
            .ok_or_else(|| Error::invalid_argument("broker", format!("{id} does not exist")))
    }

    pub(crate) fn handler(&self, id: i32) -> RequestHandler {
        RequestHandler::new(id, Arc::clone(&self.shared), Arc::clone(&self.controller))
    }
}

fn check_new(topic: &str, is_new: bool) -> Result<(), Error> {
    if is_new {
        Ok(())
    } else {
        let reason = format!("{topic} exists already");
        Err(Error::invalid_argument("topic", reason))
    }
}
